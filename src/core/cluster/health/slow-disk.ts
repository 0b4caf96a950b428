/** Warns the operator when the log's disk is slow enough to delay elections, writes and shard moves (raft.md 12.4). */
import type { MonotonicMs } from '../../../base/machine.ts';
import { formatExactDuration } from '../../../model/text/durations.ts';

/** A sync that takes this long makes an election, which needs two in a row, outlast the fastest election timeout. */
export const SLOW_SYNC_MS = 200;
const REPEAT_MS = 3_600_000;

/** Describes the problem and its remedy. */
export function slowDiskAdvice(syncMs: number, dataDir: string | undefined): string {
  const duration = formatExactDuration(Math.round(syncMs / 50) * 50);
  return (
    `this node's disk is slow: syncing the log${dataDir === undefined ? '' : ` in ${dataDir}`} takes about ${duration}, ` +
    'which delays elections, writes and shard moves; move --data-dir to a faster disk, or reduce the load on this machine'
  );
}

export class SlowDiskWarning {
  #warnedAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  /** Returns true if a warning is due. `syncMs` is the shortest of the last few syncs. */
  isDue(syncMs: number, now: MonotonicMs): boolean {
    if (syncMs < SLOW_SYNC_MS || now - this.#warnedAt < REPEAT_MS) return false;
    this.#warnedAt = now;
    return true;
  }
}
