/**
 * Pure functions that explain a plan: how many shards each node gets, why each shard moves, and the minimum possible
 * number of moves (docs/ownership.md section 10).
 */
import type { LogIndex, NodeId } from '../../model/ids.ts';
import { ruleAppliesTo } from '../../model/node-selector.ts';
import { NO_STANDBY, sharedShards, type ShardMap, slotCount } from '../../model/shard-map.ts';
import {
  type MoveReason,
  PLAN_EXAMPLES_MAX,
  type PlannedMoves,
  type PlannedNode,
  type ShardPlanReport,
} from '../../model/shard-plan.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardRange, type ShardSettings } from '../../model/shard-settings.ts';
import { rollingUpdate } from './deployments.ts';
import { countLoads, type Plan, type PlanRequest, planShards } from './planner.ts';
import { NO_TRAITS, type NodeTraits } from './targets.ts';
import { computeShares } from './quotas.ts';
import { formatExactDuration } from '../../model/text/durations.ts';

/** The maximum number of steps to report for a plan that is limited by the move cap. Each step is one map. */
const STEPS_MAX = 100_000;

export interface ReportRequest {
  readonly request: PlanRequest;
  readonly active: ShardMap | undefined;
}

/** Builds the report for a plan. Returns undefined if there are no candidates. */
export function explainPlan({ request, active }: ReportRequest): ShardPlanReport | undefined {
  const settings = request.settings ?? DEFAULT_SHARD_SETTINGS;
  const plan = planShards({ ...request, isPaused: false, settings: { ...settings, moveCap: 0 } });
  if (plan === undefined) return undefined;
  const moves = listMoves(plan, { request, active });
  const moved = moves.reduce((sum, { count }) => sum + count, 0);
  const served = moves.filter(({ reason }) => reason !== 'death' && reason !== 'new');
  const capped = served.reduce((sum, { count }) => sum + count, 0);
  const least = fewestMoves(plan, { request, active });
  return {
    mapVersion: active?.version ?? (0 as LogIndex),
    shardCount: request.shardCount,
    nextShardCount: request.nextShardCount ?? 0,
    settings,
    nodes: listNodes(plan, moves, { request, active }),
    moves,
    moved,
    // During a rolling update, fewer shards move than balancing requires.
    fewest: Math.min(least, moved),
    isFewestExact: settings.shardCosts.length === 0,
    ...standbyMoves(plan, { request, active }),
    steps:
      settings.moveCap === 0
        ? Number(moved > 0)
        : Math.min(STEPS_MAX, Math.ceil(Math.max(capped, Number(moved > 0)) / settings.moveCap)),
    notes: buildPlanNotes(request, settings),
  };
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

function listMoves(plan: Plan, { request, active }: ReportRequest): PlannedMoves[] {
  const previousSlotOf = previousSlots(active, request);
  const present = new Set(request.candidates.map(({ node }) => node));
  const groups = new Map<string, { -readonly [K in keyof PlannedMoves]: PlannedMoves[K] } & { examples: number[] }>();
  for (let slot = 0; slot < previousSlotOf.length; slot++) {
    const at = previousSlotOf[slot] as number;
    const owner = at < 0 ? NO_STANDBY : (active?.ownerOf[at] ?? NO_STANDBY);
    const from = active?.owners[owner]?.node ?? '';
    const to = plan.owners[plan.ownerOf[slot] as number]?.node as NodeId;
    if (from === to) continue;
    const reason = classifyMove(slot, { owner, from, to, request, present });
    const key = `${from} ${to} ${reason}`;
    const group = groups.get(key) ?? { from, to, reason, count: 0, toStandby: 0, examples: [] };
    groups.set(key, group);
    group.count += 1;
    if (active?.standbys?.some((column) => active.owners[column[at] ?? NO_STANDBY]?.node === to)) group.toStandby += 1;
    if (group.examples.length < PLAN_EXAMPLES_MAX) group.examples.push(slot);
  }
  return [...groups.values()].sort((a, b) => b.count - a.count || (`${a.from} ${a.to}` < `${b.from} ${b.to}` ? -1 : 1));
}

interface Move {
  readonly owner: number;
  readonly from: NodeId | '';
  readonly to: NodeId;
  readonly request: PlanRequest;
  /** The nodes that can take shards. */
  readonly present: ReadonlySet<NodeId>;
}

function classifyMove(slot: number, { owner, from, to, request, present }: Move): MoveReason {
  const { settings = DEFAULT_SHARD_SETTINGS, leaving } = request;
  if (from === '') return 'new';
  if (leaving?.has(owner) === true) return 'drain';
  if (!present.has(from)) return 'death';
  if (settings.excluded.includes(from)) return 'excluded';
  const isHere = ({ from: first, to: last }: ShardRange): boolean =>
    slot < request.shardCount && first <= slot && slot <= last;
  if (settings.pins.some((pin) => pin.node === to && isHere(pin))) return 'pin';
  const former = { node: from, tags: request.traits?.get(from)?.tags };
  if (settings.avoided.some((rule) => ruleAppliesTo(rule.node, former, 'owner') && isHere(rule))) return 'avoid';
  return 'balance';
}

function listNodes(plan: Plan, moves: readonly PlannedMoves[], { request, active }: ReportRequest): PlannedNode[] {
  const before = countShardsByNode(active);
  const after = countShardsByNode(plan);
  const nodes = [...new Set([...before.keys(), ...after.keys()])].sort();
  const settings = request.settings ?? DEFAULT_SHARD_SETTINGS;
  const sum = (mine: readonly PlannedMoves[]): number => mine.reduce((total, { count }) => total + count, 0);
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
      movesIn: sum(moves.filter((move) => move.to === node)),
      movesOut: sum(moves.filter((move) => move.from === node)),
    };
  });
}

function countShardsByNode(map: Plan | undefined): Map<NodeId, { owned: number; standby: number }> {
  const counts = new Map<NodeId, { owned: number; standby: number }>();
  if (map === undefined) return counts;
  const owned = countLoads(map.ownerOf, map.owners.length);
  for (const [i, { node }] of map.owners.entries()) counts.set(node, { owned: owned[i] as number, standby: 0 });
  for (const column of map.standbys ?? []) {
    for (const place of column) {
      const count = counts.get(map.owners[place]?.node ?? ('' as NodeId));
      if (count !== undefined) count.standby += 1;
    }
  }
  return counts;
}

function standbyMoves(
  plan: Plan,
  { request, active }: ReportRequest,
): Pick<ShardPlanReport, 'standbysMoved' | 'standbysMovedForZones'> {
  let standbysMoved = 0;
  let standbysMovedForZones = 0;
  const previousSlotOf = previousSlots(active, request);
  const zoneOf = (node: NodeId | undefined): string =>
    node === undefined ? '' : (request.traits?.get(node)?.zone ?? '');
  for (let slot = 0; slot < previousSlotOf.length; slot++) {
    const at = previousSlotOf[slot] as number;
    const old = new Set((active?.standbys ?? []).map((column) => active?.owners[column[at] ?? NO_STANDBY]?.node));
    const owner = plan.owners[plan.ownerOf[slot] as number]?.node;
    const fresh = (plan.standbys ?? []).filter((column) => {
      const node = plan.owners[column[slot] as number]?.node;
      return node !== undefined && !old.has(node);
    }).length;
    standbysMoved += fresh;
    const hadClash = [...old].some((node) => node !== undefined && node !== owner && zoneOf(node) === zoneOf(owner));
    if (hadClash) standbysMovedForZones += fresh;
  }
  return { standbysMoved, standbysMovedForZones };
}

/**
 * Returns the minimum number of moves in any plan that leaves each node within one shard of its share. This counts the
 * shards that cannot stay, plus each node's excess over its quota. If shards have different costs, the result is a
 * lower bound.
 */
function fewestMoves(plan: Plan, { request, active }: ReportRequest): number {
  const settings = request.settings ?? DEFAULT_SHARD_SETTINGS;
  const numberings = [{ base: 0, count: request.shardCount }];
  if (request.nextShardCount !== undefined)
    numberings.push({ base: request.shardCount, count: request.nextShardCount });
  const previousSlotOf = previousSlots(active, request);
  const targets = new Map(plan.owners.map(({ node }, i) => [node, i]));
  let fewest = 0;
  for (const { base, count } of numberings) {
    const stays = plan.owners.map((): number[] => []);
    const floors = plan.owners.map(() => 0);
    const rules = expandRules(count, { targets, request, settings: base === 0 ? settings : DEFAULT_SHARD_SETTINGS });
    let total = 0;
    for (let shard = 0; shard < count; shard++) {
      const at = previousSlotOf[base + shard] as number;
      const cost = rules.costs[shard] as number;
      total += cost;
      const node = at < 0 ? undefined : active?.owners[active.ownerOf[at] as number]?.node;
      const target = node === undefined ? -1 : (targets.get(node) ?? -1);
      const pin = rules.pinnedTo[shard] as number;
      if (pin >= 0) floors[pin] = (floors[pin] as number) + cost;
      if (pin >= 0 ? target !== pin : target < 0 || rules.isBarred(shard, target)) fewest += 1;
      else if (pin < 0) (stays[target] as number[]).push(cost);
    }
    fewest += aboveShare({ plan, request, settings, stays, floors, total });
  }
  return fewest;
}

/** Expands the shard-specific rules into per-shard values. */
function expandRules(
  count: number,
  given: {
    readonly targets: ReadonlyMap<NodeId, number>;
    readonly request: PlanRequest;
    readonly settings: ShardSettings;
  },
): { costs: Uint32Array; pinnedTo: Int32Array; isBarred: (shard: number, target: number) => boolean } {
  const { targets, request, settings } = given;
  const present = new Set(request.candidates.map(({ node }) => node));
  const costs = new Uint32Array(count).fill(1);
  for (const { from, to, cost } of settings.shardCosts) costs.fill(cost, from, to + 1);
  const pinnedTo = new Int32Array(count).fill(-1);
  for (const { from, to, node } of settings.pins)
    if (present.has(node)) pinnedTo.fill(targets.get(node) ?? -1, from, to + 1);
  const barred = new Map<number, ShardRange[]>();
  for (const [node, target] of targets) {
    const selectorInput = { node, tags: request.traits?.get(node)?.tags };
    barred.set(
      target,
      settings.avoided.filter((rule) => ruleAppliesTo(rule.node, selectorInput, 'owner')),
    );
  }
  const isBarred = (shard: number, target: number): boolean =>
    (barred.get(target) ?? []).some(({ from, to }) => from <= shard && shard <= to);
  return { costs, pinnedTo, isBarred };
}

function aboveShare(given: {
  readonly plan: Plan;
  readonly request: PlanRequest;
  readonly settings: ShardSettings;
  readonly stays: readonly (readonly number[])[];
  readonly floors: readonly number[];
  readonly total: number;
}): number {
  const { plan, request, settings, stays, floors, total } = given;
  const isWeighed = settings.shardCosts.length > 0;
  const keeps = plan.owners.map((owner) => !request.candidates.some(({ node }) => node === owner.node));
  const bounds = floors.map((floor, i) => (keeps[i] === true ? sum(stays[i] ?? []) + floor : floor));
  const weights = plan.owners.map(({ node }, i) =>
    keeps[i] === true ? 0 : (settings.nodeWeights.get(node) ?? request.traits?.get(node)?.weight ?? 1),
  );
  const shares = computeShares({ weights, floors: bounds, total });
  let odd = total - shares.reduce((all, share) => all + Math.floor(share + 1e-9), 0);
  let above = 0;
  for (const [i, costs] of stays.entries()) {
    if (keeps[i] === true) continue;
    const share = shares[i] as number;
    let excess =
      sum(costs) + (floors[i] as number) - (isWeighed ? share + Math.max(1, ...costs) : Math.floor(share + 1e-9));
    const isOdd = !isWeighed && odd > 0 && excess >= 1 && share - Math.floor(share + 1e-9) > 1e-9;
    if (isOdd) odd -= 1;
    excess -= Number(isOdd);
    for (const cost of costs.toSorted((a, b) => b - a)) {
      if (excess <= 1e-9) break;
      excess -= cost;
      above += 1;
    }
  }
  return above;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((all, one) => all + one, 0);
}

function buildPlanNotes(
  { candidates, traits, atMs, arrivals, isPaused }: PlanRequest,
  settings: ShardSettings,
): string[] {
  const notes: string[] = [];
  if (isPaused === true)
    notes.push('moves are paused: non-urgent moves resume when all pauses have ended; run funkctl pause to list them');
  const update = traits && atMs !== undefined ? rollingUpdate(candidates, traits, { atMs, arrivals }) : undefined;
  if (atMs !== undefined && update !== undefined) {
    const seconds = Math.ceil((update.idleAtMs - atMs) / 1_000);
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
  for (const node of new Set(settings.pins.map((pin) => pin.node))) {
    if (!recipients.includes(node))
      notes.push(
        `shards are pinned to ${node}, which currently accepts no shards: they are placed as if they were not pinned`,
      );
  }
  return notes;
}
