/**
 * Computes the initial counters of a new, restored or forcibly recovered cluster. Nothing shows how far the cluster that
 * it replaces had advanced, so the counters start at a floor that is derived from the current time and grows faster than
 * any cluster's counters. See fencing-tokens.md.
 *
 * Never change the origin or the rates in a way that lowers a floor, because clusters restored by earlier releases
 * depend on them.
 */
import type { LogIndex, Term } from '../../../model/ids.ts';
import type { Revision } from '../../../model/kv/kv.ts';

/** 2025-01-01T00:00:00Z. */
export const FLOOR_TIME_MIN_MS = 1_735_689_600_000;
/** 2200-01-01T00:00:00Z. The revision floor is then 5.5e15, which leaves more than a century before it reaches 2^53. */
export const FLOOR_TIME_MAX_MS = 7_258_118_400_000;
const REVISIONS_PER_MS = 1_000;
/** This rate is lower than the revision rate because an entry holds many writes. */
const ENTRIES_PER_MS = 40;
const MS_PER_TERM = 100;

export interface Counters {
  /** The lowest shard epoch. In a restored cluster, it is also the log index, and so the source of map versions. */
  readonly index: LogIndex;
  /** The store revision, which is also the source of lock tokens. */
  readonly revision: Revision;
  readonly term: Term;
}

/** Returns the floors at `timeMs`, in Unix milliseconds. */
export function floorsAt(timeMs: number): Counters {
  const elapsedMs = Math.max(0, Math.floor(timeMs) - FLOOR_TIME_MIN_MS);
  return {
    index: (elapsedMs * ENTRIES_PER_MS) as LogIndex,
    revision: elapsedMs * REVISIONS_PER_MS,
    term: Math.floor(elapsedMs / MS_PER_TERM) as Term,
  };
}

/** Returns false for a time that only a clock that has never been set, or is broken, would show. */
export function isPlausibleTime(timeMs: number): boolean {
  return timeMs > FLOOR_TIME_MIN_MS && timeMs <= FLOOR_TIME_MAX_MS;
}

/** Returns the earliest time, in Unix milliseconds, at which the floors exceed the given index and revision. */
export function firstTimeAbove(index: LogIndex, revision: Revision = 0): number {
  return FLOOR_TIME_MIN_MS + 1 + Math.floor(Math.max(index / ENTRIES_PER_MS, revision / REVISIONS_PER_MS));
}
