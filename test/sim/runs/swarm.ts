/**
 * Runs one seed from start to finish. It forms a cluster, injects faults and lets the cluster recover. It then stops
 * all nodes gracefully one by one, starts the smallest set that must be sufficient, and restarts the rest. Safety is
 * checked after every turn, and each liveness condition has a time limit.
 */
import { nodeIdOf } from '../../../src/model/ids.ts';
import { TIMING_STEPS } from '../../../src/model/cluster/timing-steps.ts';
import { findLeftover } from '../checkers/at-rest.ts';
import { type ClientStats, Clients } from '../clients/clients.ts';
import { missing, missingVoters, machineStatusLines, votersOnDisk } from '../checkers/health.ts';
import { type LogClientStats, LogClients, NO_LOG_CLIENTS } from '../clients/log-clients.ts';
import { type FaultDone, Nemesis } from '../faults/nemesis.ts';
import { drawOptions, expectedVotersMin, type PlannedFault, type SimulationOptions } from './options.ts';
import { ProgressCheck } from './progress.ts';
import { progressOptions } from './progress-plan.ts';
import { type Machine, Simulation } from '../world/simulation.ts';
import { Trace } from '../world/trace.ts';
import { Violation } from '../checkers/violation.ts';
import { TaskClients } from '../clients/task-clients.ts';
import { WatchClients } from '../clients/watch-clients.ts';

/** The interval at which conditions are polled. */
const POLL_INTERVAL_MS = 50;
/** The time limit for forming a complete cluster after all nodes start, without faults. */
const FORMED_MS = 15_000;
/** The time limit for nodes that were stopping or paused when the faults ended to come back. */
const AWAY_MS = 40_000;
/** The time limit for a complete cluster after the last node is back. */
const HEALED_MS = 30_000;
/** The time limit for gossip to converge: two push/pull rounds plus the longest suspicion timeout (G-1). */
const GOSSIP_MS = 90_000;
/**
 * The time limit for restoring the voters. The autopilot returns to a full, odd number in spaced steps (autopilot.ts),
 * and replaces dead voters after two minutes.
 */
const VOTERS_MS = 400_000;
/** The time limit for a push/pull to spread the last change. */
const REST_MS = 60_000;
/** The time limit for readmitting the voters that an operator removed. */
const ADMITTED_MS = 60_000;
/** The time limit for the final read of every client's registers. */
const READ_MS = 10_000;
/** The time limit for the final reads of the log clients, which first wait for the calls in progress. */
const LOG_READ_MS = 20_000;
/** The time limit for all watchers to see every write. */
const WATCHED_MS = 5_000;
const ALONE_MS = 10_000;
/** An adaptive cluster waits three leases, here with 10% for clock drift, before it replaces many owners (O-27). */
const MASS_FAILURE_MS = 3.3 * Math.max(...TIMING_STEPS.map(({ leaseMs }) => leaseMs));
const AGAIN_MS = 20_000;

export interface RunReport {
  readonly seed: number;
  readonly options: SimulationOptions;
  readonly hash: string;
  readonly simulatedMs: number;
  /** The CPU time, which varies between runs of the same seed. */
  readonly cpuMs: number;
  readonly events: number;
  readonly faults: ReadonlyMap<string, number>;
  readonly faultsDone: readonly FaultDone[];
  /** The faults that a schedule of this run would contain. */
  readonly planned: readonly PlannedFault[];
  readonly formedMs: number | undefined;
  readonly healedMs: number | undefined;
  readonly clients: ClientStats;
  readonly logClients: LogClientStats;
  /** The number of watch events that were verified against the log. */
  readonly watched: number;
  readonly failure: string | undefined;
  /** The most recent trace lines of a failed run. */
  readonly story: readonly string[];
  /** The state of every node at the end. */
  readonly standings: readonly string[];
}

export interface RunSettings {
  readonly print?: (line: string) => void;
  readonly isVerbose?: boolean;
  readonly overrides?: Partial<SimulationOptions>;
}

export function runSeed(seed: number, settings: RunSettings = {}): RunReport {
  const { overrides } = settings;
  const options = { ...drawOptions(seed), ...(overrides?.checksProgress && progressOptions(seed)), ...overrides };
  const cpuBefore = process.cpuUsage().user;
  const trace = new Trace(settings.print, settings.isVerbose);
  const simulation = new Simulation(options, trace);
  const progress: Progress = {};
  let failure: string | undefined;
  try {
    live(simulation, progress);
  } catch (error) {
    failure = error instanceof Violation ? error.message : error instanceof Error ? String(error.stack) : String(error);
  }
  return {
    seed,
    options,
    hash: trace.hash,
    simulatedMs: simulation.now,
    cpuMs: (process.cpuUsage().user - cpuBefore) / 1_000,
    events: trace.events,
    faults: trace.counts,
    faultsDone: progress.nemesis?.done ?? [],
    planned: progress.nemesis?.planned ?? [],
    formedMs: progress.formedMs,
    healedMs: progress.healedMs,
    clients: progress.clients ?? NO_CLIENTS,
    logClients: progress.logClients ?? NO_LOG_CLIENTS,
    watched: progress.watched ?? 0,
    failure,
    story: failure === undefined ? [] : [...trace.recent],
    standings: machineStatusLines(simulation),
  };
}

/** Runs until the condition is met, and fails the run if that exceeds the time limit. */
export function mustBecome(
  simulation: Simulation,
  what: string,
  lacking: () => string | undefined,
  withinMs: number,
): number {
  const took = simulation.runUntil(() => lacking() === undefined, withinMs, POLL_INTERVAL_MS);
  if (took === undefined) throw new Violation(`${what}: not within ${withinMs} ms: ${lacking()}`);
  return took;
}

interface Progress {
  formedMs?: number;
  healedMs?: number;
  clients?: ClientStats;
  logClients?: LogClientStats;
  watched?: number;
  nemesis?: Nemesis;
}

const NO_CLIENTS: ClientStats = { operations: 0, unknown: 0, fenced: 0, undecided: 0 };

function live(simulation: Simulation, progress: Progress): void {
  const { options } = simulation;
  for (let i = 0; i < options.voters; i++) simulation.addMachine('voter');
  for (let i = 0; i < options.nonVoters; i++) simulation.addMachine('non-voter');
  const nemesis = new Nemesis(simulation);
  progress.nemesis = nemesis;
  if (options.checksProgress) {
    progress.healedMs = new ProgressCheck(simulation).run(nemesis);
    return;
  }
  const taskClients = options.hasTasks === true ? new TaskClients(simulation) : undefined;
  for (const machine of simulation.machines) simulation.start(machine);
  if (!options.isCreationDisturbed)
    progress.formedMs = mustBecome(simulation, 'creation', () => missing(simulation), FORMED_MS);
  const clients = new Clients(simulation);
  clients.begin();
  const logClients = new LogClients(simulation);
  const watchClients = options.hasWatches && !options.isCreationDisturbed ? new WatchClients(simulation) : undefined;
  if (!options.isCreationDisturbed) logClients.begin();
  watchClients?.begin();
  taskClients?.begin();
  nemesis.begin();
  simulation.run(options.faultsForMs);
  nemesis.end();
  mustBecome(simulation, 'restarts', () => stillAway(simulation), AWAY_MS);
  nemesis.close();
  mustBecome(
    simulation,
    'readmissions',
    () => (nemesis.areAllReadmitted ? undefined : 'not all nodes have joined'),
    ADMITTED_MS,
  );
  const healedMs = HEALED_MS + massFailureMs(simulation);
  progress.healedMs = mustBecome(simulation, 'healing', () => missing(simulation, 'gossip may lag'), healedMs);
  clients.end();
  let isAllRead = false;
  clients.readAll(() => {
    isAllRead = true;
  });
  mustBecome(simulation, 'clients', () => (isAllRead ? undefined : 'a register has no owner'), READ_MS);
  progress.clients = clients.judge();
  logClients.end();
  let isLogRead = false;
  logClients.readAll(() => {
    isLogRead = true;
  });
  mustBecome(simulation, 'log clients', () => (isLogRead ? undefined : 'a key could not be read'), LOG_READ_MS);
  progress.logClients = logClients.judge();
  watchClients?.end();
  mustBecome(simulation, 'watches', () => watchClients?.lacking(), WATCHED_MS);
  progress.watched = watchClients?.judge() ?? 0;
  mustBecome(simulation, 'gossip', () => missing(simulation), GOSSIP_MS);
  mustBecome(simulation, 'voters', () => missingVoters(simulation), VOTERS_MS);
  if (taskClients !== undefined) mustBecome(simulation, 'tasks', () => taskClients.lacking(), REST_MS);
  mustBecome(simulation, 'nothing left over', () => findLeftover(simulation), REST_MS);
  stopAndStart(simulation);
}

/** Returns the additional time that this cluster may take to replace owners that fell silent together. */
function massFailureMs(simulation: Simulation): number {
  return simulation.running().some((machine) => simulation.view(machine)?.timing?.isAdaptive) ? MASS_FAILURE_MS : 0;
}

/** Describes a node that is down, stopping or paused, if there is one. */
function stillAway(simulation: Simulation): string | undefined {
  const away = simulation.machines.find(({ process, hasLeft }) => process === undefined || hasLeft || process.isPaused);
  return away === undefined ? undefined : `${away.nodeId} is away`;
}

/**
 * Stops all nodes one by one. A cluster without a minimum must then run on the last node alone, and any other cluster on
 * any majority of its voters.
 */
export function stopAndStart(simulation: Simulation): void {
  const clusterId = simulation.running()[0]?.process?.cluster.clusterId;
  const aloneMs = ALONE_MS + massFailureMs(simulation);
  const order = simulation.chance.shuffled(simulation.running());
  const leader = simulation.leader();
  const votersMin = expectedVotersMin(
    simulation.options,
    (leader && simulation.view(leader))?.configuration.voters.length ?? 0,
  );
  // The last node must be a voter, because a non-voter cannot run alone.
  const sorted = [...order.filter(({ kind }) => kind !== 'voter'), ...order.filter(({ kind }) => kind === 'voter')];
  for (const machine of sorted) leaveGracefully(simulation, machine);
  const last = sorted.at(-1) as Machine;
  const voters = votersOnDisk(last).map(nodeIdOf);
  const rival = sorted.find(
    (machine) => machine !== last && votersOnDisk(machine).map(nodeIdOf).join() === machine.nodeId,
  );
  if (rival !== undefined && voters.join() !== rival.nodeId)
    throw new Violation(`${rival.nodeId} left before ${last.nodeId}, but its disk lists it as the only voter`);
  simulation.run(1_000);
  const declared = simulation.chance.shuffled(sorted.filter(({ nodeId }) => voters.includes(nodeId)));
  const { hasEtcd } = simulation.options;
  const first = votersMin > 1 && !hasEtcd ? declared.slice(0, Math.floor(voters.length / 2) + 1) : [last];
  for (const machine of first) simulation.start(machine);
  mustBecome(
    simulation,
    `${first.map(({ nodeId }) => nodeId).join(' and ')} alone`,
    () => missing(simulation),
    aloneMs,
  );
  for (const machine of sorted) if (machine.process === undefined) simulation.start(machine);
  mustBecome(simulation, 'all again', () => missing(simulation), AGAIN_MS);
  const now = simulation.running()[0]?.process?.cluster.clusterId;
  if (now !== clusterId) throw new Violation(`the cluster ${clusterId} came back as ${now}`);
}

function leaveGracefully(simulation: Simulation, machine: Machine): void {
  let isDone = false;
  simulation.leave(machine, (outcome) => {
    if (outcome?.kind !== 'done') throw new Violation(`${machine.nodeId} could not leave gracefully`);
    isDone = true;
  });
  mustBecome(simulation, `${machine.nodeId} leaves`, () => (isDone ? undefined : 'it does not terminate'), 21_000);
}
