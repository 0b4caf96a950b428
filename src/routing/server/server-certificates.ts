/** Passes a node's renewed certificates on to the application's server. */
import type { Server } from 'node:net';
import type { SecureContextOptions } from 'node:tls';
import type { ServerCredentials } from '@grpc/grpc-js';
import { InvalidArgumentError } from '../../base/arguments.ts';

/**
 * A server from `node:https`, `node:http2` or `node:tls`, or the credentials of a grpc-js server. If the cluster is not
 * secured, it may be a server without TLS.
 */
export type TlsServer =
  Server | { setSecureContext(options: SecureContextOptions): void } | Pick<ServerCredentials, '_isSecure'>;

/** The methods through which the certificate providers of grpc-js update running servers. */
interface UpdatableCredentials {
  _isSecure(): boolean;
  _getSecureContextOptions(): SecureContextOptions | null;
  updateSecureContextOptions(options: SecureContextOptions): void;
}

/** Applies the options to the server's new connections. */
export function setServerContext(server: TlsServer, options: SecureContextOptions): void {
  if ('setSecureContext' in server) server.setSecureContext(options);
  else if (isUpdatable(server) && server._isSecure())
    server.updateSecureContextOptions({ ...server._getSecureContextOptions(), ...options });
  else
    throw new InvalidArgumentError(
      'server must be a TLS server, or the result of ServerCredentials.createSsl() in @grpc/grpc-js 1.13 or later',
    );
}

function isUpdatable(credentials: object): credentials is UpdatableCredentials {
  return '_getSecureContextOptions' in credentials && 'updateSecureContextOptions' in credentials;
}
