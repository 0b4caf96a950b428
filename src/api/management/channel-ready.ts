/** Waits until a gRPC channel is connected. */
import { type Client, connectivityState } from '@grpc/grpc-js';

/** The connection was refused or closed immediately. The address may belong to a server that uses another protocol. */
export class ConnectionFailedError extends Error {}

/**
 * Resolves when the channel is connected. Rejects with {@link ConnectionFailedError} on the first connection failure,
 * or with a different error at the deadline.
 */
export function connected(client: Client, deadline: Date): Promise<void> {
  const channel = client.getChannel();
  return new Promise((resolve, reject) => {
    const check = (): void => {
      const state = channel.getConnectivityState(true);
      if (state === connectivityState.READY) {
        resolve();
        return;
      }
      if (state === connectivityState.TRANSIENT_FAILURE || state === connectivityState.SHUTDOWN) {
        reject(new ConnectionFailedError(`channel is ${connectivityState[state]}`));
        return;
      }
      channel.watchConnectivityState(state, deadline, (error) => (error ? reject(error) : check()));
    };
    check();
  });
}
