/**
 * Deploys a simulated cluster as an orchestrator would. It sees only readiness, stops a node with a signal followed by
 * a kill, and never calls the management API.
 */
import type { NeighborCluster } from './neighbor-cluster.ts';
import type { Machine, Simulation } from '../world/simulation.ts';
import { mustBecome } from '../runs/swarm.ts';

/** Kubernetes' default grace period. */
const GRACE_MS = 30_000;
const READY_TIMEOUT_MS = 30_000;
/** This disk latency keeps a learner from catching up, as a large store would. */
const CATCHING_UP_DISK_MS = 1_500;
const CATCH_UP_MS_MAX = 9_000;

export const DEPLOYMENT_KINDS = [
  'rolling restart',
  'rolling replacement',
  'surge',
  'blue/green',
  'autoscaling',
  'host replacement',
  'rescheduling',
] as const;
export type DeploymentKind = (typeof DEPLOYMENT_KINDS)[number];

export class Orchestrator {
  readonly #simulation: Simulation;
  readonly #neighbor: NeighborCluster | undefined;
  readonly #namesakeTimeoutMs: number;

  /** `namesakeTimeoutMs` is for a node whose last address has gone to the neighbor's node with the same ID. */
  constructor(simulation: Simulation, neighbor?: NeighborCluster, namesakeTimeoutMs: number = READY_TIMEOUT_MS) {
    this.#simulation = simulation;
    this.#neighbor = neighbor;
    this.#namesakeTimeoutMs = namesakeTimeoutMs;
  }

  /** Runs a deployment, which ends with as many nodes as it started with. */
  deploy(kind: DeploymentKind): void {
    const simulation = this.#simulation;
    const old = simulation.chance.shuffled(simulation.running());
    simulation.note(`deployment: ${kind}`);
    switch (kind) {
      case 'rolling restart':
      case 'rolling replacement':
        for (const machine of old) this.#restart(machine, kind === 'rolling restart');
        return;
      case 'surge':
        for (const machine of old) {
          this.#add(1);
          this.#stop([machine]);
        }
        return;
      case 'blue/green':
        this.#add(old.length);
        return this.#stop(old);
      case 'autoscaling':
        this.#add(2);
        simulation.run(simulation.chance.pick([1_000, 45_000]) as number);
        return this.#stop(simulation.chance.shuffled(simulation.running()).slice(0, 2));
      case 'rescheduling':
        simulation.crash(old[0] as Machine, 'killed');
        return this.#restart(old[0] as Machine, simulation.chance.isHit(0.5));
      case 'host replacement':
        return this.#replaceHost(old[0] as Machine);
    }
  }

  #restart(machine: Machine, keepsDisk: boolean): void {
    this.#stop([machine]);
    if (this.#simulation.chance.isHit(0.5)) machine.address += 1;
    if (!keepsDisk) {
      machine.directory.wipe();
      machine.lockHolder = undefined;
      this.#delayCatchUp([machine]);
    }
    this.#start([machine]);
  }

  /** Replaces a node whose host has become unreachable. The old process runs until its replacement is ready. */
  #replaceHost(old: Machine): void {
    const simulation = this.#simulation;
    const replacement = simulation.addMachine('voter', old.nodeId);
    for (const { number } of simulation.machines) {
      simulation.network.cut(old.number, number, ['gossip', 'peer']);
      simulation.network.cut(number, old.number, ['gossip', 'peer']);
    }
    this.#start([replacement]);
    simulation.crash(old, 'poweredOff');
  }

  #add(count: number): void {
    const machines = Array.from({ length: count }, () => this.#simulation.addMachine('voter'));
    this.#delayCatchUp(machines);
    this.#start(machines);
  }

  #delayCatchUp(machines: readonly Machine[]): void {
    const simulation = this.#simulation;
    for (const machine of machines) machine.slowness = CATCHING_UP_DISK_MS;
    simulation.at(simulation.now + simulation.chance.between(0, CATCH_UP_MS_MAX), () => {
      for (const machine of machines) machine.slowness = 0;
    });
  }

  #start(machines: readonly Machine[]): void {
    const simulation = this.#simulation;
    for (const machine of machines) simulation.start(machine);
    const unready = (): string | undefined =>
      machines.find((machine) => simulation.view(machine)?.state !== 'Operational')?.nodeId;
    const hasNamesake = machines.some((machine) => this.#neighbor?.hasNamesakeOf(machine));
    mustBecome(simulation, 'readiness', unready, hasNamesake ? this.#namesakeTimeoutMs : READY_TIMEOUT_MS);
  }

  #stop(machines: readonly Machine[]): void {
    const simulation = this.#simulation;
    for (const machine of machines) simulation.leave(machine);
    simulation.runUntil(() => machines.every(({ process }) => process === undefined), GRACE_MS);
    for (const machine of machines) simulation.crash(machine, 'killed');
    this.#neighbor?.swapAddresses(machines[0] as Machine);
  }
}
