/**
 * Lets nodes that arrive together share a map (O-22). With one map for each, thirty nodes would move the average shard
 * three times, and every owner would release and acknowledge thirty times.
 */
import type { NodeId } from '../../../model/ids.ts';
import type { Grants } from '../leases/grants.ts';
import { keyOf } from '../leases/holders.ts';
import type { OwnerPair } from '../rules.ts';

/** This many nodes get their shards without any delay. Each further node adds to the two delays below. */
const UNDELAYED_NODES = 2;
/** The map is due once no node has arrived for this long. */
const QUIET_MS_PER_NODE = 100;
const QUIET_MS_MAX = 2_000;
/** The limit for the whole delay, because nodes may keep arriving, or never get a lease. */
const DELAY_MS_PER_NODE = 500;
const DELAY_MS_MAX = 15_000;
/** A node that arrives this long after the previous one starts a new batch, unless others are still waiting. */
const BATCH_GAP_MS = 2_000;
/** A member that has not requested a lease for this long is no longer waited for. Its links may be blocked. */
const EXPECTED_MS = 60_000;

export class JoinBatch {
  readonly #grants: Pick<Grants, 'liveBoot'>;
  #members: ReadonlySet<NodeId> = new Set();
  /** The new gossip members that have not requested a lease yet, with the time at which each appeared. */
  readonly #expected: Map<NodeId, number> = new Map();
  /** The processes that can take shards, but are not in the newest map. */
  #newcomers: ReadonlySet<string> = new Set();
  #size = 0;
  #lastArrivalAt: number = Number.NEGATIVE_INFINITY;
  #waitingSince: number = Number.NEGATIVE_INFINITY;

  constructor(grants: Pick<Grants, 'liveBoot'>) {
    this.#grants = grants;
  }

  /** Called with the live gossip members that may own shards. */
  onMembers(nodes: readonly NodeId[], now: number): void {
    for (const node of nodes) if (!this.#members.has(node)) this.#expected.set(node, now);
    this.#members = new Set(nodes);
  }

  /** Notes which processes have arrived, and returns the time at which the map that includes them is due. */
  observe(eligible: readonly OwnerPair[], owners: readonly OwnerPair[], now: number): number {
    const owned = new Set(owners.map(keyOf));
    const newcomers = eligible.map(keyOf).filter((key) => !owned.has(key));
    const arrivals = newcomers.filter((key) => !this.#newcomers.has(key)).length;
    this.#newcomers = new Set(newcomers);
    if (arrivals > 0) {
      // A node that the last batch's map did not include, such as an excluded one, is not waiting.
      if (now > this.#dueAt || arrivals === newcomers.length) this.#startWaiting(now);
      this.#size += arrivals;
      this.#lastArrivalAt = now;
    }
    for (const [node, since] of this.#expected) {
      const isStale = !this.#members.has(node) || now - since >= EXPECTED_MS;
      if (isStale || this.#grants.liveBoot(node, now) !== undefined) this.#expected.delete(node);
    }
    for (const { node } of eligible) this.#expected.delete(node);
    return newcomers.length === 0 ? now : this.#dueAt;
  }

  #startWaiting(now: number): void {
    if (now - this.#lastArrivalAt > BATCH_GAP_MS) this.#size = 0;
    this.#waitingSince = now;
  }

  get #dueAt(): number {
    const extra = Math.max(0, this.#size + this.#expected.size - UNDELAYED_NODES);
    const latest = this.#waitingSince + Math.min(DELAY_MS_MAX, extra * DELAY_MS_PER_NODE);
    if (this.#expected.size > 0) return latest;
    return Math.min(latest, this.#lastArrivalAt + Math.min(QUIET_MS_MAX, extra * QUIET_MS_PER_NODE));
  }
}
