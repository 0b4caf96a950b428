import { setImmediate as nextTurn } from 'node:timers/promises';

/**
 * Runs `work` after the event loop has run its timers and I/O. A running node uses this to separate steps
 * that each block the thread for tens of milliseconds.
 */
export async function inOwnTurn<Result>(work: () => Result | Promise<Result>): Promise<Result> {
  // One immediate is not enough, because after an I/O callback it runs before any timer.
  await nextTurn();
  await nextTurn();
  return work();
}
