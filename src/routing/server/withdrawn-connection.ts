/**
 * Decides which requests continue after their owner has withdrawn its endpoint. An owner that has stopped its node
 * gracefully may take any time to finish them, and TCP detects if its host dies. Subscriptions are closed, because their
 * clients would stay with a node that has no shards, and keep its process from exiting.
 */
import { GRACE_MS } from './owner-connections.ts';

/** The number of grace periods for which a caller may pause a response. */
const PAUSES_MAX = 12;

export interface WithdrawnConnection {
  isOpen(): boolean;
  /** Returns whether the owner can be expected to finish the request, however long it is silent. */
  willFinish(): boolean;
  /** Returns a number that grows while the request or its response is being transferred. */
  progress(): number;
  /** Returns whether a response is waiting for its caller to read it. */
  isPaused(): boolean;
  close(): void;
}

/** Closes the connection after a grace period in which it has made no progress, unless it will finish. */
export function closeWhenStalled(connection: WithdrawnConnection, pauses = 0): void {
  const before = connection.progress();
  const check = (): void => {
    if (!connection.isOpen()) return;
    if (connection.willFinish() || connection.progress() > before) closeWhenStalled(connection);
    else if (connection.isPaused() && pauses < PAUSES_MAX) closeWhenStalled(connection, pauses + 1);
    else connection.close();
  };
  // After a stall of this process, timers fire before the data that has arrived is read.
  setTimeout(() => setImmediate(check), GRACE_MS).unref();
}
