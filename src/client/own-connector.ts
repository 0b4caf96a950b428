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
import { whenOutdated } from './outdated-certificate.ts';
import { withDefaultCredentials } from './secret-credentials.ts';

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
  { signal: _first, ...given }: ConnectOptions,
  logger: Logger,
): OwnConnector {
  const options = withDefaultCredentials(given);
  const credentials = new CurrentCredentials(options.credentials, { nodes: () => [endpoint] });
  const home = new HomeCluster({
    endpoints: () => [endpoint],
    identify: identifyNode(() => options.credentials),
    warn: (text) => logger.log('warn', 'ownership', { text }),
  });
  /** Releases the shards gracefully. The node then ends the stream, and the next one presents the new certificate. */
  const leave = async (stream: OwnStream, signal: AbortSignal): Promise<void> => {
    // A credential that cannot connect must not end a stream that still works.
    const probe = await openConnection(endpoint, { ...options, signal }, home);
    probe.close();
    if (!signal.aborted) stream.write({ leave: {} });
  };
  const connect = async (signal: AbortSignal | undefined): Promise<OwnConnection> => {
    const certificate = credentials.value?.certificate;
    const connection = await openConnection(endpoint, { ...options, ...(signal && { signal }) }, home);
    try {
      signal?.throwIfAborted();
      credentials.onUse();
      const stream: OwnStream = openDuplexCall(connection, connection.protos.ownership.Own);
      const closing = new AbortController();
      const stopChecks =
        certificate === undefined
          ? undefined
          : whenOutdated(certificate, credentials, () => leave(stream, closing.signal));
      const disconnect = (): void => {
        stopChecks?.();
        closing.abort();
        connection.close();
      };
      return { address: connection.address, stream, close: disconnect };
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
