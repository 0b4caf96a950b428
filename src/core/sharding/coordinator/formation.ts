/** Delays a cluster's first map while its nodes are still arriving, to avoid a rapid series of maps (O-19). */
import type { NodeId } from '../../../model/ids.ts';
import type { ShardingConfig } from '../config.ts';
import type { OwnerPair } from '../rules.ts';

export class Formation {
  /** The nodes that the cluster is known to consist of, if any. */
  awaited: readonly NodeId[] = [];
  readonly #config: ShardingConfig;
  #arrivals: { readonly firstAt: number; lastAt: number; count: number } | undefined;

  constructor(config: ShardingConfig) {
    this.#config = config;
  }

  /**
   * Notes which processes can take shards, and returns the time at which the first map is due. That is when all awaited
   * nodes are among them, when no new node has appeared for `formationQuietMs`, or after `formationMaxMs`.
   */
  observe(eligible: readonly OwnerPair[], now: number): number {
    const present = new Set(eligible.map(({ node }) => node));
    if (this.awaited.length > 0 && this.awaited.every((node) => present.has(node))) return now;
    this.#arrivals ??= { firstAt: now, lastAt: now, count: present.size };
    if (present.size > this.#arrivals.count) this.#arrivals.lastAt = now;
    this.#arrivals.count = present.size;
    const { firstAt, lastAt } = this.#arrivals;
    return Math.min(lastAt + this.#config.formationQuietMs, firstAt + this.#config.formationMaxMs);
  }
}
