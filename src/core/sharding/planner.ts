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
 * docs/ownership.md section 10 lists the rules that a plan follows.
 */
import { assert } from '../../base/assert.ts';
import type { NodeId } from '../../model/ids.ts';
import { ruleAppliesTo } from '../../model/node-selector.ts';
import { NO_STANDBY, type Owner } from '../../model/shard-map.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardRule, type ShardSettings } from '../../model/shard-settings.ts';
import { type Arrivals, rollingUpdate, sharesInUpdate } from './deployments.ts';
import { spreadEvenly } from './even-spread.ts';
import { computeQuotas, computeShares } from './quotas.ts';
import type { OwnerPair } from './rules.ts';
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

const EMPTY: PreviousMap = { owners: [], ownerOf: new Uint16Array(0) };
const NO_OWNERS: ReadonlySet<number> = new Set();
const NO_NODES: ReadonlyMap<NodeId, NodeTraits> = new Map();

/** Returns the next map, or undefined if there are no candidates. */
export function planShards(request: PlanRequest): Plan | undefined {
  const { previous = EMPTY, settings = DEFAULT_SHARD_SETTINGS } = request;
  const { targets, owners: named, isUpdating } = listTargets(request, previous, settings);
  if (!targets.some((target) => target.kind === 'candidate')) return undefined;
  const sections = listSections(request, previous);
  const spreads = sections.map((section) =>
    spreadSection(section, { request, previous, settings, targets, isUpdating }),
  );
  const ownerOf = spreads.length === 1 ? (spreads[0] as Uint16Array) : concatColumns(spreads);
  const { isPaused = false } = request;
  if (isPaused || settings.moveCap > 0)
    limitMoves(ownerOf, { sections, targets, previous, cap: settings.moveCap, isPaused });
  const isEmptied = settings.moveCap > 0 ? dropEmptied(targets, ownerOf) : undefined;
  const left = isEmptied === undefined ? targets : targets.filter((_, i) => !isEmptied(i));
  const owners = isEmptied === undefined ? named : named.filter((_, i) => !isEmptied(i));
  if (settings.replicas === 0) return { owners, ownerOf };
  const standbys = placeStandbys({
    replicas: settings.replicas,
    targets: left,
    ownerOf,
    ...formerCopies({ sections, targets: left, previous }),
    isForbidden: createAvoidCheck(left, settings.avoided, { shardCount: request.shardCount, as: 'standby' }),
  });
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
    for (const { node, boot } of excluded.size === 0 ? [] : request.candidates) {
      const owner = previous.owners.findIndex((other) => other.node === node && other.boot === boot);
      if (excluded.has(node) && owner >= 0) kept.set(owner, 'leaving');
    }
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

function spreadSection(section: Section, context: SpreadContext): Uint16Array {
  const { settings, request } = context;
  // During a resize, costs and rules apply only to the old set of shards.
  const hasRules = settings.shardCosts.length + settings.pins.length + settings.avoided.length > 0;
  const usesRules = hasRules && section.base === 0 && section.count === request.shardCount;
  return usesRules ? spreadWithRules(section, context) : spreadPlain(section, context);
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

function spreadWithRules(section: Section, { previous, settings, targets, isUpdating }: SpreadContext): Uint16Array {
  const { count, base } = section;
  const costs = new Uint32Array(count).fill(1);
  for (const { from, to, cost } of settings.shardCosts) costs.fill(cost, from, Math.min(to + 1, count));
  const isForbidden = createAvoidCheck(targets, settings.avoided, { shardCount: count, as: 'owner' });
  const pinnedTo = new Int32Array(count).fill(-1);
  for (const { from, to, node } of settings.pins) {
    const target = targets.findIndex(({ pair, kind }) => pair.node === node && kind === 'candidate');
    pinnedTo.fill(target, from, Math.min(to + 1, count));
  }
  const { before, standbysOf } = formerCopies({ sections: [{ ...section, base: 0 }], targets, previous });
  return spreadByWeight({
    targets,
    before: Int32Array.from({ length: count }, (_, shard) => before(base + shard)),
    costs,
    pinnedTo,
    isForbidden,
    standbysOf,
    isUpdating,
  });
}

/** Returns a function that reports whether a target must not hold a copy of a shard. */
function createAvoidCheck(
  targets: readonly Target[],
  avoided: readonly ShardRule[],
  { shardCount, as }: { readonly shardCount: number; readonly as: 'owner' | 'standby' },
): (slot: number, target: number) => boolean {
  if (avoided.length === 0) return () => false;
  const byTarget = targets.map(({ pair, tags }) =>
    avoided.filter((rule) => ruleAppliesTo(rule.node, { ...pair, tags }, as)),
  );
  return (slot, target) =>
    slot < shardCount && (byTarget[target] ?? []).some((rule) => rule.from <= slot && slot <= rule.to);
}

/** Returns functions that look up a shard's previous owner and previous standbys as target indexes. */
function formerCopies({ sections, targets, previous }: Omit<MoveLimit, 'cap' | 'isPaused'>): {
  readonly before: (slot: number) => number;
  readonly standbysOf: (slot: number) => readonly number[];
} {
  const targetOf = targetOfOwners(targets, previous.owners.length);
  const slotBefore = (slot: number): number => {
    const section = sections.find(({ base, count }) => slot >= base && slot < base + count);
    return section === undefined || section.baseBefore < 0 ? -1 : section.baseBefore + slot - section.base;
  };
  return {
    before: (slot) => targetOf[previous.ownerOf[slotBefore(slot)] ?? NO_STANDBY] ?? -1,
    standbysOf: (slot) => {
      const at = slotBefore(slot);
      const standbyTargets = (previous.standbys ?? []).map((column) => targetOf[column[at] ?? NO_STANDBY] ?? -1);
      return standbyTargets.filter((target) => target >= 0);
    },
  };
}

interface MoveLimit {
  readonly sections: readonly Section[];
  readonly targets: readonly Target[];
  readonly previous: PreviousMap;
  /** The maximum number of moves, or 0 for no limit. */
  readonly cap: number;
  readonly isPaused: boolean;
}

/**
 * Reverts the moves that exceed the cap and, during a pause, all voluntary moves. They are deferred to a later map. The
 * shards of dead owners always move.
 */
function limitMoves(ownerOf: Uint16Array, limit: MoveLimit): void {
  const { before } = formerCopies(limit);
  let moves = 0;
  for (let slot = 0; slot < ownerOf.length; slot++) {
    const target = before(slot);
    if (target < 0 || target === ownerOf[slot]) continue;
    const mayWait = limit.isPaused && limit.targets[target]?.kind !== 'leaving';
    if (!mayWait) moves += 1;
    if (mayWait || (limit.cap > 0 && moves > limit.cap)) ownerOf[slot] = target;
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
