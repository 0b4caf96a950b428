/**
 * Tests simulated clusters that mix older and newer versions. Older nodes must never receive a log entry that they
 * cannot read. See docs/internals/raft.md 13.1.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { BASE_FEATURE, LAST_FEATURE } from '../../src/model/cluster/features.ts';
import { callStore, describeOutcome, putOperation, store } from '../core/cluster/kv/kv-calls.ts';
import { mustBecome } from './runs/swarm.ts';
import { form, leaderOf, playScenario, whole } from './stories/scenarios.ts';
import type { Machine, Simulation } from './world/simulation.ts';

function put(simulation: Simulation): string {
  return describeOutcome(callStore(simulation, leaderOf(simulation), store(putOperation('k', 'v'))));
}

function restart(simulation: Simulation, machine: Machine, reads: number): void {
  if (machine.process !== undefined) simulation.crash(machine, 'killed');
  machine.reads = reads;
  simulation.start(machine);
}

/** A real old node would stop at the entry that enables the feature. */
function keepsOut(simulation: Simulation, old: Machine, forMs: number): void {
  const took = simulation.runUntil(() => simulation.view(old)?.features?.[0]?.isOn === true, forMs);
  assert.equal(took, undefined, `${old.nodeId} got an entry that it cannot read`);
}

function mustName(simulation: Simulation, old: Machine, version: string): void {
  const advice = (): string => simulation.view(old)?.waiting?.advice ?? 'no advice';
  mustBecome(simulation, 'the advice to upgrade', () => (advice().includes(version) ? undefined : advice()), 20_000);
}

describe('a mixed-version cluster', () => {
  it('excludes older nodes once a feature is enabled, until they are upgraded', () => {
    const play = (simulation: Simulation): number => {
      form(simulation);
      const late = [simulation.addMachine('voter'), simulation.addMachine('non-voter')] as const;
      for (const old of late) restart(simulation, old, BASE_FEATURE);
      keepsOut(simulation, late[0], 3_000);
      simulation.crash(leaderOf(simulation), 'killed');
      keepsOut(simulation, late[1], 3_000);
      for (const old of late) mustName(simulation, old, '0.11.0');
      const { features, configuration } = simulation.view(leaderOf(simulation)) ?? {};
      assert.deepEqual([...(features?.[0]?.lagging ?? [])].sort(), late.map(({ nodeId }) => nodeId).sort());
      assert.deepEqual(configuration?.learners, []);
      assert.equal(put(simulation), 'done');
      for (const machine of simulation.machines)
        if (machine.process === undefined || late.includes(machine)) restart(simulation, machine, LAST_FEATURE);
      return whole(simulation, 'the upgrades', 30_000);
    };
    const options = { voters: 3, nonVoters: 1, votersWanted: 3, raisesTokens: true };
    playScenario({ name: 'two versions', options, play }, 5);
  });

  it('continues without a voter that lacks the base features, and never follows it', () => {
    const play = (simulation: Simulation): number => {
      form(simulation);
      const old = leaderOf(simulation);
      restart(simulation, old, BASE_FEATURE - 1);
      mustName(simulation, old, '0.11.0');
      const isFollowed = (): boolean => simulation.running().some((one) => simulation.view(one)?.leader === old.nodeId);
      simulation.run(5_000);
      assert.equal(simulation.runUntil(isFollowed, 10_000), undefined);
      assert.equal(put(simulation), 'done');
      restart(simulation, old, LAST_FEATURE);
      return whole(simulation, 'the upgrade', 30_000);
    };
    playScenario({ name: 'a voter that is too old', options: { voters: 3, votersWanted: 3 }, play }, 5);
  });
});
