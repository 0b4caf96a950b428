/** Reaches the connectors of grpc-js, which are the one place to which it passes its sockets and TLS options. */
import type { Socket } from 'node:net';
import type { ChannelCredentials } from '@grpc/grpc-js';

type Connector = ReturnType<ChannelCredentials['_createSecureConnector']>;

/** Returns credentials that pass each new connector to `adjust`. */
export function withConnector(
  credentials: ChannelCredentials,
  adjust: (connector: Connector) => void,
): ChannelCredentials {
  const wrapped = Object.create(credentials) as ChannelCredentials;
  wrapped._createSecureConnector = (...args) => {
    const connector = credentials._createSecureConnector(...args);
    adjust(connector);
    return connector;
  };
  return wrapped;
}

/** Returns credentials that report each TCP connection, and the end of its TLS handshake. */
export function observingSockets(
  credentials: ChannelCredentials,
  onSocket: (socket: Socket) => void,
  onSecured?: () => void,
): ChannelCredentials {
  return withConnector(credentials, (connector) => {
    const connect = connector.connect.bind(connector);
    connector.connect = async (socket) => {
      onSocket(socket);
      const secured = await connect(socket);
      onSecured?.();
      return secured;
    };
  });
}
