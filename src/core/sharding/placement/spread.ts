/** Distributes one set of shards over the targets. Owners are target indexes here, and `NO_STANDBY` means none. */
import type { NodeId } from '../../../model/ids.ts';
import { NO_STANDBY } from '../../../model/shards/shard-map.ts';
import type { ShardSettings } from '../../../model/shards/shard-settings.ts';
import type { TaskTable } from '../../../model/workloads/task-table.ts';
import { AvoidTable } from './avoid-table.ts';
import { sharesInUpdate } from './deployments.ts';
import { computeQuotas, computeShares } from './quotas.ts';
import { exchangeShards, scatteredOrder } from './shard-order.ts';
import { forEachIndex, type Sliced } from './slices.ts';
import { selectable, type Target } from './targets.ts';
import { placeTasks } from './task-placement.ts';
import { spreadByWeight } from './weighted-spread.ts';

export interface SpreadRequest {
  readonly targets: readonly Target[];
  /** Each shard's owner in the previous map. */
  readonly before: Uint16Array;
  /** Its standbys in the previous map, ordered by rank. */
  readonly standbys: readonly Uint16Array[];
  /** The owners that an earlier plan has chosen. With them, no other shard moves for balance. */
  readonly goal: Uint16Array | undefined;
  readonly rules: Pick<ShardSettings, 'pins' | 'avoided'>;
  readonly taskTable?: TaskTable | undefined;
  /** Each stage balances the result of the one before. */
  readonly stages: readonly Stage[];
  readonly isUpdating: boolean;
  /** Whether the shards of an owner that is gone or leaving go to their standbys, even beyond the shares. */
  readonly promotes: boolean;
  readonly isInherited: boolean;
}

interface Stage {
  /** By default, every shard costs 1. */
  readonly costs?: Uint32Array;
  readonly isExact?: boolean;
  /** The nodes that take no part in balancing. */
  readonly unmeasured?: ReadonlySet<NodeId>;
  /** If true, only the nodes without shards get any. */
  readonly isForNewcomers?: boolean;
}

export interface Spread {
  readonly ownerOf: Uint16Array;
  /** The standby that must get a shard first, because its owner is gone or leaving (PL-5). */
  readonly successors: Uint16Array;
  /** The carriers whose owners do not declare their tasks. */
  readonly stranded?: ReadonlySet<number> | undefined;
}

export function* spreadShards(request: SpreadRequest): Sliced<Spread> {
  const { targets, before, standbys, rules } = request;
  const count = before.length;
  const hasRules = rules.pins.length + rules.avoided.length + standbys.length > 0 || request.goal !== undefined;
  const table = targets.some(({ tasks }) => tasks?.length) ? (request.taskTable ?? []) : [];
  if (!hasRules && table.length === 0 && request.stages.every(({ costs }) => costs === undefined)) {
    const ownerOf = spreadPlain(request);
    yield 4 * count;
    return { ownerOf, successors: new Uint16Array(count).fill(NO_STANDBY) };
  }
  const avoidRules = { avoided: rules.avoided, shardCount: count, slots: count, as: 'owner' } as const;
  const avoided = yield* AvoidTable.build(selectable(targets), avoidRules);
  const allowed = yield* avoided.listAllowed(targets.map(({ kind }) => kind === 'candidate'));
  const allowedFor = (shard: number): Uint8Array => allowed[avoided.segmentOf(shard)] as Uint8Array;
  const pinned = new Uint16Array(count).fill(NO_STANDBY);
  const open = new Map(targets.flatMap(({ pair, kind }, i) => (kind === 'candidate' ? [[pair.node, i]] : [])));
  for (const { from, to, node } of rules.pins) pinned.fill(open.get(node) ?? NO_STANDBY, from, to + 1);
  const { fixed, stranded } = yield* placeTasks({ ...request, table, pinned, allowedFor });
  const { kept, promoted, successors, movable } = yield* applyRules(request, fixed, allowedFor);
  const isRestricted = allowed.some((set) => targets.some(({ kind }, i) => kind === 'candidate' && set[i] === 0));
  const keepsShards = request.isUpdating || request.goal !== undefined;
  // In a rolling update, a target that the rules force above its share passes other shards on.
  const balances = !keepsShards || (isRestricted && request.goal === undefined && kept.includes(NO_STANDBY));
  const mode = { balances, isUrgent: before.includes(NO_STANDBY), isInherited: request.isInherited };
  let ownerOf = keepsShards ? kept : promoted;
  for (const { costs, isExact = false, unmeasured, isForNewcomers } of keepsShards
    ? request.stages.slice(-1)
    : request.stages) {
    const floors = sumCosts(fixed, costs, targets.length);
    const held = sumCosts(ownerOf, costs, targets.length);
    const total = costs?.reduce((sum, cost) => sum + cost, 0) ?? count;
    const fair = computeShares({ weights: targets.map(({ weight }) => weight), floors, total });
    const usual = keepsShards ? sharesInUpdate(targets, { fair, held }) : fair;
    const shares = isForNewcomers ? sharesWithNewcomers({ fair, held, floors, total }) : usual;
    if (shares === undefined) continue;
    yield 2 * count;
    if (costs !== undefined || isRestricted) {
      const weights = targets.map(({ pair, weight }, i) => {
        if (weight === 0 || unmeasured?.has(pair.node) === true) return 0;
        return shares === fair ? weight : (shares[i] as number);
      });
      const columns = { before: promoted, start: ownerOf, standbys, costs, isExact, movable };
      ownerOf = yield* spreadByWeight({ ...columns, allowedFor, weights, floors, shares, ...mode });
      continue;
    }
    const unfixed = (all: readonly number[]): number[] => all.map((its, i) => its - (floors[i] as number));
    const counts = unfixed(ownerOf === promoted ? held : sumCosts(promoted, undefined, targets.length));
    const quotas = unfixed(computeQuotas({ shares, total, held }));
    ownerOf = promoted.slice();
    exchangeShards(ownerOf, { shards: movable, counts, quotas, standbys });
    yield count * (1 + standbys.length);
  }
  return { ownerOf, successors, stranded };
}

/** The common case needs few passes over the shards. That matters in a failover, when the code is not compiled yet. */
function spreadPlain({ targets, before, isUpdating }: SpreadRequest): Uint16Array {
  const total = before.length;
  const held = sumCosts(before, undefined, targets.length);
  const floors = targets.map(({ kind }, i) => (kind === 'frozen' ? (held[i] as number) : 0));
  const fair = computeShares({ weights: targets.map(({ weight }) => weight), floors, total });
  const quotas = computeQuotas({ shares: isUpdating ? sharesInUpdate(targets, { fair, held }) : fair, total, held });
  const ownerOf = before.slice();
  if (quotas.some((quota, i) => quota !== held[i]))
    exchangeShards(ownerOf, { shards: scatteredOrder(total), counts: held, quotas, standbys: [] });
  return ownerOf;
}

/** Takes the newcomers' shares from all other targets in proportion. Returns undefined if there are no newcomers. */
function sharesWithNewcomers(
  given: Record<'fair' | 'held' | 'floors', readonly number[]> & { readonly total: number },
): number[] | undefined {
  const { fair, held, floors, total } = given;
  const weights = fair.map((share, i) => (held[i] === floors[i] ? Math.max(0, share - (floors[i] as number)) : 0));
  const part = weights.reduce((sum, share) => sum + share, 0) / total;
  if (part === 0) return undefined;
  const kept = held.map((load, i) => Math.max(floors[i] as number, Math.ceil(load * (1 - part))));
  return computeShares({ weights, floors: kept, total });
}

/** The owners that follow from the rules alone. Each of the first two columns adds to the one before. */
interface Ruling {
  /** The fixed shards, and those that may stay with their owner, or go to their owner in the goal. */
  readonly kept: Uint16Array;
  /** The shards that have a successor. */
  readonly promoted: Uint16Array;
  readonly successors: Uint16Array;
  /** The shards that are not fixed, in the scattered order. */
  readonly movable: Uint16Array;
}

/** `fixed` has the pinned shards and the carriers of tasks. The shards of silent owners are added to it. */
function* applyRules(
  request: SpreadRequest,
  fixed: Uint16Array,
  allowedFor: (shard: number) => Uint8Array,
): Sliced<Ruling> {
  const { targets, before, standbys, goal } = request;
  const empty = (): Uint16Array => new Uint16Array(before.length).fill(NO_STANDBY);
  const kept = empty();
  const promoted = empty();
  const successors = empty();
  const choices = goal === undefined ? [before] : [goal, before];
  const order = scatteredOrder(before.length);
  let movableCount = 0;
  yield* forEachIndex(order.length, (position) => {
    const shard = order[position] as number;
    const owner = before[shard] as number;
    const kind = owner === NO_STANDBY ? 'gone' : (targets[owner] as Target).kind;
    if (kind === 'frozen') fixed[shard] = owner;
    let target = fixed[shard] as number;
    if (target === NO_STANDBY) {
      const allowed = allowedFor(shard);
      order[movableCount++] = shard;
      target = firstAllowed(choices, shard, allowed);
      if (kind !== 'candidate' && request.promotes) successors[shard] = firstAllowed(standbys, shard, allowed);
    }
    kept[shard] = target;
    promoted[shard] = target === NO_STANDBY ? (successors[shard] as number) : target;
    return 12;
  });
  return { kept, promoted, successors, movable: order.subarray(0, movableCount) };
}

function firstAllowed(columns: readonly Uint16Array[], shard: number, allowed: Uint8Array): number {
  for (let i = 0; i < columns.length; i++) {
    const target = (columns[i] as Uint16Array)[shard] as number;
    if (target !== NO_STANDBY && allowed[target] === 1) return target;
  }
  return NO_STANDBY;
}

/** Returns the sum of the costs of each owner's shards, or their number if there are no costs. */
export function sumCosts(ownerOf: Uint16Array, costs: ArrayLike<number> | undefined, owners: number): number[] {
  const sums = new Float64Array(owners);
  const { length } = costs ?? ownerOf;
  for (let shard = 0; shard < length; shard++) {
    const owner = ownerOf[shard] as number;
    if (owner < owners) sums[owner] = (sums[owner] as number) + (costs === undefined ? 1 : (costs[shard] as number));
  }
  return [...sums];
}
