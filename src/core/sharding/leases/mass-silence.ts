/**
 * Delays failover when many owners fall silent at once (ownership.md O-27). The usual cause is an overloaded
 * host or network, and moving all of their shards away and back would add to the load. This helps only owners that still
 * respond to gossip. One that gossip has declared failed is replaced when its lease has expired.
 */
import { DEFAULT_TIMING } from '../../../model/cluster/timing-steps.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { ShardingConfig } from '../config.ts';
import type { OwnerPair } from '../rules.ts';
import { keyOf } from './holders.ts';

/** A silence is widespread if it affects at least this many owners, and at least a third of all owners. */
const OWNERS_MIN = 3;
/** The additional wait, in lease durations. */
export const MASS_SILENCE_LEASES = 2;

/** With the default timing, the delay outlasts a router's wait, which is worthwhile only for this many owners. */
const LARGE_CLUSTER = 80;

export function delaysFailover({ delaysMassFailover, leaseMs }: ShardingConfig, ownerCount: number): boolean {
  return delaysMassFailover && (leaseMs !== DEFAULT_TIMING.leaseMs || ownerCount >= LARGE_CLUSTER);
}

export class MassSilence {
  /** The nodes that gossip has declared failed. */
  failed: ReadonlySet<NodeId> = new Set();
  /** The owners that were part of a widespread silence, and have not renewed since. */
  #affected: ReadonlySet<string> = new Set();

  /** Updates the affected owners. `silent` lists the owners that are silent and have not stopped gracefully. */
  update(silent: readonly OwnerPair[], ownerCount: number): void {
    const isWidespread = silent.length >= OWNERS_MIN && 3 * silent.length >= ownerCount;
    if (!isWidespread && this.#affected.size === 0) return;
    // The last owners to return keep their delay, even though they are no longer many.
    this.#affected = new Set(silent.map(keyOf).filter((key) => isWidespread || this.#affected.has(key)));
  }

  delays(owner: OwnerPair): boolean {
    return this.affects(owner) && !this.failed.has(owner.node);
  }

  affects(owner: OwnerPair): boolean {
    return this.#affected.size > 0 && this.#affected.has(keyOf(owner));
  }
}
