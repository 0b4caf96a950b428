/**
 * Turns what the leader knows into requests for the pure planner (`placement/planner.ts`), and remembers what one plan
 * must pass on to the next. The coordinator decides when to plan.
 */
import type { Boot, NodeId } from '../../../model/ids.ts';
import { endsResize, layoutOf, type Owner } from '../../../model/shards/shard-map.ts';
import { NO_TAKERS, type ShardPlanReport, type ShardWhatIf } from '../../../model/shards/shard-plan.ts';
import type { ShardSettings } from '../../../model/shards/shard-settings.ts';
import { rebindsTasks, type TaskTable } from '../../../model/workloads/task-table.ts';
import type { ShardingConfig } from '../config.ts';
import type { Candidates, Grants, OwnerStatus } from '../leases/grants.ts';
import type { MapState } from '../map-state.ts';
import { type Arrivals, arrivalsAmong, rollingUpdate } from '../placement/deployments.ts';
import { LoadBalancer } from '../placement/load-balancer.ts';
import { conditionsOf, describeConditions } from '../placement/plan-conditions.ts';
import { explainPlan } from '../placement/plan-report.ts';
import { type Goal, isSameColumn, type Plan, type PlanRequest, planInSlices } from '../placement/planner.ts';
import type { Sliced } from '../placement/slices.ts';
import type { NodeTraits } from '../placement/targets.ts';
import { declaredSets, nextTaskTable, withoutShares } from '../placement/task-binding.ts';
import { type Numbering, numberingAfter, restartsAllShards } from '../resizing.ts';
import type { OwnerPair } from '../rules.ts';
import { changedSettings, type SettingsProblem } from '../settings-change.ts';
import type { OwnerReports } from './owner-reports.ts';

export type PlannedMap = Numbering & Plan;

export interface NextMap {
  readonly map: PlannedMap;
  /** Whether the map leaves out moves that must wait for a slow release. */
  readonly isPartial: boolean;
}

export interface PlanOrder {
  readonly candidates: Candidates;
  readonly now: number;
  /** Whether the pending map must be replaced, because an acknowledgement is overdue. */
  readonly mustReplace: boolean;
  /** Whether the last proposal was partial, so that the moves that it left out are next. */
  readonly isRestDue: boolean;
}

interface RequestOptions {
  readonly settings: ShardSettings;
  readonly now: number;
  readonly releasing?: ReadonlySet<number> | undefined;
  /** Whether a pause keeps the map as it is, apart from what tasks need. */
  readonly isKept?: boolean;
}

interface MapPlannerDependencies {
  readonly config: ShardingConfig;
  readonly maps: MapState;
  readonly grants: Pick<Grants, 'heardSince'>;
  readonly reports: OwnerReports;
  /** Returns the time in Unix milliseconds. */
  readonly wallMs: ((now: number) => number) | undefined;
}

export class MapPlanner {
  /** The weights and zones from the nodes' tags. */
  traits: ReadonlyMap<NodeId, NodeTraits> = new Map();
  /** Whether maps may have a task table. */
  bindsTasks = false;
  isPaused = false;
  /** Set while shards are placed by load. */
  balancer: LoadBalancer | undefined;
  readonly #deps: MapPlannerDependencies;
  #arrivals: Arrivals = new Map();
  #lastRequest: PlanRequest | undefined;
  /** The conditions under which this leader found the map, or '' once they have changed. */
  #foundUnder: string | undefined;
  /** The goal of a plan that takes several maps, and the conditions under which it remains valid (PL-6). */
  #unfinished: { readonly goal: Goal; readonly conditions: string } | undefined;

  constructor(dependencies: MapPlannerDependencies) {
    this.#deps = dependencies;
  }

  /** Plans the moves that do not depend on a slow release if there are any, and otherwise all moves (O-31). */
  *nextMap(order: PlanOrder): Sliced<NextMap | undefined> {
    const { active, pending } = this.#deps.maps;
    const { statuses } = order.candidates;
    const releasing = new Set<number>();
    for (const [i, owner] of (active?.owners ?? []).entries())
      if (statuses[i] !== 'gone' && this.#deps.reports.isReleasing(owner)) releasing.add(i);
    // A map in between would resume the shards of the owners that have finished, only to take them again (O-40).
    const isWhole =
      pending === undefined ? order.isRestDue : active !== undefined && restartsAllShards(active, pending);
    if (active !== undefined && releasing.size > 0 && (!isWhole || statuses.includes('gone'))) {
      const map = yield* this.#plan(order, releasing);
      if (map !== undefined && map !== pending && !isSameMap(map, active)) return { map, isPartial: true };
    }
    const map = yield* this.#plan(order, undefined);
    return map === undefined ? undefined : { map, isPartial: false };
  }

  onProposed({ goal }: PlannedMap): void {
    if (goal !== undefined && this.#lastRequest !== undefined)
      this.#unfinished = { goal, conditions: numberedConditionsOf(this.#lastRequest) };
  }

  /**
   * Called when a plan has turned out to be the active map. Returns true if reaching it took several maps, during which
   * a better one may have become possible.
   */
  onGoalReached(): boolean {
    if (this.#lastRequest !== undefined) this.balancer?.onPlanned(this.#lastRequest);
    const tookSeveralMaps = this.#unfinished !== undefined;
    this.#unfinished = undefined;
    return tookSeveralMaps;
  }

  /**
   * Starts, stops and drives placement by load (PL-10), and returns true if that needs a new plan. `candidates` is
   * undefined while shards are moving.
   */
  balanceLoad(candidates: Candidates | undefined, now: number): boolean {
    const { active, settings } = this.#deps.maps;
    if (settings.balance !== 'load' || active === undefined) {
      this.balancer = undefined;
      return false;
    }
    // A new set of shards needs a new measurement.
    if (this.balancer?.meter.shares.length !== active.shardCount)
      this.balancer = new LoadBalancer(active, this.traits, settings, now);
    return this.balancer.tick(now, active, () => candidates && this.#request(candidates, { settings, now }));
  }

  /**
   * Notes which candidates are new. During a rolling update, it returns the time at which shards may be moved off live
   * nodes again, even if the update has not finished. Otherwise, it returns Infinity.
   */
  observeRollingUpdate({ eligible }: Candidates, now: number): number {
    const atMs = this.#deps.wallMs?.(now);
    if (atMs === undefined) return Number.POSITIVE_INFINITY;
    this.#arrivals = arrivalsAmong(eligible, (pair) => now - this.#deps.grants.heardSince(pair), atMs);
    const update = rollingUpdate(eligible, this.traits, { atMs, arrivals: this.#arrivals });
    return update === undefined ? Number.POSITIVE_INFINITY : now + Math.max(1, update.idleAtMs - atMs);
  }

  /** Returns the plan for a hypothetical change, or an error if no plan can be computed. It has no side effects. */
  *whatIf(
    { without, joined, change }: ShardWhatIf,
    candidates: Candidates,
    now: number,
  ): Sliced<ShardPlanReport | SettingsProblem> {
    const { active } = this.#deps.maps;
    const settings = changedSettings(this.#deps.maps.settings, change, active);
    if ('problem' in settings) return settings;
    const owners = active?.owners ?? [];
    const known = new Set([...owners, ...candidates.eligible].map(({ node }) => node));
    // A member that has failed or is drained has no shards, so nothing would move without it.
    const unknownNode = without.find((node) => !known.has(node) && !this.traits.has(node));
    if (unknownNode !== undefined)
      return { problem: `node ${unknownNode} owns no shards and is not a member: check its id with funkctl members` };
    const removed = new Set(without);
    const removedOwners = new Set(owners.flatMap(({ node }, index) => (removed.has(node) ? [index] : [])));
    const remaining = (indexes: Iterable<number> = []): ReadonlySet<number> =>
      new Set([...indexes].filter((index) => !removedOwners.has(index)));
    const newcomers = joined.filter((node) => !known.has(node)).map((node) => ({ node, boot: 0 as Boot }));
    const eligible = [...candidates.eligible.filter(({ node }) => !removed.has(node)), ...newcomers];
    const request = this.#request(candidates, { settings, now });
    const { restricted } = request;
    const assumed = this.#markInherited({
      ...request,
      candidates: eligible.sort((a, b) => (a.node < b.node ? -1 : 1)),
      restricted: { ...restricted, frozen: remaining(restricted?.frozen), leaving: remaining(restricted?.leaving) },
    });
    const balancer = settings.balance === 'load' ? this.balancer : undefined;
    const report = yield* explainPlan({ active, request: balancer?.guide(assumed) ?? assumed });
    return report ?? { problem: NO_TAKERS };
  }

  *#plan(
    { candidates, now, mustReplace }: PlanOrder,
    releasing: ReadonlySet<number> | undefined,
  ): Sliced<PlannedMap | undefined> {
    const { maps, reports } = this.#deps;
    const { active, settings } = maps;
    if (candidates.eligible.length === 0) return active;
    const mayKeep = !candidates.statuses.some(isDeparting) && !mustReplace && active !== undefined;
    this.#foundUnder ??= describeConditions(active?.owners ?? [], { traits: this.traits, settings });
    const kept = this.isPaused && mayKeep ? (maps.pending ?? active) : undefined;
    const request = this.#markInherited(
      this.#request(candidates, { settings, now, releasing, isKept: kept !== undefined }),
    );
    if (request.isInherited !== true) this.#foundUnder = '';
    if (this.balancer !== undefined) yield* this.balancer.prepare(request);
    this.#lastRequest = request;
    // Even during a pause, new tasks need carriers, and an owner that runs them.
    if (kept !== undefined && (kept !== active || !request.taskTable?.length)) return kept;
    const held = new Map<number, ReadonlySet<number>>();
    for (const owner of releasing ?? []) {
      const shards = reports.of(active?.owners[owner] as Owner)?.held;
      if (shards !== undefined) held.set(owner, new Set(shards));
    }
    if (this.#unfinished !== undefined && this.#unfinished.conditions !== numberedConditionsOf(request))
      this.#unfinished = undefined;
    const guided = this.balancer?.guide(request) ?? request;
    const unfinished = this.#unfinished?.goal;
    // If all nodes are excluded, the map is unchanged.
    const plan = (yield* planInSlices({ ...guided, unfinished, restricted: { ...guided.restricted, held } })) ?? active;
    if (plan === undefined || plan === active) return active;
    if (kept !== undefined && isSameTable(plan.taskTable, kept.taskTable) && !movesShards(kept, plan)) return kept;
    const { shardCount, nextShardCount } = request;
    return { shardCount, ...(nextShardCount !== undefined && { nextShardCount }), ...plan };
  }

  /** An earlier version may have balanced the map a little differently, which is no reason to move shards (PL-4). */
  #markInherited(request: PlanRequest): PlanRequest {
    return { ...request, isInherited: this.#foundUnder !== '' && this.#foundUnder === conditionsOf(request) };
  }

  #request(
    { statuses, eligible, tasksOnly = [] }: Candidates,
    { settings, now, releasing, isKept = false }: RequestOptions,
  ): PlanRequest {
    const { maps, reports, wallMs } = this.#deps;
    const { active, pending } = maps;
    const frozen = new Set<number>();
    const leaving = new Set<number>();
    for (const [i, status] of statuses.entries()) {
      if (status === 'frozen') frozen.add(i);
      if (status === 'leaving') leaving.add(i);
    }
    const isStopping = (index: number): boolean => {
      const owner = active?.owners[index];
      return owner !== undefined && reports.of(owner)?.isStopping === true;
    };
    const atMs = wallMs?.(now);
    const mustWait = frozen.size > 0 || releasing !== undefined;
    const numbering = isKept && active !== undefined ? layoutOf(active) : this.#numbering(settings, mustWait);
    const taskTable = this.#taskTable(eligible, numbering, mustWait);
    return {
      ...numbering,
      ...(taskTable && { taskTable }),
      previous: active,
      restricted: { frozen, leaving, stopping: new Set([...leaving].filter(isStopping)), releasing },
      candidates: eligible,
      traits: withoutShares(this.traits, tasksOnly),
      settings,
      workerIds: {
        last: maps.lastWorkerId,
        promised: pending?.owners ?? [],
        isQuarantined: (workerId) => maps.isQuarantined(workerId, atMs ?? 0),
      },
      time: atMs === undefined ? undefined : { atMs, arrivals: this.#arrivals },
      isPaused: this.isPaused,
    };
  }

  /** A new table takes all shards from their owners, so it waits for the same reasons as the end of a resize (O-44). */
  #taskTable(eligible: readonly OwnerPair[], numbering: Numbering, mustWait: boolean): TaskTable | undefined {
    const { active } = this.#deps.maps;
    if (!this.bindsTasks) return active?.taskTable;
    const isKnown = eligible.every(({ node }) => this.traits.get(node)?.tasks !== undefined);
    const mayRestart = isKnown && !mustWait && !this.isPaused;
    return nextTaskTable({
      active: active?.taskTable,
      declared: declaredSets(eligible, this.traits),
      shardCount: numbering.shardCount,
      restart: active === undefined || endsResize(active, numbering) ? 'free' : mayRestart ? 'allowed' : 'forbidden',
    });
  }

  /**
   * Returns the shard counts for the next map. Retiring a set of shards after a resize takes shards from all owners at
   * once, so it is deferred while any owner is silent (O-18), and left out of a map that must not wait for a slow
   * release (O-31).
   */
  #numbering(settings: ShardSettings, mustWait: boolean): Numbering {
    const { active, pending } = this.#deps.maps;
    if (active === undefined) return { shardCount: pending?.shardCount ?? this.#deps.config.shardCount };
    const next = numberingAfter(active, settings);
    const isEnding = active.nextShardCount !== undefined && next.nextShardCount === undefined;
    const { shardCount, nextShardCount } = active;
    return isEnding && mustWait ? { shardCount, ...(nextShardCount !== undefined && { nextShardCount }) } : next;
  }
}

/** Returns true if all shards of an owner with this status must move. */
export function isDeparting(status: OwnerStatus): boolean {
  return status === 'gone' || status === 'leaving';
}

export function isSameOwners(owners: readonly OwnerPair[], others: readonly OwnerPair[]): boolean {
  if (owners.length !== others.length) return false;
  return owners.every(({ node, boot }, i) => others[i]?.node === node && others[i].boot === boot);
}

export function isSameMap(plan: PlannedMap, other: PlannedMap): boolean {
  if (plan.shardCount !== other.shardCount || plan.nextShardCount !== other.nextShardCount) return false;
  if (!isSameOwners(plan.owners, other.owners) || !isSameTable(plan.taskTable, other.taskTable)) return false;
  const standbys = plan.standbys ?? [];
  const others = other.standbys ?? [];
  if (standbys.length !== others.length || !isSameColumn(plan.ownerOf, other.ownerOf)) return false;
  return standbys.every((column, rank) => isSameColumn(column, others[rank] as Uint16Array));
}

function isSameTable(table: TaskTable | undefined, other: TaskTable | undefined): boolean {
  return table?.length === other?.length && !rebindsTasks(table, other);
}

function movesShards(before: Goal, after: Goal): boolean {
  return before.ownerOf.some(
    (owner, slot) => before.owners[owner]?.node !== after.owners[after.ownerOf[slot] as number]?.node,
  );
}

function numberedConditionsOf(request: PlanRequest): string {
  return `${request.shardCount} ${request.nextShardCount} ${conditionsOf(request)}`;
}
