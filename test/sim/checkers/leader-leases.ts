/** Checks I-33 (raft.md 7.4): at any instant of true time, a cluster has at most one valid leader lease. */
import type { Checker } from './checkers.ts';
import type { SimulatedProcess } from '../world/process.ts';
import type { Simulation } from '../world/simulation.ts';
import { Violation } from './violation.ts';

export class LeaderLeases implements Checker {
  afterTurn(simulation: Simulation, process: SimulatedProcess): void {
    if (!holdsLeaderLease(process)) return;
    for (const other of simulation.processes()) {
      if (other === process || other.cluster.clusterId !== process.cluster.clusterId) continue;
      if (holdsLeaderLease(other))
        throw new Violation(
          `I-33: ${process.name} (term ${process.cluster.raftStatus?.term}) and ${other.name} (term ${other.cluster.raftStatus?.term}) hold the leader lease`,
        );
    }
  }
}

function holdsLeaderLease(process: SimulatedProcess): boolean {
  const standing = process.cluster.raftStatus;
  return standing?.role === 'leader' && process.holdingNow < standing.leaderLeaseUntil;
}
