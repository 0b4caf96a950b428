/**
 * Works around grpc-js sending the target host as the TLS server name (SNI) even if it is an IP address. RFC 6066
 * forbids that, and Node.js throws an error. The only public option in grpc-js,
 * `grpc.ssl_target_name_override`, would send a made-up name and verify the certificate against that name.
 */
import { isIP } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import type { ChannelCredentials } from '@grpc/grpc-js';
import { withConnector } from './grpc-connector.ts';

/** Before version 1.13, grpc-js gets the TLS options from the credentials, and then sets the server name in them. */
interface OlderCredentials {
  _getConnectionOptions?: () => ConnectionOptions | null;
}

/**
 * Wraps the credentials so that connections to an IP address do not send a server name. The certificate is still
 * verified against the address.
 */
export function withoutIpServerName(credentials: ChannelCredentials): ChannelCredentials {
  const wrapped: ChannelCredentials & OlderCredentials = withConnector(credentials, (connector) => {
    const { connectionOptions } = connector as { readonly connectionOptions?: ConnectionOptions };
    if (connectionOptions !== undefined && isIP(connectionOptions.servername ?? '') !== 0)
      delete connectionOptions.servername;
  });
  wrapped._getConnectionOptions = () => {
    const options = (credentials as OlderCredentials)._getConnectionOptions?.();
    return options ? new Proxy(options, { set: setUnlessIpServerName }) : null;
  };
  return wrapped;
}

function setUnlessIpServerName(options: ConnectionOptions, key: string | symbol, value: unknown): boolean {
  if (key === 'servername' && isIP(String(value)) !== 0) return true;
  return Reflect.set(options, key, value);
}
