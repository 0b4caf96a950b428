/**
 * Decides between a cluster and one that was restored from its backup. Their sizes do not show which one is in use: a
 * staging copy can be as large as production, and a spare site smaller than the lost one. The cluster that has been in
 * service for longer therefore continues.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { ServiceRecord } from '../../../model/cluster-claim.ts';
import { FLOOR_TIME_MIN_MS, firstTimeAbove } from '../replica/token-floor.ts';

/** After this long without a leader, a cluster is out of service, even if a minority of its nodes keeps running. */
const OUTAGE_MS = 300_000;
/** After a power cut, the machines that a restored cluster has replaced may boot this much faster than its own. */
const BOOT_SPREAD_MS = 300_000;

/** Returns true if `one` continues and `other` yields. The two must have different log indexes. */
export function hasServedLonger(one: ServiceRecord, other: ServiceRecord): boolean {
  return one.lastIndex < other.lastIndex ? originalContinues(one, other) : !originalContinues(other, one);
}

function originalContinues(original: ServiceRecord, restored: ServiceRecord): boolean {
  // A machine that was powered off for months may start with its clock reset.
  if (original.sinceMs < FLOOR_TIME_MIN_MS) return false;
  const floorMs = firstTimeAbove(restored.lastIndex);
  // `--token-floor` can be in the future.
  const restoredAtMs = restored.sinceMs < FLOOR_TIME_MIN_MS ? floorMs : Math.min(floorMs, restored.sinceMs);
  return original.sinceMs < Math.max(restoredAtMs, restored.sinceMs - BOOT_SPREAD_MS);
}

/**
 * Tracks since when this node's cluster has been in service. Members copy the time from each other's tags and never
 * store it, so it survives a rolling restart, but not a stop of the whole cluster.
 */
export class ServiceStart {
  #sinceMs: number | undefined;
  #ledAt: MonotonicMs = 0;

  /** The time in Unix milliseconds, or undefined if the cluster is not known to be in service. */
  get sinceMs(): number | undefined {
    return this.#sinceMs;
  }

  /** `published` has the times of the live members. Only the leader passes `wallMs`, which starts a new period. */
  onLed(published: readonly number[], wallMs: number | undefined, now: MonotonicMs): void {
    this.#ledAt = now;
    const known = this.#sinceMs === undefined ? published : [...published, this.#sinceMs];
    this.#sinceMs = known.length > 0 ? Math.min(...known) : wallMs;
  }

  onLeaderless(now: MonotonicMs): void {
    if (now - this.#ledAt >= OUTAGE_MS) this.reset();
  }

  reset(): void {
    this.#sinceMs = undefined;
  }
}
