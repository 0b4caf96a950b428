/**
 * Where the counters of a restored or forced cluster start. A backup does not say how far the lost cluster got, so they start at a function of the
 * time that rises faster than any cluster counts. recovery.md, Fencing tokens after a restore.
 *
 * The origin and the rates may never be changed so that a floor falls: clusters that earlier releases restored depend on them.
 */
import type { LogIndex, Term } from '../../../model/ids.ts';
import type { Revision } from '../../../model/kv.ts';

/** 2025-01-01T00:00:00Z. */
export const FLOOR_TIME_MIN_MS = 1_735_689_600_000;
/** 2200-01-01T00:00:00Z. The revision is then 5.5e15, which leaves more than a century below 2^53. */
export const FLOOR_TIME_MAX_MS = 7_258_118_400_000;
const REVISIONS_PER_MS = 1_000;
/** Lower than that of revisions, since an entry holds many writes, and releases before 0.3.0 need an index below 2^43: true until December 2031. */
const ENTRIES_PER_MS = 40;
const MS_PER_TERM = 100;

export interface Counters {
  /** Shard epochs and map versions are log indexes. */
  readonly index: LogIndex;
  /** Lock tokens are revisions. */
  readonly revision: Revision;
  readonly term: Term;
}

/** `timeMs`: Unix milliseconds. */
export function floorsAt(timeMs: number): Counters {
  const elapsedMs = Math.max(0, Math.floor(timeMs) - FLOOR_TIME_MIN_MS);
  return {
    index: (elapsedMs * ENTRIES_PER_MS) as LogIndex,
    revision: elapsedMs * REVISIONS_PER_MS,
    term: Math.floor(elapsedMs / MS_PER_TERM) as Term,
  };
}

/** The first time, in Unix milliseconds, whose floors are above this index and revision. */
export function firstTimeAbove(index: LogIndex, revision: Revision = 0): number {
  return FLOOR_TIME_MIN_MS + 1 + Math.floor(Math.max(index / ENTRIES_PER_MS, revision / REVISIONS_PER_MS));
}
