/** A second cluster with the same cluster name and node IDs, whose pods are given the addresses of stopped nodes. */
import type { ClusterId } from '../../../src/model/ids.ts';
import { TAG_CLUSTER_ID } from '../../../src/model/gossip/tags.ts';
import { hostOf, type Machine, type Simulation } from '../world/simulation.ts';
import { mustBecome } from '../runs/swarm.ts';

const RECOVERY_MS = 60_000;

export class NeighborCluster {
  readonly #simulation: Simulation;
  readonly #machines: readonly Machine[];
  readonly #clusterId: ClusterId | undefined;
  #namesakeOf: Machine | undefined;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    this.#machines = simulation.running().map(({ nodeId }) => simulation.addMachine('voter', nodeId));
    for (const machine of this.#machines) machine.isNeighbor = true;
    for (const machine of this.#machines) simulation.start(machine);
    mustBecome(simulation, 'the neighbor', () => this.#problem(), RECOVERY_MS);
    simulation.run(1_000);
    this.#clusterId = this.#machines[0]?.process?.cluster.clusterId;
  }

  /** Restarts a pod, with or without its disk, at the stopped machine's address. The machine gets the pod's address. */
  swapAddresses(stopped: Machine): void {
    const simulation = this.#simulation;
    this.#namesakeOf = undefined;
    if (this.#problem() !== undefined) return;
    const pod = simulation.chance.pick(this.#machines) as Machine;
    if (pod.nodeId === stopped.nodeId) this.#namesakeOf = stopped;
    simulation.crash(pod, 'killed');
    [pod.host, stopped.host] = [hostOf(stopped), hostOf(pod)];
    if (simulation.chance.isHit(0.5)) {
      pod.directory.wipe();
      pod.lockHolder = undefined;
    }
    simulation.note(`the neighbor's ${pod.nodeId} gets the address of ${stopped.nodeId}`);
    simulation.run(simulation.chance.between(0, 2_000));
    simulation.start(pod);
    simulation.run(simulation.chance.between(0, 3_000));
  }

  /** Returns true if the last swap gave the machine's address to the pod with the same node ID. */
  hasNamesakeOf(machine: Machine): boolean {
    return this.#namesakeOf === machine;
  }

  /** Checks that the neighbor has recovered, and that no node lists a live member of the other cluster. */
  check(): void {
    const simulation = this.#simulation;
    const isMixed = (machine: Machine): boolean => {
      const { members = [], clusterId } = simulation.view(machine) ?? {};
      return members.some(({ status, tags }) => status === 'alive' && tags.get(TAG_CLUSTER_ID) !== clusterId);
    };
    mustBecome(simulation, 'the neighbor', () => this.#problem(), RECOVERY_MS);
    mustBecome(simulation, 'separate member lists', () => simulation.machines.find(isMixed)?.nodeId, RECOVERY_MS);
  }

  #problem(): string | undefined {
    const members = this.#machines.map(({ process }) => process?.cluster.self);
    for (const machine of this.#machines) {
      const view = this.#simulation.view(machine);
      if (view?.state !== 'Operational') return `${machine.nodeId} is ${view?.state}`;
      if (view.clusterId !== (this.#clusterId ?? view.clusterId)) return `${machine.nodeId} has changed clusters`;
      const { voters, votersOutgoing } = view.configuration;
      if (votersOutgoing.length > 0 || voters.filter((voter) => members.includes(voter)).length < members.length)
        return `${machine.nodeId} has the voters ${voters.join()}`;
    }
    return undefined;
  }
}
