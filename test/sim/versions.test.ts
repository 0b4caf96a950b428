/**
 * Tests simulated clusters that mix older and newer versions. Older nodes must never receive a log entry that they
 * cannot read. See docs/internals/raft.md 13.1.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../src/base/bytes.ts';
import { featureNumber } from '../../src/model/cluster/features.ts';
import type { StoreResponse } from '../../src/model/kv/store-request.ts';
import { encodeCommand } from '../../src/wire/command/command.ts';
import { missingVoters } from './checkers/health.ts';
import { form, leaderOf, playScenario, split, whole } from './stories/scenarios.ts';
import type { Machine, Simulation } from './world/simulation.ts';
import { mustBecome } from './runs/swarm.ts';

/** Writes a key through the given node, as an etcd client would. */
function put(simulation: Simulation, machine: Machine): StoreResponse {
  let answer: StoreResponse | undefined;
  const operation = { kind: 'put', key: utf8('k'), value: utf8('v'), prevKv: false } as const;
  machine.process?.callStore({ kind: 'store', operation, consistency: 'linearizable' }, (told) => {
    answer = told;
  });
  mustBecome(simulation, 'an answer', () => (answer === undefined ? 'none' : undefined), 10_000);
  return answer as unknown as StoreResponse;
}

function refusalOf(answer: StoreResponse): string {
  return answer.kind === 'refused' ? `${answer.code}: ${answer.reason}` : answer.kind;
}

function upgrade(simulation: Simulation, machine: Machine): void {
  if (machine.process !== undefined) simulation.crash(machine, 'killed');
  machine.reads = 1;
  simulation.start(machine);
  whole(simulation, `the upgrade of ${machine.nodeId}`, 20_000);
}

const isOn = (simulation: Simulation, machine: Machine): boolean | undefined =>
  simulation.view(machine)?.features?.[0]?.isOn;

/**
 * Asserts that an old node never applies an entry that enables a feature, because a real old node would stop at that
 * entry.
 */
function keepsOut(simulation: Simulation, old: Machine, forMs: number): void {
  const took = simulation.runUntil(() => isOn(simulation, old) === true, forMs);
  assert.equal(took, undefined, `${old.nodeId} got an entry that it cannot read`);
}

describe('a mixed-version cluster', () => {
  it('rejects requests that older nodes cannot read, and excludes older nodes once the feature is enabled', () => {
    const play = (simulation: Simulation): number => {
      const [first, second, third, follower] = simulation.machines as [Machine, Machine, Machine, Machine];
      for (const old of [second, third, follower]) old.reads = 0;
      form(simulation);
      const reason = refusalOf(put(simulation, first));
      for (const { nodeId } of [second, third, follower])
        assert.match(reason, new RegExp(`^OLD_MEMBER.* ${nodeId} at \\S+:7946 runs`));
      upgrade(simulation, second);
      upgrade(simulation, third);
      simulation.crash(follower, 'killed');
      const statusOf = (): string | undefined =>
        simulation.view(leaderOf(simulation))?.members.find(({ name }) => name === follower.nodeId)?.status;
      mustBecome(simulation, 'failing', () => (statusOf() === 'failed' ? undefined : statusOf()), 20_000);
      assert.match(
        refusalOf(put(simulation, first)),
        new RegExp(`: ${follower.nodeId} at \\S+:7946 ran an older version and is down: `),
      );
      upgrade(simulation, follower);
      assert.equal(put(simulation, first).kind, 'done');

      const late = simulation.addMachine('voter');
      const lateFollower = simulation.addMachine('non-voter');
      for (const old of [late, lateFollower]) {
        old.reads = 0;
        simulation.start(old);
      }
      keepsOut(simulation, late, 3_000);
      simulation.crash(leaderOf(simulation), 'killed');
      keepsOut(simulation, lateFollower, 3_000);
      assert.deepEqual(
        [late, lateFollower].map((old) => simulation.view(old)?.state),
        ['Joining', 'Joining'],
      );
      const { features, configuration } = simulation.view(leaderOf(simulation)) ?? {};
      assert.deepEqual([...(features?.[0]?.lagging ?? [])].sort(), [late.nodeId, lateFollower.nodeId].sort());
      assert.deepEqual(configuration?.learners, []);
      assert.equal(put(simulation, leaderOf(simulation)).kind, 'done');
      for (const machine of simulation.machines) machine.reads = 1;
      for (const old of [late, lateFollower]) simulation.crash(old, 'killed');
      for (const machine of simulation.machines) if (machine.process === undefined) simulation.start(machine);
      return whole(simulation, 'the last upgrades', 30_000);
    };
    playScenario({ name: 'two versions', options: { voters: 3, nonVoters: 1, votersWanted: 3 }, play }, 5);
  });

  it('gates features in the same way when a standalone etcd stores the log', () => {
    const play = (simulation: Simulation): number => {
      const [first, second] = simulation.machines as [Machine, Machine];
      second.reads = 0;
      form(simulation);
      assert.match(refusalOf(put(simulation, first)), new RegExp(`^OLD_MEMBER.* ${second.nodeId} at \\S+:7946 runs`));
      upgrade(simulation, second);
      assert.equal(put(simulation, first).kind, 'done');
      assert.equal(isOn(simulation, second), true);
      return 0;
    };
    playScenario({ name: 'two versions and etcd', options: { voters: 2, hasEtcd: true }, play }, 5);
  });

  it('discards a feature that an isolated leader enabled, and continues with an older node', () => {
    const play = (simulation: Simulation): number => {
      for (const machine of simulation.machines) machine.settings = { shardHash: 'crc64' };
      form(simulation);
      const alone = leaderOf(simulation);
      split(simulation, [alone]);
      const operation = { kind: 'put', key: utf8('k'), value: utf8('v'), prevKv: false } as const;
      alone.process?.callStore({ kind: 'store', operation, consistency: 'linearizable' }, () => undefined);
      const late = simulation.addMachine('non-voter');
      late.reads = 0;
      split(simulation, [alone]);
      simulation.start(late);
      const leader = (): string | undefined => simulation.view(late)?.leader;
      const isNew = (): boolean => leader() !== undefined && leader() !== alone.nodeId;
      mustBecome(simulation, 'another leader', () => (isNew() ? undefined : 'none'), 20_000);
      const enabling = Buffer.from(encodeCommand({ kind: 'feature', number: featureNumber('store') }));
      const hasEntry = (): boolean => alone.directory.written.entries.some(({ data }) => enabling.equals(data));
      assert.ok(hasEntry(), 'the isolated leader has enabled the feature in its log');
      simulation.network.heal();
      whole(simulation, 'healing', 20_000);
      mustBecome(simulation, 'voters', () => missingVoters(simulation), 60_000);
      for (const machine of simulation.running()) assert.equal(isOn(simulation, machine), false);
      assert.match(refusalOf(put(simulation, alone)), new RegExp(`^OLD_MEMBER.* ${late.nodeId} at \\S+:7946 runs`));
      return 0;
    };
    playScenario({ name: 'a lonely leader', options: { voters: 3, votersWanted: 3 }, play }, 6);
  });
});
