/** The invariants that are checked in every run. Each has its own file in this directory. */
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import { CommittedLog } from './committed-log.ts';
import { DurablePromises } from './durable-promises.ts';
import { ElectionSafety } from './election-safety.ts';
import { KeptVotes } from './kept-votes.ts';
import { LeaderLeases } from './leader-leases.ts';
import { LamportTimes } from './lamport-times.ts';
import { MapHistory } from './map-history.ts';
import { ReleasedFirst } from './released-first.ts';
import { SingleOwner } from './single-owner.ts';
import type { SimulatedProcess } from '../world/process.ts';
import type { Simulation } from '../world/simulation.ts';

export interface Checker {
  /** Throws a {@link Violation} if the invariant is broken. */
  afterTurn?(simulation: Simulation, process: SimulatedProcess): void;
  onEvent?(simulation: Simulation, process: SimulatedProcess, event: NodeEvent): void;
}

export function makeCheckers(): Checker[] {
  return [
    new ElectionSafety(),
    new CommittedLog(),
    new DurablePromises(),
    new SingleOwner(),
    new LeaderLeases(),
    new MapHistory(),
    new ReleasedFirst(),
    new LamportTimes(),
    new KeptVotes(),
  ];
}
