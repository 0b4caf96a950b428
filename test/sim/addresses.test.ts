/**
 * Tests simulated clusters in which machines change addresses while their nodes are running. This must not cause a
 * failure, an election or the removal of a voter.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { budget } from '../budget.ts';
import { missing } from './checkers/health.ts';
import { followerOf, form, leaderOf, playScenario } from './stories/scenarios.ts';
import type { Machine, Simulation } from './world/simulation.ts';
import { mustBecome } from './runs/swarm.ts';

const SEEDS = budget({ quick: 1, full: 3, long: 30 });
/** The time for gossip to spread a new address, which is a few gossip intervals. */
const ADDRESS_SPREAD_MS = 3_000;

/** Changes the addresses of these machines, and waits until all nodes know the new ones. */
function move(simulation: Simulation, machines: readonly Machine[]): void {
  for (const machine of machines) simulation.move(machine);
  const unheard = (): string | undefined => {
    for (const { nodeId, process } of machines) {
      const host = process?.endpoints.get('gossip')?.host;
      const late = simulation.running().find((other) => {
        const members = simulation.view(other)?.members ?? [];
        return members.find(({ name }) => name === nodeId)?.address.host !== host;
      });
      if (late !== undefined) return `${late.nodeId} has not heard of the new address of ${nodeId}`;
    }
    return missing(simulation);
  };
  mustBecome(simulation, 'everybody at the new addresses', unheard, ADDRESS_SPREAD_MS);
}

describe('simulated clusters: address changes', () => {
  it('cause no failure or election, whether machines (including the leader) move one by one or two at a time', () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      playScenario(
        {
          name: 'addresses',
          options: { voters: 5, nonVoters: 1 },
          play: (simulation) => {
            form(simulation);
            let failed = 0;
            simulation.watchers.push((_process, { kind }) => {
              if (kind === 'memberFailed') failed += 1;
            });
            for (const machine of simulation.machines) move(simulation, [machine]);
            move(simulation, [leaderOf(simulation), followerOf(simulation)]);
            assert.equal(failed, 0, 'nobody is called dead for it');
            return 0;
          },
        },
        seed,
      );
    }
  });
});
