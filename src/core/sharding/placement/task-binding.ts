/** Decides on the next map's task table, from the sets that the nodes declare (ownership.md O-43, O-44). */
import type { NodeId } from '../../../model/ids.ts';
import { type TaskSetInfo, taskSetId } from '../../../model/workloads/task-sets.ts';
import {
  CARRIERS_MAX,
  isColocated,
  sharesCarriers,
  TASK_RANGES_MAX,
  type TaskRange,
  type TaskTable,
} from '../../../model/workloads/task-table.ts';
import type { Candidates } from '../leases/grants.ts';
import type { OwnerPair } from '../rules.ts';
import type { NodeTraits } from './targets.ts';

/** A named set takes an eighth of the free shards, within these limits. With 512, a hundred processes get 5 or 6 each. */
const NAMED_CARRIERS_MIN = 16;
const NAMED_CARRIERS_MAX = 512;
const NAMED_SHARE = 8;
const NO_SHARE = 1e-5;

export interface BindingRequest {
  readonly active: TaskTable | undefined;
  /** The sets of all nodes that can take shards. */
  readonly declared: readonly TaskSetInfo[];
  readonly shardCount: number;
  /** A new table restarts every shard. That is `free` in the first map and at the end of a resize, which do so anyway. */
  readonly restart: 'free' | 'allowed' | 'forbidden';
}

export function nextTaskTable({ active, declared, shardCount, restart }: BindingRequest): TaskTable | undefined {
  const sets = new Map<string, TaskSetInfo[]>();
  for (const info of declared) {
    sets.getOrInsert(taskSetId(info), []).push(info);
  }
  const fresh = extend([], sets, shardCount);
  if (restart === 'free') return fresh;
  if (active === undefined) return restart === 'allowed' && sets.size > 0 ? fresh : undefined;
  const extended = extend(active, sets, shardCount);
  if (restart === 'forbidden') return extended;
  // While a deployment changes `colocate`, the set stays as it is until the last process with the old option has gone.
  const isUnwanted = [...sets].some(([set, declarations]) =>
    declarations.every(({ colocate = false }) => colocate !== isColocated(extended, set)),
  );
  // The ranges of sets that nobody declares any longer may have used up the table or the shards.
  const isFull = extended.length === TASK_RANGES_MAX && fresh.length < TASK_RANGES_MAX;
  const isCrowded =
    sharesCarriers(extended, sets.keys(), shardCount) && !sharesCarriers(fresh, sets.keys(), shardCount);
  return isUnwanted || isFull || isCrowded ? fresh : extended;
}

export function declaredSets(nodes: readonly OwnerPair[], traits: ReadonlyMap<NodeId, NodeTraits>): TaskSetInfo[] {
  return nodes.flatMap(({ node }) => traits.get(node)?.tasks ?? []);
}

/** A process that keeps crashing is normally given no shards for a while, but then nobody would run its own tasks. */
export function withSoleDeclarers(candidates: Candidates, traits: ReadonlyMap<NodeId, NodeTraits>): Candidates {
  const { eligible, onHold = [] } = candidates;
  if (onHold.length === 0) return candidates;
  const others = eligible.filter(({ node }) => !onHold.some((pair) => pair.node === node));
  const covered = declaredSets(others, traits);
  const isCovered = (set: TaskSetInfo): boolean =>
    covered.some((other) => taskSetId(other) === taskSetId(set) && (other.count ?? 0) >= (set.count ?? 0));
  const needed = onHold.filter((pair) => !declaredSets([pair], traits).every(isCovered));
  const added = needed.filter(({ node }) => !eligible.some((pair) => pair.node === node));
  const all = [...eligible, ...added].sort((a, b) => (a.node < b.node ? -1 : 1));
  return { ...candidates, eligible: all, tasksOnly: needed.map(({ node }) => node) };
}

/** Gives these nodes so small a weight that they get only the carriers that no other node can take. */
export function withoutShares(
  traits: ReadonlyMap<NodeId, NodeTraits>,
  nodes: readonly NodeId[],
): ReadonlyMap<NodeId, NodeTraits> {
  if (nodes.length === 0) return traits;
  return new Map([...traits].map(([node, its]) => [node, nodes.includes(node) ? { ...its, weight: NO_SHARE } : its]));
}

/** Adds the ranges that the sets lack. Numbered sets come first, because named ones can do with fewer carriers. */
function extend(table: TaskTable, sets: ReadonlyMap<string, readonly TaskSetInfo[]>, shardCount: number): TaskTable {
  const ranges = [...table];
  const sum = (of: readonly TaskRange[]): number => of.reduce((total, { carriers }) => total + carriers, 0);
  const isNamed = (set: string): number => Number(sets.get(set)?.[0]?.count === undefined);
  for (const set of [...sets.keys()].sort((a, b) => isNamed(a) - isNamed(b) || (a < b ? -1 : 1))) {
    const declarations = sets.get(set) ?? [];
    const own = ranges.filter((range) => range.set === set);
    if (own.length === 0 && declarations.every(({ colocate }) => colocate === true)) ranges.push({ set, carriers: 0 });
    else if (isNamed(set) === 1) {
      const share = Math.min(Math.floor((shardCount - sum(ranges)) / NAMED_SHARE), NAMED_CARRIERS_MAX);
      if (own.length === 0) ranges.push({ set, carriers: Math.min(Math.max(share, NAMED_CARRIERS_MIN), shardCount) });
    } else if (!isColocated(own, set)) {
      const highest = declarations.reduce((most, { count = 0 }) => Math.max(most, count), 0);
      const carriers = Math.min(highest, CARRIERS_MAX) - sum(own);
      if (carriers > 0) ranges.push({ set, carriers });
    }
  }
  return ranges.length === table.length ? table : ranges.slice(0, TASK_RANGES_MAX);
}
