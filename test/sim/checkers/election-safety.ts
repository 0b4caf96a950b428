/** Checks I-1 and Raft §5.2: a cluster never has more than one leader in a term. */
import type { Checker } from './checkers.ts';
import type { SimulatedProcess } from '../world/process.ts';
import type { Simulation } from '../world/simulation.ts';
import { Violation } from './violation.ts';

export class ElectionSafety implements Checker {
  readonly #leaderOf: Map<string, string> = new Map();

  afterTurn(_simulation: Simulation, process: SimulatedProcess): void {
    const raftState = process.cluster.raftStatus;
    if (raftState === undefined || raftState.role !== 'leader') return;
    const key = `${process.cluster.clusterId}/${raftState.term}`;
    const self = process.cluster.self;
    const first = this.#leaderOf.get(key);
    if (first === undefined) this.#leaderOf.set(key, self);
    else if (first !== self) throw new Violation(`I-1: term ${raftState.term} was led by ${first} and by ${self}`);
  }
}
