/**
 * Keeps placement by load from overloading an owner that only looks idle (ownership.md PL-15). Applications report the
 * work that they do, so a saturated owner cannot be told from one with little demand until it is given more. If its
 * load then fails to rise, the shards go back, and it gets no more for a while.
 */
import { backoffMs } from '../../../base/backoff.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { Owner, ShardMap } from '../../../model/shards/shard-map.ts';
import type { Goal } from './planner.ts';
import { sumCosts } from './spread.ts';

/** How long the result of a check is valid. Each failure in a row doubles that, up to the maximum. */
const VERDICT_MS = 300_000;
const VERDICT_MS_MAX = 3_600_000;
/** The rise that can be checked, both in standard errors and as a fraction of the owner's load. */
const VISIBLE_RISE = { errors: 5, fraction: 0.08 };

/** A measurement under one map, and what the leader concludes from it. */
export interface Estimate {
  readonly map: ShardMap;
  /** Each shard's estimated share of the demand. */
  readonly shares: Float64Array;
  /** Each owner's weight at the time. */
  readonly weights: readonly number[];
  /** Each owner's measured share of the load. */
  readonly loads: readonly number[];
  /** The standard error of a measured share, divided by the share's square root. */
  readonly error: number;
  readonly quiet: readonly NodeId[];
}

/** Returns the smallest share by which an owner's load must rise for the next measurement to show it. */
export function visibleRise({ loads, error }: Estimate, owner: number): number {
  const load = loads[owner] as number;
  const significant = (Math.sqrt(load) + (VISIBLE_RISE.errors * error) / 2) ** 2 - load;
  return Math.max(significant, VISIBLE_RISE.fraction * Math.max(load, 0.25 / loads.length));
}

export class LoadReceivers {
  readonly #verdicts: Map<NodeId, { readonly failures: number; readonly until: MonotonicMs }> = new Map();

  /** Returns the owners that have failed their last check. */
  saturated(now: MonotonicMs): NodeId[] {
    return [...this.#verdicts].flatMap(([node, { failures, until }]) => (failures > 0 && now < until ? [node] : []));
  }

  /** Returns the quiet owners that have not been checked recently. */
  unproven({ quiet }: Estimate, now: MonotonicMs): NodeId[] {
    return quiet.filter((node) => now >= (this.#verdicts.get(node)?.until ?? now));
  }

  /** Forgets old results, and the failures of the `busy` owners, which no longer look idle. */
  forget(busy: ReadonlySet<NodeId>, now: MonotonicMs): void {
    for (const [node, { failures, until }] of this.#verdicts)
      if (now > until + VERDICT_MS_MAX || (failures > 0 && busy.has(node))) this.#verdicts.delete(node);
  }

  /** Checks the owners that gained load between two estimates. Returns the goal that undoes it for those that fail. */
  check(before: Estimate, after: Estimate, now: MonotonicMs): Goal | undefined {
    const { owners, ownerOf } = after.map;
    const former = before.map;
    if (owners.length !== former.owners.length || owners.some(({ node }, i) => node !== former.owners[i]?.node))
      return undefined;
    const had = sumCosts(former.ownerOf, before.shares, owners.length);
    const hasFailed = sumCosts(ownerOf, before.shares, owners.length).map((has, owner) => {
      const load = before.loads[owner] as number;
      const rise = has - (had[owner] as number);
      if (rise < visibleRise(before, owner)) return false;
      // Even a saturated owner's share rises, because the total falls.
      const shortfallIfSaturated = load + rise - load / (1 - rise);
      const noise = (VISIBLE_RISE.errors / 2) * before.error * Math.sqrt(load);
      const isSaturated = load + rise - (after.loads[owner] as number) >= Math.max(shortfallIfSaturated / 2, noise);
      const { node } = owners[owner] as Owner;
      const failures = isSaturated ? (this.#verdicts.get(node)?.failures ?? 0) + 1 : 0;
      const until = now + backoffMs(Math.max(0, failures - 1), VERDICT_MS, VERDICT_MS_MAX);
      this.#verdicts.set(node, { failures, until });
      return isSaturated;
    });
    if (!hasFailed.includes(true)) return undefined;
    const undone = ownerOf.subarray(0, after.shares.length).map((owner, shard) => {
      const formerOwner = former.ownerOf[shard] as number;
      return hasFailed[owner] === true || hasFailed[formerOwner] === true ? formerOwner : owner;
    });
    return { owners, ownerOf: undone };
  }
}
