/**
 * Works around grpc-js sending the target host as the TLS server name (SNI) even if it is an IP address. RFC 6066
 * forbids that, and newer versions of Node.js throw an error. The only public option in grpc-js,
 * `grpc.ssl_target_name_override`, would send a made-up name and verify the certificate against that name.
 */
import { isIP } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import type { ChannelCredentials } from '@grpc/grpc-js';

/**
 * Wraps the credentials so that connections to an IP address do not send a server name. The certificate is still
 * verified against the address.
 */
export function withoutIpServerName(credentials: ChannelCredentials): ChannelCredentials {
  const wrapped = Object.create(credentials) as ChannelCredentials;
  wrapped._createSecureConnector = (...args) => {
    const connector = credentials._createSecureConnector(...args);
    const { connectionOptions } = connector as { readonly connectionOptions?: ConnectionOptions };
    if (connectionOptions !== undefined && isIP(connectionOptions.servername ?? '') !== 0)
      delete connectionOptions.servername;
    return connector;
  };
  return wrapped;
}
