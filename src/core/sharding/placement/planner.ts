/**
 * The planner, which computes the next map from the current map and the live processes. It is pure and deterministic.
 *
 * - targets.ts lists the owners in the next map.
 * - worker-ids.ts assigns their worker IDs.
 * - spread.ts decides where the shards should end up. quotas.ts computes how many each owner gets, or level-search.ts
 *   if there are costs or avoid rules, and shard-order.ts chooses them.
 * - task-placement.ts first chooses the owners of the shards that carry tasks.
 * - This file defers the moves that must wait for a later map.
 * - standbys.ts places the standbys.
 *
 * docs/internals/ownership.md section 10 lists the rules that a plan follows.
 */
import { assert } from '../../../base/assert.ts';
import type { NodeId } from '../../../model/ids.ts';
import { NO_STANDBY, type Owner } from '../../../model/shards/shard-map.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardSettings } from '../../../model/shards/shard-settings.ts';
import type { TaskTable } from '../../../model/workloads/task-table.ts';
import { AvoidTable } from './avoid-table.ts';
import { rollingUpdate, type UpdateTime } from './deployments.ts';
import { indexOfOwner } from '../map-state.ts';
import type { OwnerPair } from '../rules.ts';
import { runToEnd, type Sliced } from './slices.ts';
import { NO_TRAITS, type NodeTraits, type Target, targetOfOwners, planTargets, selectable } from './targets.ts';
import { placeStandbys } from './standbys.ts';
import { scatteredOrder } from './shard-order.ts';
import { type Spread, spreadShards } from './spread.ts';
import { assignWorkerIds, type WorkerIdPool } from './worker-ids.ts';

export interface PlanRequest {
  readonly shardCount: number;
  /** The new number of shards, which is set during a resize. */
  readonly nextShardCount?: number;
  /** The active map, or undefined if there is none yet. */
  readonly previous: PreviousMap | undefined;
  /** The owners in that map whose shards cannot move freely. */
  readonly restricted?: RestrictedOwners;
  /**
   * The processes that can take shards, sorted by node ID, with at most one per node. A restarted node inherits the
   * shards of its previous process.
   */
  readonly candidates: readonly OwnerPair[];
  /** The weights and zones from the nodes' tags. */
  readonly traits?: ReadonlyMap<NodeId, NodeTraits>;
  readonly settings?: ShardSettings;
  /** The next map's task table. */
  readonly taskTable?: TaskTable;
  readonly workerIds: WorkerIdPool;
  /** Without this, rolling updates are not detected. */
  readonly time?: UpdateTime | undefined;
  /** Set if shards are placed by load. */
  readonly load?: MeasuredLoad;
  /** The shards that it covers go to these owners if the rules allow it, and do not move for balance otherwise. */
  readonly goal?: Goal | undefined;
  /** The goal of an unfinished plan (PL-6). It applies to each set of shards that `goal` does not cover. */
  readonly unfinished?: Goal | undefined;
  /** If true, only shards whose owners are gone or leaving are moved. */
  readonly isPaused?: boolean;
  /** Whether nothing has changed since this leader found the map. If so, a slight imbalance stays (PL-4). */
  readonly isInherited?: boolean;
  /** If true, the result is the map at the end of all moves, instead of the next map. */
  readonly isFinal?: boolean;
}

/** Each owner is given as its index in the previous map. */
export interface RestrictedOwners {
  /**
   * The owners that keep exactly the shards that they have, usually because they are silent but may still be serving
   * (O-18). None of them shares a node ID with a candidate.
   */
  readonly frozen?: ReadonlySet<number>;
  /** The owners that must give up all their shards but are still serving them. */
  readonly leaving?: ReadonlySet<number>;
  /** The leaving owners that are stopping. They cannot wait, so the move cap does not apply to them (PL-6). */
  readonly stopping?: ReadonlySet<number>;
  /**
   * The owners that are in the middle of a slow release. The plan is made as usual, and then their moves are left out
   * (O-31).
   */
  readonly releasing?: ReadonlySet<number> | undefined;
  /** If a releasing owner has reported the slots that it still holds, only these are left out (O-33). */
  readonly held?: ReadonlyMap<number, ReadonlySet<number>>;
}

export interface MeasuredLoad {
  /** The cost of each of the `shardCount` shards. It replaces the costs in the settings (PL-10). */
  readonly costs: Uint32Array;
  /** The nodes whose load is unknown. They neither gain nor lose shards because of `costs` (PL-15). */
  readonly unmeasured?: ReadonlySet<NodeId>;
  /** If true, nodes without shards first get their share by count, and `costs` only correct the result (PL-11). */
  readonly startsByCount?: boolean;
}

export interface PreviousMap {
  readonly owners: readonly Owner[];
  readonly ownerOf: Uint16Array;
  /** The old number of shards during a resize. Defaults to the length of `ownerOf`. */
  readonly shardCount?: number;
  readonly standbys?: readonly Uint16Array[];
}

/** The owners that the shards should end up with. */
export interface Goal {
  readonly owners: readonly Owner[];
  readonly ownerOf: Uint16Array;
}

export interface Plan extends Goal {
  /** Set if moves have been deferred. The next plans must follow it, or they could undo half of a swap (PL-6). */
  readonly goal?: Goal;
  /** The standbys, ordered by rank. This is omitted if no standbys are configured. */
  readonly standbys?: readonly Uint16Array[];
  readonly taskTable?: TaskTable;
}

/** The work of listing one target and computing its quota (slices.ts). */
const TARGET_WORK = 50;
const EMPTY: PreviousMap = { owners: [], ownerOf: new Uint16Array(0) };
const NO_OWNERS: ReadonlySet<number> = new Set();
const NO_NODES: ReadonlyMap<NodeId, NodeTraits> = new Map();

/** Returns the next map, or undefined if there are no candidates. */
export function planShards(request: PlanRequest): Plan | undefined {
  return runToEnd(planInSlices(request));
}

/** Works like {@link planShards}. The request must not change until the plan is complete. */
export function* planInSlices(request: PlanRequest): Sliced<Plan | undefined> {
  const { previous = EMPTY, settings = DEFAULT_SHARD_SETTINGS } = request;
  const { targets, owners: named, isUpdating } = listTargets(request, previous, settings);
  if (!targets.some((target) => target.kind === 'candidate')) return undefined;
  yield TARGET_WORK * targets.length;
  const sections = listSections(request, previous);
  const spreads: Spread[] = [];
  for (const section of sections)
    spreads.push(yield* spreadSection(section, { request, previous, settings, targets, isUpdating }));
  const wanted = concatColumns(spreads.map((spread) => spread.ownerOf));
  const { isPaused = false } = request;
  const { releasing = NO_OWNERS, stopping = NO_OWNERS, held } = request.restricted ?? {};
  const hasLeavers = settings.moveCap > 0 || releasing.size > 0;
  let ownerOf = wanted;
  const mayDeferMoves = isPaused || hasLeavers || balancesLater(request);
  if (request.isFinal !== true && mayDeferMoves) {
    const before = formerTargets(previous.ownerOf, { sections, targets, previous });
    const successors = concatColumns(spreads.map((spread) => spread.successors));
    const limits = {
      cap: settings.moveCap,
      isPaused,
      balancesLater: balancesLater(request),
      releasing,
      stopping,
      held,
      stranded: spreads[0]?.stranded,
    };
    ownerOf = limitMoves(wanted, { before, successors, targets, ...limits });
    yield 6 * ownerOf.length;
  }
  const { taskTable } = request;
  const rest = {
    ...(ownerOf !== wanted && { goal: { owners: named, ownerOf: wanted } }),
    ...(taskTable && { taskTable }),
  };
  const awaited = releasing.size > 0 ? countLoads(wanted, targets.length) : undefined;
  const isEmptied = hasLeavers ? dropEmptied(targets, ownerOf, awaited) : undefined;
  const left = isEmptied === undefined ? targets : targets.filter((_, i) => !isEmptied(i));
  const owners = isEmptied === undefined ? named : named.filter((_, i) => !isEmptied(i));
  if (settings.replicas === 0) return { owners, ownerOf, ...rest };
  const former = formerCopies({ sections, targets: left, previous });
  yield ownerOf.length * (1 + former.standbys.length);
  const rules = { avoided: settings.avoided, shardCount: request.shardCount, slots: ownerOf.length };
  const avoided = yield* AvoidTable.build(selectable(left), { ...rules, as: 'standby' });
  const standbys = yield* placeStandbys({ replicas: settings.replicas, targets: left, ownerOf, ...former, avoided });
  // The caller compares and encodes the columns next.
  yield 10 * ownerOf.length * standbys.length;
  return { owners, ownerOf, standbys, ...rest };
}

/**
 * Returns true if a map that takes over from an owner that is gone or leaving has no other moves, which could delay it
 * (PL-5). Without standbys, costs or avoid rules, the takeover alone restores the balance.
 */
export function balancesLater({ previous, load, settings = DEFAULT_SHARD_SETTINGS }: PlanRequest): boolean {
  return (previous?.standbys ?? load) !== undefined || settings.shardCosts.length + settings.avoided.length > 0;
}

/** Returns the number of shards per owner. */
export function countLoads(ownerOf: Uint16Array, ownerCount: number): Uint32Array {
  const loads = new Uint32Array(ownerCount);
  for (let shard = 0; shard < ownerOf.length; shard++) {
    const owner = ownerOf[shard] as number;
    loads[owner] = (loads[owner] as number) + 1;
  }
  return loads;
}

/**
 * The old or the new set of shards during a resize, or all shards otherwise. Each set is distributed separately, so
 * that the loads are still balanced when the other one is retired.
 */
interface Section {
  readonly count: number;
  /**
   * The section's offset in the columns of the new map and of the previous map. The latter is -1 if the previous map
   * does not contain it.
   */
  readonly base: number;
  readonly baseBefore: number;
}

function listSections({ shardCount, nextShardCount }: PlanRequest, previous: PreviousMap): Section[] {
  const older = previous.shardCount ?? previous.ownerOf.length;
  const baseBefore = (count: number): number => {
    if (previous.ownerOf.length === 0) return -1;
    if (count === older) return 0;
    return count === previous.ownerOf.length - older ? older : -1;
  };
  const sections = [{ count: shardCount, base: 0, baseBefore: baseBefore(shardCount) }];
  if (nextShardCount !== undefined)
    sections.push({ count: nextShardCount, base: shardCount, baseBefore: baseBefore(nextShardCount) });
  assert(
    previous.ownerOf.length === 0 || sections.some((section) => section.baseBefore >= 0),
    'consecutive maps must share a shard numbering scheme',
  );
  return sections;
}

/** Returns the targets, each with its worker ID. */
function listTargets(
  request: PlanRequest,
  previous: PreviousMap,
  settings: ShardSettings,
): { readonly targets: Target[]; readonly owners: Owner[]; readonly isUpdating: boolean } {
  const { frozen = NO_OWNERS, leaving = NO_OWNERS, releasing } = request.restricted ?? {};
  const excluded = new Set(settings.excluded);
  const candidates = excluded.size === 0 ? request.candidates : request.candidates.filter((c) => !excluded.has(c.node));
  const kept = new Map<number, 'frozen' | 'leaving'>();
  for (const owner of frozen) kept.set(owner, 'frozen');
  if (settings.moveCap > 0) {
    for (const owner of leaving) kept.set(owner, 'leaving');
    for (const candidate of request.candidates.filter(({ node }) => excluded.has(node))) {
      const owner = indexOfOwner(previous.owners, candidate);
      if (owner >= 0) kept.set(owner, 'leaving');
    }
  }
  if (releasing !== undefined) {
    const staying = new Set(candidates.map(({ node }) => node));
    for (const owner of releasing)
      if (!kept.has(owner) && !staying.has((previous.owners[owner] as Owner).node)) kept.set(owner, 'leaving');
  }
  const traits = withWeightOverrides(request.traits ?? NO_NODES, settings);
  const update = request.time && rollingUpdate(candidates, traits, request.time);
  const targets = planTargets({ candidates, kept, traits, older: update?.older }, previous.owners);
  const named = assignWorkerIds(targets, { ...request.workerIds, before: previous.owners });
  return { ...named, isUpdating: update !== undefined };
}

/** Overrides the weights from the tags with those from the settings. */
function withWeightOverrides(traits: ReadonlyMap<NodeId, NodeTraits>, { nodeWeights }: ShardSettings): typeof traits {
  if (nodeWeights.size === 0) return traits;
  const all = new Map(traits);
  for (const [node, weight] of nodeWeights) all.set(node, { ...(all.get(node) ?? NO_TRAITS), weight });
  return all;
}

interface SpreadContext {
  readonly request: PlanRequest;
  readonly previous: PreviousMap;
  readonly settings: ShardSettings;
  readonly targets: readonly Target[];
  readonly isUpdating: boolean;
}

function* spreadSection(section: Section, context: SpreadContext): Sliced<Spread> {
  const { request, previous, settings, targets } = context;
  const former = formerCopies({ sections: [{ ...section, base: 0 }], targets, previous });
  yield section.count * (1 + former.standbys.length);
  const goal = goalTargets(request.goal, section, targets) ?? goalTargets(request.unfinished, section, targets);
  const isUpdating = context.isUpdating && section.baseBefore >= 0;
  // A pause or a rolling update forbids the moves that would follow, and a live owner can hand its shards over.
  const promotes = !(isUpdating || request.isPaused === true) || hasDeadOwner(context);
  const common = { targets, ...former, goal, isUpdating, promotes, isInherited: request.isInherited === true };
  // During a resize, costs, pins and tasks apply only to the old set of shards.
  if (section.base > 0)
    return yield* spreadShards({ ...common, rules: { pins: [], avoided: settings.avoided }, stages: [{}] });
  const byCount =
    settings.shardCosts.length > 0 ? { costs: costsOf({ shardCount: section.count, settings }), isExact: true } : {};
  const { load } = request;
  const firstStages = load?.startsByCount === true ? [{ ...byCount, isForNewcomers: true }] : [];
  const stages = load === undefined ? [byCount] : [...firstStages, load];
  return yield* spreadShards({ ...common, rules: settings, taskTable: request.taskTable, stages });
}

function hasDeadOwner({ request, previous }: SpreadContext): boolean {
  const live = new Set(request.candidates.map(({ node }) => node));
  const { frozen = NO_OWNERS, leaving = NO_OWNERS } = request.restricted ?? {};
  return previous.owners.some(({ node }, i) => !(live.has(node) || frozen.has(i) || leaving.has(i)));
}

/** Returns the target of each of the section's shards in the goal, if the goal covers them. */
function goalTargets(
  goal: Goal | undefined,
  { base, count }: Section,
  targets: readonly Target[],
): Uint16Array | undefined {
  if (goal === undefined || goal.ownerOf.length < base + count) return undefined;
  const indexOf = new Map(targets.map(({ pair }, i) => [pair.node, i]));
  const targetOf = goal.owners.map(({ node }) => indexOf.get(node) ?? NO_STANDBY);
  return goal.ownerOf.subarray(base, base + count).map((owner) => targetOf[owner] ?? NO_STANDBY);
}

/** Returns the cost of each of the `shardCount` shards. */
export function costsOf(request: Pick<PlanRequest, 'load' | 'shardCount' | 'settings'>): Uint32Array {
  if (request.load !== undefined) return request.load.costs;
  const configured = new Uint32Array(request.shardCount).fill(1);
  for (const { from, to, cost } of request.settings?.shardCosts ?? []) configured.fill(cost, from, to + 1);
  return configured;
}

interface Succession {
  readonly sections: readonly Section[];
  readonly targets: readonly Target[];
  readonly previous: PreviousMap;
}

/** Returns the previous owner and the previous standbys of each slot, as target indexes. */
function formerCopies(succession: Succession): { readonly before: Uint16Array; readonly standbys: Uint16Array[] } {
  const { ownerOf, standbys = [] } = succession.previous;
  return {
    before: formerTargets(ownerOf, succession),
    standbys: standbys.map((one) => formerTargets(one, succession)),
  };
}

/** Translates a column of the previous map to the new map's slots and targets. Gaps are filled with `NO_STANDBY`. */
function formerTargets(column: Uint16Array, { sections, targets, previous }: Succession): Uint16Array {
  // The value -1 is stored as `NO_STANDBY`.
  const targetOf = Uint16Array.from(targetOfOwners(targets, previous.owners.length));
  const former = new Uint16Array(sections.reduce((sum, { count }) => sum + count, 0)).fill(NO_STANDBY);
  for (const { count, base, baseBefore } of sections) {
    for (let i = 0; i < count && baseBefore >= 0; i++) {
      const owner = column[baseBefore + i] as number;
      if (owner !== NO_STANDBY) former[base + i] = targetOf[owner] as number;
    }
  }
  return former;
}

interface MoveLimit {
  /** The target that owned each slot, or `NO_STANDBY`. */
  readonly before: Uint16Array;
  readonly successors: Uint16Array;
  readonly targets: readonly Target[];
  readonly balancesLater: boolean;
  /** The maximum number of moves, or 0 for no limit. */
  readonly cap: number;
  readonly isPaused: boolean;
  readonly releasing: ReadonlySet<number>;
  readonly stopping: ReadonlySet<number>;
  readonly held: RestrictedOwners['held'];
  readonly stranded: Spread['stranded'];
}

/**
 * Returns the owners in the next map, or `wanted` itself if they are the same. It defers the moves that exceed the cap,
 * those that must wait for a slow release and, during a pause, all voluntary moves. The shards of dead owners always
 * move.
 */
function limitMoves(wanted: Uint16Array, limit: MoveLimit): Uint16Array {
  const { before, successors, targets, releasing, stopping, held, stranded } = limit;
  const ownerOf = before.slice();
  const order = scatteredOrder(before.length);
  let movesLeft = limit.cap > 0 ? limit.cap : before.length;
  const move = (isVoluntary: boolean): boolean => {
    let hasMoved = false;
    for (let position = 0; position < order.length; position++) {
      const slot = order[position] as number;
      if (before[slot] === wanted[slot]) continue;
      const owner = before[slot] === NO_STANDBY ? undefined : targets[before[slot] as number];
      if ((owner?.kind === 'candidate' && stranded?.has(slot) !== true) !== isVoluntary) continue;
      if (owner !== undefined) {
        const exceedsCap = movesLeft <= 0 && !stopping.has(owner.from);
        const isHeld = releasing.has(owner.from) && held?.get(owner.from)?.has(slot) !== false;
        movesLeft -= 1;
        if (exceedsCap || isHeld) continue;
      }
      ownerOf[slot] = (successors[slot] === NO_STANDBY ? wanted[slot] : successors[slot]) as number;
      hasMoved = true;
    }
    return hasMoved;
  };
  const isTakeover = move(false);
  if (!limit.isPaused && !(isTakeover && limit.balancesLater)) move(true);
  return isSameColumn(ownerOf, wanted) ? wanted : ownerOf;
}

export function isSameColumn(column: Uint16Array, other: Uint16Array): boolean {
  if (column.length !== other.length) return false;
  for (let i = 0; i < column.length; i++) if (column[i] !== other[i]) return false;
  return true;
}

/**
 * Removes the targets without shards that are leaving, or that are new and have `awaited` shards. The latter would
 * report that they are ready if the map listed them (O-31). Renumbers the targets in `ownerOf` in place. Returns
 * undefined if there are no such targets.
 */
function dropEmptied(
  targets: readonly Target[],
  ownerOf: Uint16Array,
  awaited: Uint32Array | undefined,
): ((target: number) => boolean) | undefined {
  const loads = countLoads(ownerOf, targets.length);
  const isEmptied = (target: number): boolean => {
    const { kind, from } = targets[target] as Target;
    return loads[target] === 0 && (kind === 'leaving' || (from < 0 && (awaited?.[target] ?? 0) > 0));
  };
  let next = 0;
  const numbers = targets.map((_, i) => (isEmptied(i) ? NO_STANDBY : next++));
  if (next === targets.length) return undefined;
  for (let slot = 0; slot < ownerOf.length; slot++) ownerOf[slot] = numbers[ownerOf[slot] as number] as number;
  return isEmptied;
}

function concatColumns(columns: readonly Uint16Array[]): Uint16Array {
  const all = new Uint16Array(columns.reduce((sum, column) => sum + column.length, 0));
  let at = 0;
  for (const column of columns) {
    all.set(column, at);
    at += column.length;
  }
  return all;
}
