import { setImmediate as nextTurn } from 'node:timers/promises';

/**
 * Runs `work` after the event loop has run its timers and I/O. Loading a package blocks the thread for tens of
 * milliseconds, so a running node loads one package in each such turn.
 */
export async function inOwnTurn<Result>(work: () => Result | Promise<Result>): Promise<Result> {
  // One immediate is not enough, because after an I/O callback it runs before any timer.
  await nextTurn();
  await nextTurn();
  return work();
}
