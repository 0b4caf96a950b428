import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ShardId } from '../../../src/model/ids.ts';
import { budget } from '../../budget.ts';
import { Application, type ApplicationMistake } from './model/application.ts';
import { Cluster, runSeed } from './model/cluster.ts';
import type { Member } from './model/member.ts';
import { PLANTED, plant, WITH_APPLICATIONS } from './model/mistakes.ts';

const SEEDS = budget({ quick: 20, full: 200, long: 20_000 });
/**
 * The planted bugs that random faults expose quickly, with the maximum number of seeds for each. The others have their
 * own step tests.
 */
const BUDGETS: Readonly<Record<string, number>> = {
  'O-1: old owners keep serving while a map is pending': 10,
  'O-2: a grant counts from its receipt': 150,
  'O-7: winners start on the proposal': 10,
  'O-9: granting without a leader lease': 10,
  'O-13: a new boot is trusted without a lock': 30,
  'O-13: a lock on another directory is trusted': 200,
  'O-14: a new leader does not wait for old leases to expire': 30,
  'O-17: any acknowledgement will do': 10,
  'O-24: a holder uses the lease that the cluster was created with': 60,
  'O-26: a change to a shorter lease is completed immediately': 60,
  'O-36: an application exits with its node': 200,
  'O-36: an application stops with its node': 200,
  "O-36: an application's lease ends with its node's leadership": 10,
  'O-38: a closed stream is trusted': 200,
  'section 1: an owner is known by its id alone': 30,
  'section 1: nobody looks for a suspended guest': 60,
};
/** Planted bugs that the model also finds, but too rarely to check in every run. */
const RARE_BUDGETS: Readonly<Record<string, number>> = {
  'O-11: no floor': 600,
  "O-35: an application's lease counts from its receipt": 2_000,
  'section 1: no margin for clocks that run apart': 600,
};

describe('sharding: the model', () => {
  it(`maintains SO-1 to SO-10 through ${SEEDS} runs with random faults, and recovers after each`, (t) => {
    let elections = 0;
    let commits = 0;
    for (let seed = 1; seed <= SEEDS; seed++) {
      try {
        const report = runSeed({ seed });
        elections += report.elections;
        commits += report.commits;
      } catch (cause) {
        throw new Error(`seed ${seed}: ${cause instanceof Error ? cause.message : String(cause)}`, { cause });
      }
    }
    t.diagnostic(`${elections} elections, ${commits} maps`);
    assert.ok(elections > 2 * SEEDS && commits > 3 * SEEDS, 'the storms are storms');
  });

  it('maintains them while the lease changes in both directions (O-24 to O-27)', () => {
    for (let seed = 1; seed <= SEEDS / 4; seed++)
      assert.doesNotThrow(() => runSeed({ seed, changesTiming: true }), `seed ${seed}`);
  });

  it('maintains them, and SO-11, if half of the releases are slow', () => {
    for (let seed = 1; seed <= SEEDS / 4; seed++)
      assert.doesNotThrow(() => runSeed({ seed, config: { releaseTimeoutMs: 2_000 }, calmMs: 6_500 }), `seed ${seed}`);
  });

  it('maintains them, and SO-12, with attached applications (O-34 to O-38)', () => {
    for (let seed = 1; seed <= SEEDS / 4; seed++)
      assert.doesNotThrow(() => runSeed({ seed, ...WITH_APPLICATIONS, changesTiming: seed % 4 === 0 }), `seed ${seed}`);
  });

  it('O-37: does not let an application finish its work on a shard that moved while its node was cut off', () => {
    const seeds = Array.from({ length: 10 }, (_, seed) => seed + 1);
    assert.ok(!seeds.some((seed) => overlapsAfterPartition(seed, undefined)));
    assert.ok(seeds.some((seed) => overlapsAfterPartition(seed, 'releasesLostShards')));
  });

  it('replays a seed exactly', () => {
    assert.deepEqual(runSeed({ seed: 77 }), runSeed({ seed: 77 }));
  });

  for (const [id, victim, limitMs] of [
    ['C-2', 'the leader', 1_000],
    ['C-1', 'a follower', 1_030],
    ['C-1', 'a non-voter', 1_030],
  ] as const) {
    it(`${id}: serves all shards within ${limitMs} ms after ${victim} is killed, and never interrupts the other shards`, (t) => {
      const times: number[] = [];
      for (let seed = 1; seed <= 30; seed++) times.push(killOne(seed, victim));
      times.sort((a, b) => a - b);
      t.diagnostic(`median ${times[15]?.toFixed(0)} ms, most ${times[29]?.toFixed(0)} ms`);
      assert.ok((times[29] as number) <= limitMs, `${times[29]} ms`);
    });
  }

  for (const [mistake, seedsMax] of Object.entries(
    budget({ quick: {}, full: BUDGETS, long: { ...BUDGETS, ...RARE_BUDGETS } }),
  )) {
    it(`finds the planted bug ${mistake}`, () => {
      assert.ok(PLANTED.includes(mistake), 'the mistake is planted');
      const found = firstSeed(mistake, seedsMax);
      assert.ok(found !== undefined, `not found in ${seedsMax} seeds`);
    });
  }
});

/**
 * Returns the time until all shards were served again. Throws if a shard that did not have to move was ever unserved.
 */
function killOne(seed: number, victim: 'the leader' | 'a follower' | 'a non-voter'): number {
  const cluster = new Cluster({ seed });
  cluster.quiet();
  assert.ok(cluster.untilServed() <= 1_000, 'a cluster of five forms within a second');
  cluster.timeline.runUntil(3_000 + ((seed * 37) % 200));
  const isLeader = (member: Member): boolean => member.consensus.leading !== undefined;
  const killed = cluster.members().find((member) => {
    if (victim === 'the leader') return isLeader(member);
    return victim === 'a follower' ? member.isVoter && !isLeader(member) : !member.isVoter;
  });
  assert.ok(killed !== undefined);
  const moving = cluster.served().filter((shard) => killed.owns(shard as ShardId) !== undefined);
  const start = cluster.timeline.now;
  const unmoved = cluster.served().filter((shard) => !moving.includes(shard));
  cluster.kill(killed);
  while (cluster.served().length < unmoved.length + moving.length && cluster.timeline.now < start + 5_000) {
    cluster.timeline.runUntil(cluster.timeline.now + 1);
    const here = cluster.served();
    const lost = unmoved.filter((shard) => !here.includes(shard));
    assert.deepEqual(lost, [], `seed ${seed}: shards that did not move are served all the while`);
  }
  return cluster.timeline.now - start;
}

function overlapsAfterPartition(seed: number, mistake: ApplicationMistake | undefined): boolean {
  const cluster = new Cluster({ seed, config: { releaseTimeoutMs: 2_000 } });
  const { timeline, network, voters } = cluster;
  cluster.quiet();
  timeline.runUntil(2_000);
  const member = cluster.members().find(({ isVoter }) => !isVoter) as Member;
  const application = new Application(timeline, member, 1, mistake, () => undefined);
  timeline.runUntil(3_000);
  for (const voter of voters) network.cut(member.name, voter);
  // With one node fewer, this one does not get the same shards back.
  cluster.kill(cluster.members().find((other) => !other.isVoter && other !== member) as Member);
  timeline.runUntil(4_300);
  network.heal();
  const others = cluster.members().filter((other) => other !== member);
  while (timeline.now < 5_000) {
    timeline.runUntil(timeline.now + 5);
    if (application.served().some((shard) => others.some((other) => other.owns(shard) !== undefined))) return true;
  }
  return false;
}

function firstSeed(mistake: string, budget: number): number | undefined {
  for (let seed = 1; seed <= budget; seed++) {
    try {
      runSeed({ seed, ...plant(mistake) });
    } catch {
      return seed; // An invariant was violated, which is the expected result here.
    }
  }
  return undefined;
}
