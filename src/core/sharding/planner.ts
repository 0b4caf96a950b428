/**
 * The planner, which computes the next map from the current map and the live processes. It is pure and deterministic.
 * It moves only as many shards as balancing requires, and leaves each candidate's load within one shard of its share.
 *
 * - targets.ts lists the owners in the next map.
 * - quotas.ts computes how many shards each one gets.
 * - worker-ids.ts assigns their worker IDs.
 * - even-spread.ts distributes shards that have equal costs and no rules.
 * - weighted-spread.ts distributes all other shards.
 * - standbys.ts places the standbys.
 *
 * docs/internals/ownership.md section 10 lists the rules that a plan follows.
 */
import { assert } from '../../base/assert.ts';
import type { NodeId } from '../../model/ids.ts';
import type { SelectableNode } from '../../model/node-selector.ts';
import { NO_STANDBY, type Owner } from '../../model/shard-map.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardSettings } from '../../model/shard-settings.ts';
import { AvoidTable } from './avoid-table.ts';
import { type Arrivals, rollingUpdate, sharesInUpdate } from './deployments.ts';
import { spreadEvenly } from './even-spread.ts';
import { indexOfOwner } from './map-state.ts';
import { computeQuotas, computeShares } from './quotas.ts';
import type { OwnerPair } from './rules.ts';
import { runToEnd, type Sliced } from './slices.ts';
import { NO_TRAITS, type NodeTraits, type Target, targetOfOwners, planTargets } from './targets.ts';
import { placeStandbys } from './standbys.ts';
import { spreadByWeight } from './weighted-spread.ts';
import { assignWorkerIds } from './worker-ids.ts';

export interface PlanRequest {
  readonly shardCount: number;
  /** The new number of shards, which is set during a resize. */
  readonly nextShardCount?: number;
  /** The active map, or undefined if there is none yet. */
  readonly previous: PreviousMap | undefined;
  /** The number of shards per previous owner, if the caller has already counted them. It is ignored during a resize. */
  readonly loads?: Uint32Array;
  /**
   * The indexes of the previous owners whose shards must not change (O-18). None of them shares a node ID with a
   * candidate.
   */
  readonly pinned: ReadonlySet<number>;
  /** The indexes of the previous owners that must give up all their shards but are still serving them. */
  readonly leaving?: ReadonlySet<number>;
  /**
   * The indexes of the previous owners that are in the middle of a slow release. The plan is made as usual, and then
   * their moves are left out (O-31).
   */
  readonly releasing?: ReadonlySet<number>;
  /** For those of them that have reported the slots that they still hold, only these are left out (O-33). */
  readonly held?: ReadonlyMap<number, ReadonlySet<number>>;
  /** If true, only shards whose owners are gone or leaving are moved. */
  readonly isPaused?: boolean;
  /**
   * The processes that can take shards, sorted by node ID, with at most one per node. A restarted node inherits the
   * shards of its previous process.
   */
  readonly candidates: readonly OwnerPair[];
  /** The weights and zones from the nodes' tags. */
  readonly traits?: ReadonlyMap<NodeId, NodeTraits>;
  /** The current time in Unix milliseconds. Without it, rolling updates are not detected. */
  readonly atMs?: number | undefined;
  readonly arrivals?: Arrivals | undefined;
  readonly settings?: ShardSettings;
  /** The cost of each of the `shardCount` shards. It replaces the costs in the settings (PL-10). */
  readonly costs?: Uint32Array;
  /** If this is set together with `costs`, these shards go to these nodes, and no others move for balance (PL-11). */
  readonly onlyMoves?: ReadonlyMap<number, NodeId>;
  /** The owners in the pending map. A candidate that was assigned a worker ID in that map keeps the same ID. */
  readonly promised: readonly Owner[];
  readonly lastWorkerId: number;
  /** Returns true if a worker ID may not be assigned yet. */
  readonly isQuarantined?: (workerId: number) => boolean;
}

export interface PreviousMap {
  readonly owners: readonly Owner[];
  readonly ownerOf: Uint16Array;
  /** The old number of shards during a resize. Defaults to the length of `ownerOf`. */
  readonly shardCount?: number;
  readonly standbys?: readonly Uint16Array[];
}

export interface Plan {
  readonly owners: readonly Owner[];
  readonly ownerOf: Uint16Array;
  /** The standbys, ordered by rank. This is omitted if no standbys are configured. */
  readonly standbys?: readonly Uint16Array[];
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
  const spreads: Uint16Array[] = [];
  for (const section of sections)
    spreads.push(yield* spreadSection(section, { request, previous, settings, targets, isUpdating }));
  const ownerOf = spreads.length === 1 ? (spreads[0] as Uint16Array) : concatColumns(spreads);
  const { isPaused = false, releasing = NO_OWNERS, held } = request;
  const hasLeavers = settings.moveCap > 0 || releasing.size > 0;
  if (isPaused || hasLeavers) {
    const before = formerTargets(previous.ownerOf, { sections, targets, previous });
    limitMoves(ownerOf, { before, targets, cap: settings.moveCap, isPaused, releasing, held });
    yield 3 * ownerOf.length;
  }
  const isEmptied = hasLeavers ? dropEmptied(targets, ownerOf) : undefined;
  const left = isEmptied === undefined ? targets : targets.filter((_, i) => !isEmptied(i));
  const owners = isEmptied === undefined ? named : named.filter((_, i) => !isEmptied(i));
  if (settings.replicas === 0) return { owners, ownerOf };
  const former = formerCopies({ sections, targets: left, previous });
  yield ownerOf.length * (1 + former.standbys.length);
  const rules = { avoided: settings.avoided, shardCount: request.shardCount, slots: ownerOf.length };
  const avoided = yield* AvoidTable.build(selectable(left), { ...rules, as: 'standby' });
  const standbys = yield* placeStandbys({ replicas: settings.replicas, targets: left, ownerOf, ...former, avoided });
  // The caller compares and encodes the columns next.
  yield 10 * ownerOf.length * standbys.length;
  return { owners, ownerOf, standbys };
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
  const { promised, lastWorkerId: last, isQuarantined } = request;
  const excluded = new Set(settings.excluded);
  const candidates = excluded.size === 0 ? request.candidates : request.candidates.filter((c) => !excluded.has(c.node));
  const kept = new Map<number, 'pinned' | 'leaving'>();
  for (const owner of request.pinned) kept.set(owner, 'pinned');
  if (settings.moveCap > 0) {
    for (const owner of request.leaving ?? NO_OWNERS) kept.set(owner, 'leaving');
    for (const candidate of request.candidates.filter(({ node }) => excluded.has(node))) {
      const owner = indexOfOwner(previous.owners, candidate);
      if (owner >= 0) kept.set(owner, 'leaving');
    }
  }
  if (request.releasing !== undefined) {
    const staying = new Set(candidates.map(({ node }) => node));
    for (const owner of request.releasing)
      if (!kept.has(owner) && !staying.has((previous.owners[owner] as Owner).node)) kept.set(owner, 'leaving');
  }
  const traits = withWeightOverrides(request.traits ?? NO_NODES, settings);
  const { atMs, arrivals } = request;
  const update = atMs === undefined ? undefined : rollingUpdate(candidates, traits, { atMs, arrivals });
  const targets = planTargets({ candidates, kept, traits, older: update?.older }, previous.owners);
  const named = assignWorkerIds(targets, { before: previous.owners, promised, last, isQuarantined });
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

function* spreadSection(section: Section, context: SpreadContext): Sliced<Uint16Array> {
  const { settings, request } = context;
  // During a resize, costs and rules apply only to the old set of shards.
  const hasRules = settings.shardCosts.length + settings.pins.length + settings.avoided.length > 0;
  const usesRules =
    (hasRules || request.costs !== undefined) && section.base === 0 && section.count === request.shardCount;
  if (usesRules) return yield* spreadWithRules(section, context);
  const ownerOf = spreadPlain(section, context);
  yield section.count * (2 + (context.previous.standbys?.length ?? 0));
  return ownerOf;
}

function spreadPlain(section: Section, { request, previous, targets, isUpdating }: SpreadContext): Uint16Array {
  const { count, baseBefore } = section;
  const isWhole = baseBefore === 0 && previous.ownerOf.length === count;
  const ownerOf = isWhole ? previous.ownerOf : previous.ownerOf.subarray(baseBefore, baseBefore + count);
  const standbys = (previous.standbys ?? []).map((column) => column.subarray(baseBefore, baseBefore + count));
  const ownerCount = baseBefore < 0 ? 0 : previous.owners.length;
  const loads =
    isWhole && request.loads !== undefined
      ? request.loads
      : countLoads(baseBefore < 0 ? new Uint16Array(0) : ownerOf, ownerCount);
  const held = targets.map(({ from }) => (from < 0 ? 0 : (loads[from] ?? 0)));
  const floors = targets.map(({ kind }, i) => (kind === 'pinned' ? (held[i] as number) : 0));
  const fair = computeShares({ weights: targets.map((target) => target.weight), floors, total: count });
  const before = baseBefore < 0 ? undefined : { ownerOf, loads, standbys };
  const wanted = before === undefined || standbys.length === 0 ? undefined : countStandbyClaims(targets, before);
  const shares = isUpdating && before !== undefined ? sharesInUpdate(targets, { fair, held }) : fair;
  const quotas = computeQuotas({ shares, total: count, held, ...(wanted && { wanted }) });
  return spreadEvenly({ targets, quotas, shardCount: count, before });
}

/**
 * Returns, for each target, the number of shards that have lost their owner and have that target as their first
 * standby.
 */
function countStandbyClaims(
  targets: readonly Target[],
  { ownerOf, loads, standbys }: { ownerOf: Uint16Array; loads: Uint32Array; standbys: readonly Uint16Array[] },
): Uint32Array {
  const targetOf = targetOfOwners(targets, loads.length);
  const pull = new Uint32Array(targets.length);
  const first = standbys[0] as Uint16Array;
  for (let shard = 0; shard < ownerOf.length; shard++) {
    if ((targetOf[ownerOf[shard] as number] as number) >= 0) continue;
    const target = targetOf[first[shard] as number] ?? -1;
    if (target >= 0) pull[target] = (pull[target] as number) + 1;
  }
  return pull;
}

function* spreadWithRules(
  section: Section,
  { request, previous, settings, targets, isUpdating }: SpreadContext,
): Sliced<Uint16Array> {
  const { count } = section;
  const costs = costsOf(request);
  const open = new Map(targets.flatMap(({ pair, kind }, i) => (kind === 'candidate' ? [[pair.node, i]] : [])));
  const pinnedTo = new Int32Array(count).fill(-1);
  for (const [shard, node] of request.onlyMoves ?? []) pinnedTo[shard] = open.get(node) ?? -1;
  for (const { from, to, node } of settings.pins) pinnedTo.fill(open.get(node) ?? -1, from, to + 1);
  const former = formerCopies({ sections: [section], targets, previous });
  yield count * (1 + former.standbys.length);
  const rules = { avoided: settings.avoided, shardCount: count, slots: count };
  const avoided = yield* AvoidTable.build(selectable(targets), { ...rules, as: 'owner' });
  // The shares for a rolling update are those under which no target loses a shard.
  const keepsShards = isUpdating || request.onlyMoves !== undefined;
  return yield* spreadByWeight({ targets, ...former, costs, pinnedTo, avoided, isUpdating: keepsShards });
}

/** Returns the cost of each of the `shardCount` shards. */
export function costsOf({ costs, shardCount, settings = DEFAULT_SHARD_SETTINGS }: PlanRequest): Uint32Array {
  if (costs !== undefined) return costs;
  const configured = new Uint32Array(shardCount).fill(1);
  for (const { from, to, cost } of settings.shardCosts) configured.fill(cost, from, to + 1);
  return configured;
}

function selectable(targets: readonly Target[]): SelectableNode[] {
  return targets.map(({ pair, tags }) => ({ node: pair.node, tags }));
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
  readonly targets: readonly Target[];
  /** The maximum number of moves, or 0 for no limit. */
  readonly cap: number;
  readonly isPaused: boolean;
  readonly releasing: ReadonlySet<number>;
  readonly held: PlanRequest['held'];
}

/**
 * Reverts the moves that exceed the cap, those that must wait for a slow release and, during a pause, all voluntary
 * moves. They are deferred to a later map. The shards of dead owners always move.
 */
function limitMoves(ownerOf: Uint16Array, { before, targets, cap, isPaused, releasing, held }: MoveLimit): void {
  let moves = 0;
  for (let slot = 0; slot < ownerOf.length; slot++) {
    const target = before[slot] as number;
    if (target === NO_STANDBY || target === ownerOf[slot]) continue;
    const { kind, from } = targets[target] as Target;
    const mayWait = isPaused && kind !== 'leaving';
    if (!mayWait) moves += 1;
    const isHeld = releasing.has(from) && held?.get(from)?.has(slot) !== false;
    if (mayWait || (cap > 0 && moves > cap) || isHeld) ownerOf[slot] = target;
  }
}

/**
 * Removes leaving owners that have no shards, and renumbers the targets in `ownerOf` in place. Returns undefined if
 * there are no such owners.
 */
function dropEmptied(targets: readonly Target[], ownerOf: Uint16Array): ((target: number) => boolean) | undefined {
  const loads = countLoads(ownerOf, targets.length);
  const isEmptied = (target: number): boolean => targets[target]?.kind === 'leaving' && loads[target] === 0;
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
