/**
 * Checks I-35: a graceful stop is never less safe than a crash. A leader reduces the number of voters only at an
 * operator's request, to make the number odd, after a scale-in, or when a stop would lose the quorum. It goes below a
 * declared or implied minimum only at an operator's request.
 */
import { type MemberId, nodeIdOf } from '../../../src/model/ids.ts';
import type { Checker } from './checkers.ts';
import { expectedVotersMin, type FaultFamily } from '../runs/options.ts';
import type { SimulatedProcess } from '../world/process.ts';
import type { Machine, Simulation } from '../world/simulation.ts';
import { Violation } from './violation.ts';

/**
 * The maximum time for the leader to notice that a node is back, and the maximum age of a request from a stopping node.
 */
const NOTICED_MS = 4_000;
/** A node that has been stopped for less than this may only be restarting. */
const SCALED_IN_MS = 40_000;
/** The faults under which the leader knows exactly which nodes are running. */
const VISIBLE_FAULTS: readonly FaultFamily[] = ['leave', 'kill', 'stepDown', 'drain', 'configure', 'churn'];

export class KeptVotes implements Checker {
  readonly #seen: WeakMap<SimulatedProcess, { readonly term: number; readonly voters: readonly MemberId[] }> =
    new WeakMap();
  readonly #stoppingAt: Map<Machine, number> = new Map();
  readonly #awayAt: Map<Machine, number> = new Map();
  readonly #departedAt: Map<Machine, number> = new Map();
  readonly #scaledInAt: Map<Machine, number> = new Map();

  afterTurn(simulation: Simulation, process: SimulatedProcess): void {
    const raft = process.cluster.raftStatus;
    for (const machine of simulation.machines) {
      if (machine.hasLeft && machine.process !== undefined) this.#stoppingAt.set(machine, simulation.now);
      if (machine.hasLeft || machine.process === undefined) this.#awayAt.set(machine, simulation.now);
      if (machine.hasLeft) this.#departedAt.set(machine, simulation.now);
      if (machine.hasLeft && simulation.now - (this.#stoppingAt.get(machine) ?? 0) >= SCALED_IN_MS)
        this.#scaledInAt.set(machine, simulation.now);
    }
    if (raft?.role !== 'leader') return;
    const { voters } = raft.configuration;
    const before = this.#seen.get(process);
    if (before?.voters === voters && before.term === raft.term) return;
    this.#seen.set(process, { term: raft.term, voters });
    if (before?.term !== raft.term || voters.length >= before.voters.length) return;
    const removed = before.voters.filter((voter) => !voters.includes(voter));
    if (removed.every((voter) => process.cluster.isRemoved(nodeIdOf(voter)))) return;
    const problem = this.#findProblem(simulation, before.voters, removed);
    if (problem !== undefined)
      throw new Violation(
        `I-35: ${process.name} removes the vote of ${removed.join()} of ${before.voters.length}: ${problem}`,
      );
  }

  #findProblem(simulation: Simulation, before: readonly MemberId[], removed: readonly MemberId[]): string | undefined {
    const { options, machines, now } = simulation;
    const wasLately = (times: ReadonlyMap<Machine, number>, voter: MemberId): boolean => {
      const machine = machines.findLast(({ nodeId }) => nodeId === nodeIdOf(voter));
      return now - ((machine && times.get(machine)) ?? Number.NEGATIVE_INFINITY) <= NOTICED_MS;
    };
    const isStopping = (voter: MemberId): boolean => wasLately(this.#stoppingAt, voter);
    // A sole voter hands over its vote through an intermediate configuration with two voters.
    if (before.length === 2 && removed.every(isStopping)) return undefined;
    const haveAllDeclared = machines.every(({ kind, votersMin }) => kind !== 'voter' || votersMin > 0);
    const votersMin = haveAllDeclared ? options.votersMin : expectedVotersMin(options, before.length);
    if (before.length - removed.length < votersMin) return `${votersMin} are declared or implied`;
    if (before.length % 2 === 0) return undefined;
    const isScaledIn = (voter: MemberId): boolean => wasLately(this.#scaledInAt, voter);
    if (before.length > 3 && removed.every(isScaledIn)) return undefined;
    // Two departing voters are a scale-in at once, if the cluster is larger than it was declared.
    const hasDeparted = (voter: MemberId): boolean => wasLately(this.#departedAt, voter);
    const isOversized = before.length - 2 >= Math.max(3, options.votersMin, options.declaredSize ?? 0);
    if (isOversized && removed.every(hasDeparted) && before.filter(hasDeparted).length >= 2) return undefined;
    const isVisible =
      options.faults.every((family) => VISIBLE_FAULTS.includes(family)) &&
      options.network.loss + options.network.lateness === 0;
    const isReplaced = removed.every((voter) =>
      before.some((other) => other !== voter && nodeIdOf(other) === nodeIdOf(voter)),
    );
    // A node that has returned without its data runs as a new member, so its old member is not running.
    if (isReplaced && !machines.some(({ process }) => process && removed.includes(process.cluster.self)))
      return undefined;
    const runs = (voter: MemberId): boolean => machines.some(({ process }) => process?.cluster.self === voter);
    const running = before.filter((voter) => runs(voter) && !wasLately(this.#awayAt, voter));
    if (isVisible && running.length > before.length / 2) return `${running.length} of them keep running`;
    return !isVisible || isReplaced || before.some(isStopping) ? undefined : 'no voter is stopping';
  }
}
