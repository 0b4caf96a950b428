/**
 * Checks that a cluster makes progress while faults remain, as TigerBeetle's liveness mode does (testing.md 2). After
 * the usual faults, only a healthy set of nodes is repaired, and it may be slow. All other faults become permanent.
 */
import { utf8 } from '../../../src/base/bytes.ts';
import { DEFAULT_SNAPSHOT_POLICY } from '../../../src/core/cluster/replica/snapshot-schedule.ts';
import type { ClusterOutcome } from '../../../src/core/cluster/messages.ts';
import { type ClusterId, type MemberId, nodeIdOf, type ShardId } from '../../../src/model/ids.ts';
import { Chance } from '../world/chance.ts';
import { missing } from '../checkers/health.ts';
import { breakForGood, cutOff, isMajority, pickHealthySet, repair, slowDown } from '../faults/healthy-set.ts';
import type { Nemesis } from '../faults/nemesis.ts';
import { drawProgressPlan, type ProgressPlan } from './progress-plan.ts';
import type { Machine, Simulation } from '../world/simulation.ts';
import { Violation } from '../checkers/violation.ts';

const POLL_INTERVAL_MS = 100;
const FORMED_MS = 15_000;
/** The time limit for stops and pauses that were in progress when the faults froze. */
const AWAY_MS = 40_000;
/** The time limit for serving. It covers the three leases of the slowest timing that a mass failure takes (O-27). */
const SERVING_MS = 60_000;
/** The same for slow nodes, which must first adapt their timing. */
const SLOW_SERVING_MS = 120_000;
/** The nodes must serve for this long without interruption. */
const STEADY_MS = 3_000;
const WRITE_EVERY_MS = 400;
/** The most recent successful write must have been sent within this time. */
const WRITE_AGE_MS = 10_000;
const STOPS_MAX = 2;
const LINK_DROPS = 10;
/** The leases that an unstable cluster goes through (timing.md). */
const LEASE_STEPS_MS = [900, 2_700, 6_000, 12_000];

export class ProgressCheck {
  readonly #simulation: Simulation;
  readonly #plan: ProgressPlan;
  readonly #chance: Chance;
  #healthy: readonly Machine[] = [];
  /** A node that has lost its disk may create a second cluster, which can only yield while it has no keys. */
  #clusterId: ClusterId | undefined;
  /** The time at which the most recent successful write was sent. */
  #writtenAt = Number.NEGATIVE_INFINITY;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    this.#plan = drawProgressPlan(simulation.options.seed);
    this.#chance = new Chance(simulation.options.seed, 'progress');
  }

  /** Runs the whole seed. Returns the time that the healthy set took to serve. */
  run(nemesis: Nemesis): number {
    const simulation = this.#simulation;
    const { machines, options } = simulation;
    const { slowness, sequel } = this.#plan;
    // Many seeds take a snapshot every few entries, which no slow disk could keep up with.
    if (slowness !== undefined && slowness.syncMs > 0)
      for (const machine of machines) machine.settings = { snapshots: DEFAULT_SNAPSHOT_POLICY };
    for (const machine of machines) simulation.start(machine);
    this.#await('creation', () => missing(simulation), FORMED_MS);
    this.#healthy = machines;
    this.#clusterId = machines[0]?.process?.cluster.clusterId;
    this.#keepWriting();
    nemesis.begin();
    simulation.run(options.faultsForMs);
    nemesis.freeze();
    const away = (): string | undefined =>
      machines.find(({ process, hasLeft }) => process !== undefined && (hasLeft || process.isPaused))?.nodeId;
    this.#await('the end of stops and pauses', away, AWAY_MS);
    const newcomer = sequel === 'stops' ? simulation.addMachine('voter') : undefined;
    this.#divide(newcomer);
    const tookMs = this.#mustServe('progress');
    if (newcomer !== undefined) this.#stopVoters(newcomer);
    else if (sequel === 'flapping') this.#flapLink();
    return tookMs;
  }

  /** `newcomer` is a healthy machine that is started later. */
  #divide(newcomer: Machine | undefined): void {
    const simulation = this.#simulation;
    const chance = this.#chance;
    const healthy = pickHealthySet(simulation, chance).filter((machine) => machine !== newcomer);
    this.#healthy = healthy;
    simulation.note(`the healthy set is ${healthy.map(({ nodeId }) => nodeId).join(',')}`);
    for (const machine of simulation.machines)
      if (machine !== newcomer && !healthy.includes(machine)) breakForGood(simulation, machine, chance);
    // A leader from before would spare the healthy set an election.
    if (chance.isHit(0.3)) for (const machine of healthy) simulation.crash(machine, 'killed');
    repair(simulation, healthy);
    if (this.#plan.slowness !== undefined) slowDown(simulation, healthy, this.#plan.slowness, chance);
  }

  #keepWriting(): void {
    const simulation = this.#simulation;
    const sentAt = simulation.now;
    const mutation = { kind: 'put', key: utf8('progress'), value: utf8(`${sentAt}`), prevKv: false } as const;
    const process = this.#chance.pick(this.#healthy)?.process;
    const isInCluster = (process?.cluster.clusterId ?? this.#clusterId) === this.#clusterId;
    if (isInCluster)
      process?.callStore({ kind: 'mutate', mutation, session: undefined }, (answer) => {
        if (answer.kind === 'done') this.#writtenAt = Math.max(this.#writtenAt, sentAt);
      });
    simulation.at(sentAt + WRITE_EVERY_MS, () => this.#keepWriting());
  }

  #mustServe(what: string): number {
    const simulation = this.#simulation;
    const startedAt = simulation.now;
    let lastProblem = { text: '', at: startedAt };
    const lacking = (): string | undefined => {
      const text = this.#servingProblem(startedAt);
      if (text !== undefined) lastProblem = { text, at: simulation.now };
      return simulation.now - lastProblem.at >= STEADY_MS ? undefined : lastProblem.text;
    };
    return this.#await(what, lacking, this.#limitMs + STEADY_MS) - STEADY_MS;
  }

  get #limitMs(): number {
    return this.#plan.slowness === undefined ? SERVING_MS : SLOW_SERVING_MS;
  }

  /** A faulty node may be the leader or own shards, as long as it does the job. */
  #servingProblem(since: number): string | undefined {
    const simulation = this.#simulation;
    if (this.#leader() === undefined) return 'there is no leader';
    if (this.#writtenAt < Math.max(since, simulation.now - WRITE_AGE_MS)) return 'no write succeeds';
    const processes = simulation.processes();
    for (let shard = 0; shard < simulation.options.shards; shard++)
      if (!processes.some((process) => process.owns(shard as ShardId))) return `shard ${shard} is not served`;
    return undefined;
  }

  #leader(): Machine | undefined {
    return this.#simulation.machines.find(
      ({ process }) => process?.cluster.raftStatus?.isReady === true && process.cluster.clusterId === this.#clusterId,
    );
  }

  #voters(): readonly MemberId[] | undefined {
    const configuration = this.#leader()?.process?.cluster.raftStatus?.configuration;
    return configuration?.votersOutgoing.length === 0 ? configuration.voters : undefined;
  }

  /** Adds a spare node, often blocks the Raft port of an older one, and stops voters. */
  #stopVoters(newcomer: Machine): void {
    const simulation = this.#simulation;
    const [older] = this.#spares(this.#voters() ?? []);
    newcomer.settings = this.#healthy[0]?.settings;
    newcomer.syncMs = this.#healthy[0]?.syncMs ?? 0;
    simulation.start(newcomer);
    const isKnown = (): boolean =>
      this.#healthy.every((machine) =>
        simulation.view(machine)?.members.some(({ name, status }) => name === newcomer.nodeId && status === 'alive'),
      );
    this.#await('a new spare joins', () => (isKnown() ? undefined : 'not all nodes know it'), this.#limitMs);
    this.#healthy = [...this.#healthy, newcomer];
    if (older !== undefined && this.#spares(this.#voters() ?? []).includes(older) && this.#chance.isHit(0.7)) {
      simulation.note(`the Raft port of ${older.nodeId} is blocked`);
      cutOff(simulation, older, ['peer']);
      this.#healthy = this.#healthy.filter((machine) => machine !== older);
    }
    this.#mustServe('progress with a new spare');
    for (let stops = 0; stops < STOPS_MAX; stops++) this.#stopVoter();
  }

  #spares(voters: readonly MemberId[]): Machine[] {
    return this.#healthy.filter(
      ({ kind, process }) => kind === 'voter' && process && !voters.includes(process.cluster.self),
    );
  }

  /** Stops a healthy voter gracefully, if there is a healthy spare, which must then take over a vote. */
  #stopVoter(): void {
    const simulation = this.#simulation;
    const voters = this.#voters() ?? [];
    const votes = ({ process }: Machine): boolean => process !== undefined && voters.includes(process.cluster.self);
    const hasSpare = (now: readonly MemberId[]): boolean => this.#spares(now).length > 0;
    const voter = this.#chance.pick(this.#healthy.filter(votes));
    if (voter === undefined || !hasSpare(voters) || !isMajority(this.#healthy, voters)) return;
    simulation.trace.count('stopWithSpare');
    this.#healthy = this.#healthy.filter((machine) => machine !== voter);
    const outcomes: (ClusterOutcome | undefined)[] = [];
    simulation.leave(voter, (outcome) => outcomes.push(outcome));
    const lacking = (): string | undefined => {
      const now = this.#voters();
      if (now === undefined) return 'there is no leader';
      if (now.map(nodeIdOf).includes(voter.nodeId) && hasSpare(now)) return `${voter.nodeId} still has its vote`;
      return outcomes.length === 0 ? `${voter.nodeId} is still running` : undefined;
    };
    this.#await('a healthy spare takes over', lacking, this.#limitMs);
    if (outcomes[0]?.kind !== 'done')
      throw new Violation(`a healthy spare takes over: ${voter.nodeId} stopped with ${JSON.stringify(outcomes[0])}`);
    this.#mustServe('progress after a stop');
  }

  /** Drops the link of one node, which the quorum does not depend on, again and again. */
  #flapLink(): void {
    const simulation = this.#simulation;
    const chance = this.#chance;
    // The node must be the only one that suffers.
    for (const machine of simulation.machines)
      if (!this.#healthy.includes(machine)) simulation.crash(machine, 'killed');
    const voters = this.#voters() ?? [];
    const others = (machine: Machine): Machine[] => this.#healthy.filter((other) => other !== machine);
    const victim = chance.pick(this.#healthy.filter((machine) => isMajority(others(machine), voters)));
    if (victim === undefined) return;
    this.#mustServe('progress without the faulty nodes');
    simulation.trace.count('flappingLink');
    const leaseMs = (): number =>
      Math.max(...this.#healthy.map((machine) => simulation.view(machine)?.timing?.leaseMs ?? 0));
    const beforeMs = leaseMs();
    const allowedMs = LEASE_STEPS_MS.find((ms) => ms > beforeMs) ?? beforeMs;
    const longestMs = chance.pick([700, 2_500, 5_000, 8_000]) as number;
    for (let drops = 1; drops <= LINK_DROPS; drops++) {
      simulation.note(`the link of ${victim.nodeId} drops`);
      cutOff(simulation, victim, ['gossip', 'peer']);
      simulation.run(chance.between(0.4 * longestMs, longestMs));
      for (const { number } of this.#healthy) simulation.network.mend(victim.number, number);
      simulation.run(chance.between(1_500, 4_000));
      if (leaseMs() > allowedMs)
        throw new Violation(`one flapping link raised the lease from ${beforeMs} to ${leaseMs()} ms in ${drops} drops`);
    }
    this.#mustServe('progress after a flapping link');
  }

  #await(what: string, lacking: () => string | undefined, withinMs: number): number {
    const tookMs = this.#simulation.runUntil(() => lacking() === undefined, withinMs, POLL_INTERVAL_MS);
    if (tookMs === undefined) throw new Violation(`${what}: not within ${withinMs} ms: ${lacking()}`);
    return tookMs;
  }
}
