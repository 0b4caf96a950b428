/**
 * Pure functions that explain a plan: how many shards each node gets, why each shard moves, and the minimum possible
 * number of moves (docs/internals/ownership.md section 10).
 */
import type { LogIndex, NodeId } from '../../../model/ids.ts';
import { SHARD_COUNT_MAX } from '../../../model/shards/shard-functions.ts';
import { NO_STANDBY, type Owner, type ShardMap, sharedShards, slotCount } from '../../../model/shards/shard-map.ts';
import {
  type MoveReason,
  PLAN_EXAMPLES_MAX,
  type PlannedMoves,
  type PlannedNode,
  type ShardPlanReport,
} from '../../../model/shards/shard-plan.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardSettings } from '../../../model/shards/shard-settings.ts';
import { AvoidTable } from './avoid-table.ts';
import { rollingUpdate } from './deployments.ts';
import { balancesLater, costsOf, countLoads, type Plan, type PlanRequest, planInSlices } from './planner.ts';
import { NO_TRAITS, type NodeTraits } from './targets.ts';
import { sumCosts } from './spread.ts';
import { forEachIndex, type Sliced } from './slices.ts';
import { formatExactDuration } from '../../../model/text/durations.ts';

/** The maximum number of groups of moves to list. With a thousand nodes, almost every shard can form its own group. */
const GROUPS_MAX = 2_000;
const REASONS: readonly MoveReason[] = ['death', 'drain', 'excluded', 'pin', 'avoid', 'balance', 'new'];
/** The key of a group of moves is below this number. */
const GROUP_KEYS = 2 ** 32;

export interface ReportRequest {
  readonly request: PlanRequest;
  readonly active: ShardMap | undefined;
}

/** Builds the report for a plan. Returns undefined if there are no candidates. */
export function* explainPlan({ request, active }: ReportRequest): Sliced<ShardPlanReport | undefined> {
  const settings = request.settings ?? DEFAULT_SHARD_SETTINGS;
  const plan = yield* planInSlices({ ...request, isFinal: true, settings: { ...settings, moveCap: 0 } });
  if (plan === undefined) return undefined;
  const comparison = yield* compare(plan, { request, active });
  const tally = yield* tallyMoves(comparison);
  const { moved, groups } = tally;
  const fewest = yield* fewestMoves(comparison);
  const standbys = yield* standbyMoves(comparison);
  const moves = yield* listLargestGroups(groups);
  const notes = buildPlanNotes(request, settings);
  if (groups.size > moves.length)
    notes.push(`only the ${moves.length} largest of ${groups.size} groups of moves are listed`);
  return {
    mapVersion: active?.version ?? (0 as LogIndex),
    shardCount: request.shardCount,
    nextShardCount: request.nextShardCount ?? 0,
    settings,
    nodes: listNodes(comparison, tally),
    moves,
    moved,
    fewest,
    isFewestExact: settings.shardCosts.length + settings.avoided.length === 0 && request.load === undefined,
    ...standbys,
    steps: countSteps(tally, request),
    notes,
  };
}

/** Returns the number of maps that the moves take. */
function countSteps({ groups }: MoveTally, request: PlanRequest): number {
  const cap = request.settings?.moveCap || SHARD_COUNT_MAX;
  const count = (...reasons: MoveReason[]): number =>
    sum(Array.from(groups.values(), (group) => (reasons.includes(group.reason) ? group.count : 0)));
  const leaving = count('drain', 'excluded');
  const voluntary = count('pin', 'avoid', 'balance');
  const later = balancesLater(request) ? voluntary : 0;
  const first = Math.max(leaving + voluntary - later, Math.min(1, count('death', 'new')));
  return Math.ceil(first / cap) + Math.ceil(later / cap);
}

/** Returns, for each slot of the plan, the same shard's slot in the active map, or -1 if there is none. */
function previousSlots(active: ShardMap | undefined, request: PlanRequest): Int32Array {
  const previousSlotOf = new Int32Array(slotCount(request)).fill(-1);
  if (active === undefined) return previousSlotOf;
  for (const { count, before, after } of sharedShards(active, request)) {
    for (let i = 0; i < count; i++) previousSlotOf[after + i] = before + i;
  }
  return previousSlotOf;
}

/** A plan and the active map, with the tables that relate them. */
interface Comparison extends ReportRequest {
  readonly plan: Plan;
  readonly settings: ShardSettings;
  readonly previousSlotOf: Int32Array;
  /** For each owner in the active map, the index of the same node in the plan, or -1. */
  readonly targetOf: readonly number[];
  /** The nodes that can take shards. */
  readonly present: ReadonlySet<NodeId>;
  /** For each slot, the index in the plan of the node that it is pinned to, or -1. */
  readonly pinnedTo: Int32Array;
  /** The rules that apply to the owners in the active map. */
  readonly avoided: AvoidTable;
}

function* compare(plan: Plan, { request, active }: ReportRequest): Sliced<Comparison> {
  const { settings = DEFAULT_SHARD_SETTINGS, shardCount } = request;
  const owners = active?.owners ?? [];
  const targets = new Map(plan.owners.map(({ node }, i) => [node, i]));
  const slots = slotCount(request);
  const pinnedTo = new Int32Array(slots).fill(-1);
  for (const { from, to, node } of settings.pins)
    pinnedTo.fill(targets.get(node) ?? -1, from, Math.min(to + 1, shardCount));
  const nodes = owners.map(({ node }) => ({ node, tags: request.traits?.get(node)?.tags }));
  return {
    plan,
    request,
    active,
    settings,
    previousSlotOf: previousSlots(active, request),
    targetOf: owners.map(({ node }) => targets.get(node) ?? -1),
    present: new Set(request.candidates.map(({ node }) => node)),
    pinnedTo,
    avoided: yield* AvoidTable.build(nodes, { avoided: settings.avoided, shardCount, slots, as: 'owner' }),
  };
}

/** Returns the index in `column` of the active map for a slot of the plan, or `NO_STANDBY` if there is none. */
function formerCopy({ previousSlotOf }: Comparison, column: Uint16Array | undefined, slot: number): number {
  const at = previousSlotOf[slot] as number;
  return at < 0 || column === undefined ? NO_STANDBY : (column[at] as number);
}

/** Returns true if the node with this index in the plan is a standby for the slot in the active map. */
function wasStandby(comparison: Comparison, slot: number, target: number): boolean {
  for (const column of comparison.active?.standbys ?? []) {
    const standby = formerCopy(comparison, column, slot);
    if (standby !== NO_STANDBY && comparison.targetOf[standby] === target) return true;
  }
  return false;
}

type MoveGroup = { -readonly [K in keyof PlannedMoves]: PlannedMoves[K] } & { examples: number[] };

interface MoveTally {
  /** The keys order the groups by previous owner, and then by next owner. */
  readonly groups: Map<number, MoveGroup>;
  readonly movesIn: Map<NodeId, number>;
  readonly movesOut: Map<NodeId | '', number>;
  moved: number;
}

function* tallyMoves(comparison: Comparison): Sliced<MoveTally> {
  const { plan, active, settings } = comparison;
  const tally: MoveTally = { groups: new Map(), movesIn: new Map(), movesOut: new Map(), moved: 0 };
  const excluded = new Set(settings.excluded);
  yield* forEachIndex(plan.ownerOf.length, (slot) => {
    const owner = formerCopy(comparison, active?.ownerOf, slot);
    const target = plan.ownerOf[slot] as number;
    const from = owner === NO_STANDBY ? '' : (active?.owners[owner]?.node as NodeId);
    const to = plan.owners[target]?.node as NodeId;
    if (from === to) return 5;
    const reason = classifyMove(comparison, { slot, owner, from, target, excluded });
    const pair = (owner === NO_STANDBY ? 0 : owner + 1) * plan.owners.length + target;
    const key = pair * REASONS.length + REASONS.indexOf(reason);
    const group = tally.groups.getOrInsert(key, { from, to, reason, count: 0, toStandby: 0, examples: [] });
    group.count += 1;
    if (wasStandby(comparison, slot, target)) group.toStandby += 1;
    if (group.examples.length < PLAN_EXAMPLES_MAX) group.examples.push(slot);
    tally.movesIn.set(to, (tally.movesIn.get(to) ?? 0) + 1);
    tally.movesOut.set(from, (tally.movesOut.get(from) ?? 0) + 1);
    tally.moved += 1;
    return 100;
  });
  return tally;
}

function* listLargestGroups(groups: MoveTally['groups']): Sliced<PlannedMoves[]> {
  const ranks = new Float64Array(groups.size);
  let next = 0;
  for (const [key, { count }] of groups) ranks[next++] = (SHARD_COUNT_MAX - count) * GROUP_KEYS + key;
  yield 10 * groups.size;
  const largest = ranks.sort().subarray(0, GROUPS_MAX);
  yield 10 * groups.size;
  return Array.from(largest, (rank) => groups.get(rank % GROUP_KEYS) as MoveGroup);
}

interface Move {
  readonly slot: number;
  readonly owner: number;
  readonly from: NodeId | '';
  readonly target: number;
  readonly excluded: ReadonlySet<NodeId>;
}

function classifyMove(comparison: Comparison, { slot, owner, from, target, excluded }: Move): MoveReason {
  if (from === '') return 'new';
  if (comparison.request.restricted?.leaving?.has(owner) === true) return 'drain';
  if (!comparison.present.has(from)) return 'death';
  if (excluded.has(from)) return 'excluded';
  if (comparison.pinnedTo[slot] === target) return 'pin';
  return comparison.avoided.isForbidden(slot, owner) ? 'avoid' : 'balance';
}

function listNodes({ plan, request, active, settings }: Comparison, tally: MoveTally): PlannedNode[] {
  const before = countShardsByNode(active);
  const after = countShardsByNode(plan);
  const nodes = [...new Set([...before.keys(), ...after.keys()])].sort();
  return nodes.map((node) => {
    const traits: NodeTraits = request.traits?.get(node) ?? NO_TRAITS;
    return {
      node,
      weight: settings.nodeWeights.get(node) ?? traits.weight,
      zone: traits.zone,
      before: before.get(node)?.owned ?? 0,
      after: after.get(node)?.owned ?? 0,
      standbyBefore: before.get(node)?.standby ?? 0,
      standbyAfter: after.get(node)?.standby ?? 0,
      movesIn: tally.movesIn.get(node) ?? 0,
      movesOut: tally.movesOut.get(node) ?? 0,
    };
  });
}

function countShardsByNode(map: Plan | undefined): Map<NodeId, { owned: number; standby: number }> {
  if (map === undefined) return new Map();
  const owned = countLoads(map.ownerOf, map.owners.length);
  const ranks = (map.standbys ?? []).map((column) => countLoads(column, NO_STANDBY + 1));
  return new Map(
    map.owners.map(({ node }, i) => [
      node,
      { owned: owned[i] as number, standby: sum(ranks.map((loads) => loads[i] as number)) },
    ]),
  );
}

function* standbyMoves(
  comparison: Comparison,
): Sliced<Pick<ShardPlanReport, 'standbysMoved' | 'standbysMovedForZones'>> {
  const { plan, request, active, targetOf } = comparison;
  const counts = { standbysMoved: 0, standbysMovedForZones: 0 };
  const zoneOf = ({ node }: Owner): string => request.traits?.get(node)?.zone ?? '';
  const zones = plan.owners.map(zoneOf);
  const formerZones = (active?.owners ?? []).map(zoneOf);
  const { standbys = [] } = plan;
  yield* forEachIndex(standbys.length === 0 ? 0 : plan.ownerOf.length, (slot) => {
    let fresh = 0;
    for (const column of standbys)
      if (column[slot] !== NO_STANDBY && !wasStandby(comparison, slot, column[slot] as number)) fresh += 1;
    const owner = plan.ownerOf[slot] as number;
    const isClash = (column: Uint16Array): boolean => {
      const standby = formerCopy(comparison, column, slot);
      return standby !== NO_STANDBY && targetOf[standby] !== owner && formerZones[standby] === zones[owner];
    };
    counts.standbysMoved += fresh;
    if (fresh > 0 && active?.standbys?.some(isClash) === true) counts.standbysMovedForZones += fresh;
    return 15 * standbys.length;
  });
  return counts;
}

/**
 * Returns the minimum number of moves in any plan with the same balance. This counts the shards that cannot stay, plus
 * each node's excess over its planned load. With costs or avoid rules, the result is a lower bound.
 */
function* fewestMoves(comparison: Comparison): Sliced<number> {
  const { plan, request, active } = comparison;
  const numberings = [{ base: 0, costs: costsOf(request) }];
  if (request.nextShardCount !== undefined)
    numberings.push({ base: request.shardCount, costs: costsOf({ shardCount: request.nextShardCount }) });
  let fewest = 0;
  for (const { base, costs } of numberings) {
    const mayStay = plan.owners.map((): number[] => []);
    const space = sumCosts(plan.ownerOf.subarray(base), costs, plan.owners.length);
    yield* forEachIndex(costs.length, (shard) => {
      const slot = base + shard;
      const owner = formerCopy(comparison, active?.ownerOf, slot);
      const target = owner === NO_STANDBY ? -1 : (comparison.targetOf[owner] as number);
      const planned = plan.ownerOf[slot] as number;
      const isPinned = comparison.pinnedTo[slot] === planned;
      if (isPinned) space[planned] = (space[planned] as number) - (costs[shard] as number);
      const mustMove = target !== planned && (isPinned || target < 0 || comparison.avoided.isForbidden(slot, owner));
      if (mustMove) fewest += 1;
      else if (!isPinned) (mayStay[target] as number[]).push(costs[shard] as number);
      return 10;
    });
    for (const [target, own] of mayStay.entries()) {
      let left = space[target] as number;
      for (const cost of Uint32Array.from(own).sort()) {
        left -= cost;
        if (left < 0) fewest += 1;
      }
    }
    yield 10 * costs.length;
  }
  return fewest;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((all, one) => all + one, 0);
}

function buildPlanNotes({ candidates, traits, time, isPaused }: PlanRequest, settings: ShardSettings): string[] {
  const notes: string[] = [];
  if (isPaused === true)
    notes.push('moves are paused: non-urgent moves resume when all pauses have ended; run funkctl pause to list them');
  const update = traits && time && rollingUpdate(candidates, traits, time);
  if (time !== undefined && update !== undefined) {
    const seconds = Math.ceil((update.idleAtMs - time.atMs) / 1_000);
    notes.push(
      'a rolling update is in progress: new nodes take over the shards of nodes that stop, and ' +
        `receive their full share in ${formatExactDuration(seconds * 1_000)} unless another node starts first`,
    );
  }
  const excluded = new Set(settings.excluded);
  const recipients = candidates.filter(({ node }) => !excluded.has(node)).map(({ node }) => node);
  const zones = new Set(recipients.map((node) => traits?.get(node)?.zone ?? ''));
  const copies = settings.replicas + 1;
  if (recipients.length < copies)
    notes.push(
      `the settings require ${copies} copies of each shard, but only ${recipients.length} nodes accept shards`,
    );
  else if (zones.size > 1 && zones.size < copies)
    notes.push(`there are ${copies} copies of each shard and only ${zones.size} zones: some copies share a zone`);
  const accepting = new Set(recipients);
  for (const node of new Set(settings.pins.map((pin) => pin.node))) {
    if (!accepting.has(node))
      notes.push(
        `shards are pinned to ${node}, which currently accepts no shards: they are placed as if they were not pinned`,
      );
  }
  return notes;
}
