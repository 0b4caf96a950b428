/**
 * The task runner of every simulated process, and a deployment that keeps changing what the processes declare. Unless
 * the cluster raises its tokens, its machines start on 0.10.0, and are upgraded during the faults.
 */
import { BASE_FEATURE, LAST_FEATURE } from '../../../src/model/cluster/features.ts';
import type { ShardId } from '../../../src/model/ids.ts';
import type { ShardMap } from '../../../src/model/shards/shard-map.ts';
import { formatTaskSets, type TaskSetInfo } from '../../../src/model/workloads/task-sets.ts';
import { taskLocator } from '../../../src/model/workloads/task-table.ts';
import { type SimulatedRun, TaskOracle } from '../checkers/task-oracle.ts';
import { Chance } from '../world/chance.ts';
import type { SimulatedProcess } from '../world/process.ts';
import type { Machine, Simulation } from '../world/simulation.ts';

const NAMES = ['a', 'b', 'c', 'd', 'e', 'f'];
/** The application's thread hears of a map up to this much later than `owns` reflects it. */
const LAG_MS_MAX = 20;

interface Application {
  readonly sets: readonly TaskSetInfo[];
  readonly isOld: boolean;
  readonly runs: Map<string, SimulatedRun & { readonly shard: ShardId; isStopping: boolean }>;
  known?: { readonly map: ShardMap; readonly clusterId: string | undefined };
  /** The inputs of the last update. */
  seen?: readonly unknown[];
}

export class TaskClients {
  readonly #simulation: Simulation;
  readonly #chance: Chance;
  readonly #oracle: TaskOracle = new TaskOracle();
  readonly #kinds: readonly (readonly TaskSetInfo[])[];
  readonly #planned: Map<Machine, Pick<Application, 'sets' | 'isOld'>> = new Map();
  readonly #applications: WeakMap<SimulatedProcess, Application> = new WeakMap();

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    const chance = new Chance(simulation.options.seed, 'tasks');
    this.#chance = chance;
    this.#kinds = [0, 1, 2].map(() => [
      ...['relay', 'index'].flatMap((name) => (chance.isHit(0.7) ? [{ name, count: 1 + chance.below(12) }] : [])),
      ...['one', 'two', 'three'].flatMap((name) => (chance.isHit(0.5) ? [{ name, count: 1 }] : [])),
      ...(chance.isHit(0.7) ? [{ name: 'sites', count: undefined, colocate: chance.isHit(0.3) }] : []),
    ]);
    if (!simulation.options.raisesTokens) for (const machine of simulation.machines) machine.reads = BASE_FEATURE;
    simulation.tasksOf = (machine) => this.#declare(machine);
    simulation.onReleased = (process) => this.#finishStopping(process);
    simulation.checkers.push({ afterTurn: (_simulation, process) => this.#update(process) });
    simulation.watchers.push((process, event) => {
      if (event.kind !== 'shardMapChanged') return;
      const known = { map: event.map, clusterId: process.cluster.clusterId };
      const application = this.#applicationOf(process);
      simulation.at(simulation.now + chance.between(0, LAG_MS_MAX), () =>
        process.whenRunning(() => {
          const before = application.known;
          if (before?.clusterId === known.clusterId && (before?.map.committedAt ?? 0) > known.map.committedAt) return;
          application.known = known;
          this.#update(process);
        }),
      );
    });
  }

  /** Upgrades each machine at a random time in the first half of the faults. */
  begin(): void {
    const simulation = this.#simulation;
    for (const machine of simulation.machines.filter(({ reads }) => reads < LAST_FEATURE))
      simulation.at(simulation.now + this.#chance.between(0, simulation.options.faultsForMs / 2), () => {
        machine.reads = LAST_FEATURE;
        if (machine.process === undefined || machine.hasLeft) return;
        simulation.crash(machine, 'killed');
        simulation.start(machine);
      });
  }

  /** Describes a task that does not run or an uneven spread, if there is one. */
  lacking(): string | undefined {
    const simulation = this.#simulation;
    const leader = simulation.leader();
    const { shardMap, shardSettings: settings } = (leader && simulation.view(leader)) ?? {};
    if (shardMap?.taskTable === undefined && this.#running().some(({ sets }) => sets.length > 0))
      return 'no task table';
    const rules = settings && settings.pins.length + settings.avoided.length + settings.excluded.length;
    const carriers = shardMap?.taskTable?.reduce((sum, range) => sum + range.carriers, 0) ?? 0;
    // An operator's rules and too few shards can both leave tasks out.
    if (rules !== 0 || carriers > (shardMap?.shardCount ?? 0)) return undefined;
    return this.#oracle.lacking(
      this.#running().map(({ sets, runs }) => ({
        declared: sets.flatMap((set) =>
          this.#mayBeColocated(set) ? [] : keysOf(set).map((key) => `${set.name}/${key}`),
        ),
        running: [...runs].flatMap(([task, { isStopping }]) => (isStopping ? [] : task)),
      })),
      settings?.nodeWeights.size === 0,
    );
  }

  #mayBeColocated({ name }: TaskSetInfo): boolean {
    return this.#running().some(({ sets }) => sets.some((set) => set.name === name && set.colocate === true));
  }

  #running(): Application[] {
    return this.#simulation.running().flatMap(({ process }) => (process ? this.#applicationOf(process) : []));
  }

  /** Every fourth process declares nothing. 0.10.0 knows no `colocate`, because it always does that. */
  #declare(machine: Machine): string | undefined {
    const isOld = machine.reads < LAST_FEATURE;
    const sets = (this.#kinds[this.#chance.below(4)] ?? []).map((set) => (isOld ? { ...set, colocate: false } : set));
    this.#planned.set(machine, { sets, isOld });
    return formatTaskSets(sets);
  }

  #applicationOf(process: SimulatedProcess): Application {
    const planned = this.#planned.get(this.#simulation.machines[process.machine] as Machine);
    const application = this.#applications.get(process) ?? { sets: [], isOld: false, ...planned, runs: new Map() };
    this.#applications.set(process, application);
    return application;
  }

  #finishStopping(process: SimulatedProcess): void {
    const application = this.#applicationOf(process);
    for (const [task, { isStopping }] of application.runs) if (isStopping) application.runs.delete(task);
    application.seen = [];
  }

  #update(process: SimulatedProcess): void {
    const application = this.#applicationOf(process);
    const { sets, isOld, runs, known } = application;
    const { cluster } = process;
    const { clusterId } = cluster;
    const hasLease = (): boolean => process.isUp && process.holdingNow < cluster.mayServeUntil;
    const inputs = [cluster.servingEdition, hasLease(), known];
    if (inputs.every((input, at) => input === application.seen?.[at])) return;
    application.seen = inputs;
    for (const [task, run] of runs) {
      run.isStopping ||= !process.owns(run.shard) || cluster.serving(run.shard) !== run.token;
      if (!run.isHeld() || (run.isStopping && this.#simulation.options.releaseMsMax === 0)) runs.delete(task);
    }
    if (known === undefined || known.clusterId !== clusterId) return;
    for (const set of sets) {
      const locate = taskLocator(isOld ? { ...known.map, taskTable: undefined } : known.map, set);
      for (const key of keysOf(set)) {
        const [task, shard] = [`${set.name}/${key}`, locate(key)];
        const token = shard !== undefined && process.owns(shard) ? cluster.serving(shard) : undefined;
        if (runs.has(task) || shard === undefined || token === undefined || token !== known.map.epochs[shard]) continue;
        const isHeld = (): boolean =>
          runs.get(task) === run &&
          hasLease() &&
          cluster.clusterId === clusterId &&
          cluster.activeMap?.epochs[shard] === token;
        const run = { process, shard, token, isHeld, isStopping: false };
        runs.set(task, run);
        this.#oracle.onStart(`${task} of ${clusterId}`, run);
      }
    }
  }
}

function keysOf({ count }: TaskSetInfo): readonly (number | string)[] {
  return count === undefined ? NAMES : [...Array(count).keys()];
}
