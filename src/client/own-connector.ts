/** Opens the `Own` streams of an attached application. */
import type { OwnRequest } from '../gen/funk/v1/OwnRequest.ts';
import type { OwnResponse__Output } from '../gen/funk/v1/OwnResponse.ts';
import { HomeCluster } from '../io/channels/home-cluster.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { Logger } from '../model/ports/logger.ts';
import type { ConnectOptions } from './client-options.ts';
import { CurrentCredentials } from './current-credentials.ts';
import { type DuplexCall, openConnection, openDuplexCall } from './management-calls.ts';
import { identifyNode } from './node-identity.ts';

export type OwnStream = DuplexCall<OwnRequest, OwnResponse__Output>;

export interface OwnConnection {
  readonly address: string;
  readonly stream: OwnStream;
  close(): void;
}

export interface OwnConnector {
  connect(signal: AbortSignal | undefined): Promise<OwnConnection>;
  close(): void;
}

export function grpcConnector(
  endpoint: Endpoint,
  { signal: _first, ...options }: ConnectOptions,
  logger: Logger,
): OwnConnector {
  const credentials = new CurrentCredentials(options.credentials, { nodes: () => [endpoint] });
  const home = new HomeCluster({
    endpoints: () => [endpoint],
    identify: identifyNode(() => options.credentials),
    warn: (text) => logger.log('warn', 'ownership', { text }),
  });
  const connect = async (signal: AbortSignal | undefined): Promise<OwnConnection> => {
    const connection = await openConnection(endpoint, { ...options, ...(signal && { signal }) }, home);
    try {
      signal?.throwIfAborted();
      credentials.onUse();
      const stream: OwnStream = openDuplexCall(connection, connection.protos.ownership.Own);
      return { address: connection.address, stream, close: () => connection.close() };
    } catch (error) {
      connection.close();
      throw error;
    }
  };
  const close = (): void => {
    home.close();
    credentials.close();
  };
  return { connect, close };
}
