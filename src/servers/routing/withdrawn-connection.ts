/**
 * Decides how long a connection stays open after its owner has withdrawn its endpoint. The owner may be dead, but it
 * may also have stopped its node gracefully and be finishing a download.
 */
import { GRACE_MS } from './owner-connections.ts';

/** The number of grace periods for which a caller may pause a response. */
const PAUSES_MAX = 12;

export interface WithdrawnConnection {
  isOpen(): boolean;
  /** Returns a number that grows while responses are arriving. */
  progress(): number;
  /** Returns whether a response is waiting for its caller to read it. */
  isPaused(): boolean;
  close(): void;
}

/** Closes the connection after a grace period in which it has made no progress. */
export function closeWhenStalled(connection: WithdrawnConnection, pauses = 0): void {
  const before = connection.progress();
  const check = (): void => {
    if (!connection.isOpen()) return;
    if (connection.progress() > before) closeWhenStalled(connection);
    else if (connection.isPaused() && pauses < PAUSES_MAX) closeWhenStalled(connection, pauses + 1);
    else connection.close();
  };
  // After a stall of this process, timers fire before the data that has arrived is read.
  setTimeout(() => setImmediate(check), GRACE_MS).unref();
}
