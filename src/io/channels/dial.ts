/** Opens a single gRPC connection to a single IP address. */
import * as grpc from '@grpc/grpc-js';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { openAddressChannel } from './address-channel.ts';

export const HEALTH_CHECK = '/grpc.health.v1.Health/Check';
/** The encoded HealthCheckResponse. */
const SERVING: Uint8Array = Uint8Array.of(8, 1);

export interface DialOptions {
  readonly credentials: grpc.ChannelCredentials;
  readonly options: grpc.ChannelOptions;
}

/**
 * Connects to one of an endpoint's addresses. The server is sent the endpoint's host name, and credentials that verify
 * a host name verify that one. Aborting the signal closes the client, which the caller must also do after a failure.
 */
export function dial(at: Endpoint, address: string, how: DialOptions, signal: AbortSignal): Promise<grpc.Client> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const name = { 'grpc.default_authority': formatEndpoint(at), 'grpc.ssl_target_name_override': at.host };
    const options = { ...(address !== at.host && name), ...how.options };
    const channel = openAddressChannel({ host: address, port: at.port }, how.credentials, options);
    const client = new grpc.Client(channel.getTarget(), how.credentials, { channelOverride: channel });
    signal.addEventListener('abort', () => client.close());
    const check = (): void => {
      if (signal.aborted) return reject(signal.reason as Error);
      const state = channel.getConnectivityState(true);
      if (state === grpc.connectivityState.READY) resolve(client);
      else if (state !== grpc.connectivityState.TRANSIENT_FAILURE)
        channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, check);
      // grpc-js reveals why a connection failed only in the error of a call.
      else checkHealth(client, new grpc.Metadata(), signal).then(() => resolve(client), reject);
    };
    check();
  });
}

/** Sends a health check. Rejects if the server does not know the service. */
export function checkHealth(
  client: grpc.Client,
  metadata: grpc.Metadata,
  signal: AbortSignal,
  service = '',
): Promise<{ readonly isServing: boolean; readonly headers: grpc.Metadata; readonly trailers: grpc.Metadata }> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    let headers = new grpc.Metadata();
    let isServing = false;
    // The name is field 1 of the request, and is short enough for a one-byte length.
    const request = Buffer.from([0x0a, service.length, ...Buffer.from(service)]);
    const same = (bytes: Buffer): Buffer => bytes;
    const call = client.makeUnaryRequest(HEALTH_CHECK, same, same, request, metadata, (error, response) => {
      if (error) reject(error);
      else isServing = response?.equals(SERVING) === true;
    });
    // This event follows the callback.
    call.on('status', ({ metadata: trailers }: grpc.StatusObject) => resolve({ isServing, headers, trailers }));
    call.on('metadata', (received: grpc.Metadata) => {
      headers = received;
    });
    signal.addEventListener('abort', () => call.cancel());
  });
}
