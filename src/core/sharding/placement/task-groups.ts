/** Works out which targets may have each carrier, and groups the carriers that are balanced together (PL-16). */
import { NO_STANDBY } from '../../../model/shards/shard-map.ts';
import { type TaskSetInfo, taskSetId } from '../../../model/workloads/task-sets.ts';
import { CARRIERS_MAX, carriersOf, type TaskTable } from '../../../model/workloads/task-table.ts';
import { forEachIndex, type Sliced } from './slices.ts';
import type { Target } from './targets.ts';

/** Carriers that the same targets may have. */
export interface CarrierClass {
  /** The targets that may be given them. */
  readonly takers: readonly number[];
  /** The other targets that keep those that they have. */
  readonly keepers: ReadonlySet<number>;
  /** The targets that can run their tasks. */
  readonly declarers: ReadonlySet<number>;
  readonly shards: number[];
}

/** Carriers with the same number of tasks from the same sets. Usually, that is one group for each set. */
export interface CarrierGroup {
  /** Whether the carriers have numbered tasks. The leader does not know how many named ones a carrier has. */
  readonly isNumbered: boolean;
  /** Whether a process is avoided because these tasks have kept failing there. */
  readonly isFailing: boolean;
  readonly classes: Map<string, CarrierClass>;
}

export interface CarrierRules {
  readonly table: TaskTable;
  readonly targets: readonly Target[];
  /** The target that an operator has pinned each shard to, or `NO_STANDBY`. */
  readonly pinned: Uint16Array;
  /** Returns 1 for each candidate that the avoid rules allow. Shards with the same result share the array. */
  readonly allowedFor: (shard: number) => Uint8Array;
}

/** The tasks of one set on one carrier. */
interface CarriedTasks {
  readonly set: string;
  /** Each target's declaration of the set. */
  readonly declarations: readonly (TaskSetInfo | undefined)[];
  /** The number of tasks, or 0 if they have names. */
  tasks: number;
  /** The lowest declared count that includes all of them. */
  count: number;
}

export function* groupCarriers(rules: CarrierRules): Sliced<CarrierGroup[]> {
  const carriers = [...(yield* listCarried(rules))];
  const groups = new Map<string, CarrierGroup>();
  const ruleIds = new Map<Uint8Array, number>();
  yield* forEachIndex(carriers.length, (index) => {
    const [shard, carried] = carriers[index] as [number, CarriedTasks[]];
    const groupKey = carried.map(({ set, tasks }) => `${set} ${tasks}`).join();
    const group = groups.getOrInsertComputed(groupKey, () => ({
      isNumbered: carried.some(({ tasks }) => tasks > 0),
      isFailing: carried.some(({ declarations }) => declarations.some((one) => one?.isAvoided)),
      classes: new Map<string, CarrierClass>(),
    }));
    const allowed = rules.allowedFor(shard);
    if (!ruleIds.has(allowed)) ruleIds.set(allowed, ruleIds.size);
    const pin = rules.pinned[shard] as number;
    const key = `${pin} ${ruleIds.get(allowed)} ${carried.map(({ count }) => count)}`;
    const known = group.classes.get(key);
    if (known === undefined)
      group.classes.set(key, { ...chooseTargets(carried, allowed, pin, rules), shards: [shard] });
    else known.shards.push(shard);
    return known === undefined ? 20 * rules.targets.length : 50;
  });
  return [...groups.values()];
}

/** Lists the declared tasks on each carrier. A carrier has several sets only if the cluster has too few shards. */
function* listCarried({ table, targets, pinned }: CarrierRules): Sliced<Map<number, CarriedTasks[]>> {
  const sets = new Map(table.map(({ set }) => [set, [] as (TaskSetInfo | undefined)[]]));
  for (const [target, { tasks = [], kind }] of targets.entries()) {
    for (const info of kind === 'candidate' ? tasks : []) {
      const declarations = sets.get(taskSetId(info));
      if (declarations !== undefined) declarations[target] = info;
    }
  }
  const carriers = new Map<number, CarriedTasks[]>();
  for (const [set, declarations] of sets) {
    if (declarations.length === 0) continue;
    const counts = [...new Set(declarations.flatMap((one) => one?.count ?? []))].sort((a, b) => a - b);
    const highest = counts.at(-1);
    const shards = carriersOf(table, set, pinned.length).slice(0, highest);
    for (const [index, shard] of shards.entries()) {
      const tasks = highest === undefined ? 0 : Math.ceil((highest - index) / CARRIERS_MAX);
      const count = counts.find((one) => one > index + (tasks - 1) * CARRIERS_MAX) ?? 0;
      const carried = carriers.getOrInsert(shard, []);
      const last = carried.at(-1);
      if (last?.set === set) Object.assign(last, { tasks: last.tasks + tasks, count: Math.max(last.count, count) });
      else carried.push({ set, declarations, tasks, count });
    }
    yield table.length + 30 * (shards.length + targets.length);
  }
  return carriers;
}

function chooseTargets(
  carried: readonly CarriedTasks[],
  allowed: Uint8Array,
  pin: number,
  { targets }: CarrierRules,
): Omit<CarrierClass, 'shards'> {
  const all = [...targets.keys()];
  let declarers = all.filter((target) => (pin === NO_STANDBY ? allowed[target] === 1 : target === pin));
  let isDeclared = false;
  // If no process declares all sets of a shared carrier, the earlier ones are served.
  for (const { declarations, count } of carried) {
    const able = declarers.filter((target) => declarations[target] && (declarations[target].count ?? 0) >= count);
    if (able.length > 0) [declarers, isDeclared] = [able, true];
  }
  if (!isDeclared) return { takers: [], keepers: new Set(), declarers: new Set() };
  const has = (target: number, flag: 'isAvoided' | 'isInDoubt'): boolean =>
    carried.some(({ declarations }) => declarations[target]?.[flag] === true);
  const healthy = declarers.filter((target) => !has(target, 'isAvoided'));
  // During an outage of a shared database, moving all tasks to the process that is the last to report it helps nobody.
  const hasAlternative = healthy.some((target) => !has(target, 'isInDoubt'));
  const stuck = hasAlternative ? [] : declarers.filter((target) => has(target, 'isAvoided'));
  // Gossip may not have delivered the tags of an owner to a new leader yet.
  const unknown = all.filter((target) => allowed[target] === 1 && targets[target]?.tasks === undefined);
  return {
    takers: healthy.length > 0 ? healthy : declarers,
    keepers: new Set(pin === NO_STANDBY ? [...stuck, ...unknown] : []),
    declarers: new Set([...declarers, ...unknown]),
  };
}
