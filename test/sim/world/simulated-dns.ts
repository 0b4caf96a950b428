/** Simulates `--join` with a name that resolves to the running nodes of one cluster, like a headless service. */
import type { SimulatedProcess } from './process.ts';
import type { Machine, Simulation } from './simulation.ts';

const LOOKUP_MS_MAX = 1_000;

/** Resolves the name after a delay, and again until the node is ready. */
export function resolveJoinName(simulation: Simulation, machine: Machine, process: SimulatedProcess): void {
  simulation.at(simulation.now + simulation.chance.between(1, LOOKUP_MS_MAX), () => {
    if (!process.isUp) return;
    const addresses = simulation.machines
      .filter(({ isNeighbor }) => isNeighbor === machine.isNeighbor)
      .flatMap((other) => other.process?.endpoints.get('gossip') ?? []);
    process.receive({
      kind: 'discovered',
      gossip: addresses,
      searched: false,
      named: [{ name: 'service', addresses }],
    });
    if (simulation.view(machine)?.state !== 'Operational') resolveJoinName(simulation, machine, process);
  });
}
