/**
 * Tests drain, undrain and restart permits in simulated clusters of complete nodes. See ownership.md O-23 and
 * section 10.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterOutcome, ClusterRequest } from '../../src/core/cluster/messages.ts';
import { nodeIdOf } from '../../src/model/ids.ts';
import type { ShardMap } from '../../src/model/shards/shard-map.ts';
import { itInSoak } from '../support/soak-only.ts';
import { missing, missingVoters } from './checkers/health.ts';
import { followerOf, form, leaderOf, playScenario, whole } from './stories/scenarios.ts';
import type { Machine, Simulation } from './world/simulation.ts';
import { mustBecome } from './runs/swarm.ts';

/** Sends a request, and runs the simulation until the response arrives. */
function ask(simulation: Simulation, machine: Machine, request: ClusterRequest): string {
  let answer: ClusterOutcome | undefined;
  simulation.request(machine, request, (outcome) => {
    answer = outcome;
  });
  mustBecome(simulation, `an answer to ${request.kind}`, () => (answer === undefined ? 'none' : undefined), 20_000);
  return answer?.kind === 'refused' ? `${answer.code}: ${answer.reason}` : (answer?.kind ?? '');
}

const take = (machine: Machine, leaseMs = 60_000, holder: string = machine.nodeId): ClusterRequest => ({
  kind: 'takePermit',
  holder,
  node: machine.nodeId,
  leaseMs,
});

function holders(simulation: Simulation): (string | undefined)[] {
  return simulation.running().map((machine) => simulation.view(machine)?.restartPermit?.holder);
}

function owned(simulation: Simulation, machine: Machine): number {
  const map = simulation.view(leaderOf(simulation))?.shardMap;
  const index = map?.owners.findIndex(({ node }) => node === machine.nodeId) ?? -1;
  return map?.ownerOf.filter((owner) => owner === index).length ?? 0;
}

/** Counts the shards that change owner in all future maps. */
function countMoves(simulation: Simulation): () => number {
  let last = simulation.view(leaderOf(simulation))?.shardMap;
  let moves = 0;
  simulation.watchers.push((_process, event) => {
    if (event.kind !== 'shardMapChanged' || event.map.version <= (last?.version ?? 0)) return;
    const { map } = event;
    const nodeOf = (of: ShardMap | undefined, shard: number): string | undefined =>
      of?.owners[of.ownerOf[shard] ?? -1]?.node;
    for (let shard = 0; shard < map.shardCount; shard++) if (nodeOf(last, shard) !== nodeOf(map, shard)) moves += 1;
    last = map;
  });
  return () => moves;
}

function leave(simulation: Simulation, machine: Machine): void {
  let hasLeft = false;
  simulation.leave(machine, () => {
    hasLeft = true;
  });
  mustBecome(simulation, 'leaving', () => (hasLeft ? undefined : 'it is still there'), 21_000);
}

function play(name: string, voters: number, act: (simulation: Simulation) => void, seed = 7): void {
  playScenario(
    {
      name,
      options: { voters },
      play: (simulation) => {
        for (const machine of simulation.machines) machine.deployment = '1';
        form(simulation);
        act(simulation);
        return 0;
      },
    },
    seed,
  );
}

describe('a drain', () => {
  for (const who of ['follower', 'leader'] as const) {
    it(`O-23: removes all shards from the ${who}, and lasts across leader changes until it is undone`, () => {
      play('drain', 3, (simulation) => {
        const drained = who === 'leader' ? leaderOf(simulation) : followerOf(simulation);
        assert.equal(ask(simulation, drained, { kind: 'drain' }), 'done');
        assert.equal(owned(simulation, drained), 0);
        assert.equal(simulation.view(drained)?.state, 'Draining');
        ask(simulation, leaderOf(simulation), { kind: 'stepDown' });
        simulation.run(5_000);
        assert.equal(owned(simulation, drained), 0, 'the next leader gives it nothing either');
        assert.equal(ask(simulation, drained, { kind: 'undrain' }), 'done');
        whole(simulation, 'its share again', 3_000);
        assert.ok(owned(simulation, drained) > 0);
        assert.equal(ask(simulation, drained, { kind: 'undrain' }), 'done', 'again is no mistake');
      });
    });
  }

  it('fails if the node is undrained before it completes', () => {
    play('drain', 3, (simulation) => {
      const drained = followerOf(simulation);
      // No node can take over the shards, because the others are paused.
      for (const machine of simulation.running()) if (machine !== drained) machine.process?.pause(1_500, 'stopped');
      let answer = '';
      simulation.request(drained, { kind: 'drain' }, (outcome) => {
        answer = outcome.kind === 'refused' ? outcome.reason : outcome.kind;
      });
      simulation.run(100);
      assert.equal(ask(simulation, drained, { kind: 'undrain' }), 'done');
      assert.equal(answer, 'the drain was cancelled');
      whole(simulation, 'all as it was', 8_000);
    });
  });
});

describe('a restart permit', () => {
  it('has one holder at a time, is visible on all nodes, and can be released', () => {
    play('permit', 3, (simulation) => {
      const [a, b] = simulation.machines as [Machine, Machine, Machine];
      const leader = leaderOf(simulation);
      assert.equal(ask(simulation, leader, take(a)), 'done');
      simulation.run(300);
      assert.deepEqual(new Set(holders(simulation)), new Set([a.nodeId]));
      assert.match(
        ask(simulation, leader, take(b)),
        /^REFUSED: .* holds the permit for node .*; it expires in at most (60|59)s/,
      );
      assert.equal(ask(simulation, leader, take(a)), 'done', 'its holder may have it anew');
      assert.match(ask(simulation, leader, { kind: 'releasePermit', holder: b.nodeId }), /^REFUSED/);
      assert.equal(ask(simulation, leader, { kind: 'releasePermit', holder: a.nodeId }), 'done');
      assert.equal(ask(simulation, leader, { kind: 'releasePermit', holder: a.nodeId }), 'done', 'again is no mistake');
      assert.equal(ask(simulation, leader, take(b)), 'done');
      const other = simulation.running().find((machine) => machine !== leader) as Machine;
      assert.match(ask(simulation, other, take(b)), /^NOT_LEADER/);
    });
  });

  it('is granted to only one of two concurrent requesters', () => {
    play('permit', 3, (simulation) => {
      const leader = leaderOf(simulation);
      const answers: string[] = [];
      for (const machine of simulation.machines.slice(0, 2))
        simulation.request(leader, take(machine), (outcome) => {
          answers.push(outcome.kind === 'refused' ? `${outcome.code}: ${outcome.reason}` : outcome.kind);
        });
      simulation.run(2_000);
      assert.equal(answers.length, 2);
      assert.equal(answers.filter((answer) => answer === 'done').length, 1, answers.join());
      assert.equal(answers.filter((answer) => answer.startsWith('REFUSED')).length, 1, answers.join());
    });
  });

  it('survives the loss of the granting leader, and expires on time under the next one', () => {
    play('permit', 3, (simulation) => {
      const follower = followerOf(simulation);
      assert.equal(ask(simulation, leaderOf(simulation), take(follower, 10_000, 'operator')), 'done');
      const grantedAt = simulation.now;
      simulation.run(5_000);
      const fallen = leaderOf(simulation);
      simulation.crash(fallen, 'killed');
      mustBecome(simulation, 'going on', () => missing(simulation, 'gossip may lag'), 3_000);
      assert.deepEqual(new Set(holders(simulation)), new Set(['operator']));
      simulation.start(fallen);
      simulation.run(grantedAt + 9_800 - simulation.now);
      assert.deepEqual(new Set(holders(simulation)), new Set(['operator']));
      mustBecome(simulation, 'its end', () => holders(simulation).find((one) => one !== undefined), 1_000);
    });
  });

  itInSoak('ends when a scale-in has taken the vote of its node', () => {
    play('permit', 5, (simulation) => {
      const [first, second] = simulation.machines as [Machine, Machine];
      assert.equal(ask(simulation, leaderOf(simulation), take(first)), 'done');
      leave(simulation, first);
      simulation.run(30_000);
      assert.deepEqual(new Set(holders(simulation)), new Set([first.nodeId]), 'the node may be restarting');
      leave(simulation, second);
      mustBecome(simulation, 'its end', () => holders(simulation).find((one) => one !== undefined), 1_000);
    });
  });

  itInSoak('outlasts the vote of a node that is slow to restart', () => {
    play('permit', 5, (simulation) => {
      const slow = followerOf(simulation);
      assert.equal(ask(simulation, leaderOf(simulation), take(slow, 300_000)), 'done');
      leave(simulation, slow);
      simulation.run(55_000);
      assert.equal(missingVoters(simulation), undefined);
      assert.deepEqual(new Set(holders(simulation)), new Set([slow.nodeId]));
    });
  });

  itInSoak('ends when an operator has removed its stopped node, but not when a spare node has replaced it', () => {
    play('permit', 4, (simulation) => {
      const leader = leaderOf(simulation);
      const { voters } = simulation.view(leader)?.configuration ?? assert.fail();
      const isOtherVoter = (one: Machine): boolean => one !== leader && voters.map(nodeIdOf).includes(one.nodeId);
      const voter = simulation.machines.find(isOtherVoter) ?? assert.fail();
      simulation.run(2_000);
      assert.equal(ask(simulation, leader, take(voter)), 'done');
      leave(simulation, voter);
      simulation.run(10_000);
      assert.equal(missingVoters(simulation), undefined);
      assert.deepEqual(new Set(holders(simulation)), new Set([voter.nodeId]));
      assert.equal(ask(simulation, leader, { kind: 'removeNode', node: voter.nodeId }), 'done');
      mustBecome(simulation, 'its end', () => holders(simulation).find((one) => one !== undefined), 1_000);
    });
  });

  it('is denied while a voter is down or shards are moving, and granted afterward', () => {
    play('permit', 3, (simulation) => {
      const [a] = simulation.machines as [Machine];
      const leader = leaderOf(simulation);
      const away = simulation.running().find((machine) => machine !== leader) as Machine;
      simulation.crash(away, 'killed');
      simulation.run(500);
      assert.match(ask(simulation, leader, take(a)), /^REFUSED: /);
      simulation.run(10_000);
      assert.match(ask(simulation, leader, take(a)), /^REFUSED: voter .* is not alive/);
      simulation.start(away);
      mustBecome(
        simulation,
        'the permit',
        () => {
          const answer = ask(simulation, leaderOf(simulation), take(a));
          return answer === 'done' ? undefined : answer;
        },
        20_000,
      );
      mustBecome(simulation, 'all in their places', () => missing(simulation, 'gossip may lag'), 1_000);
      assert.equal(missingVoters(simulation), undefined);
    });
  });

  for (const how of ['gracefully', 'by SIGKILL'] as const) {
    itInSoak(
      `lets five nodes restart one at a time as a new deployment (stopped ${how}), and most shards move only once`,
      () => {
        play('rolling restart', 5, (simulation) => {
          const moves = countMoves(simulation);
          for (const machine of [...simulation.machines]) {
            const granted = (): string | undefined => {
              const leader = simulation.leader();
              if (leader === undefined) return 'nobody leads';
              const answer = ask(simulation, leader, take(machine));
              return answer === 'done' ? undefined : answer;
            };
            mustBecome(simulation, `a permit for ${machine.nodeId}`, granted, 60_000);
            mustBecome(simulation, 'all in their places', () => missing(simulation, 'gossip may lag'), 1_000);
            if (how === 'gracefully') leave(simulation, machine);
            else simulation.crash(machine, 'killed');
            simulation.run(1_000);
            assert.deepEqual(
              new Set(holders(simulation)),
              new Set([machine.nodeId]),
              'it lasts while the node is away',
            );
            machine.deployment = '2';
            simulation.start(machine);
            const isOver = (): string | undefined => holders(simulation).find((holder) => holder !== undefined);
            mustBecome(simulation, 'the end of the permit by itself', isOver, 40_000);
            assert.equal(missingVoters(simulation), undefined, 'it ends when the node votes again');
          }
          whole(simulation, 'even shares again', 3_000);
          const shards = simulation.view(leaderOf(simulation))?.shardMap?.shardCount ?? 0;
          // Each shard moves once, and the first node's shards move twice more.
          const most = shards + 2 * Math.ceil(shards / 5);
          assert.ok(moves() <= most, `${moves()} moves of ${shards} shards, and ${most} are enough`);
        });
      },
    );
  }
});

itInSoak(
  'a rolling update of ten nodes that starts each replacement first moves each shard once, as does the rollback',
  () => {
    playScenario(
      {
        name: 'rolling update',
        options: { voters: 3, nonVoters: 7, shards: 50 },
        play: (simulation) => {
          for (const machine of simulation.machines) machine.deployment = 'v1';
          form(simulation);
          // A node gets no shards until the leader knows its deployment.
          const findUneven = (): string | undefined =>
            simulation.running().find((one) => owned(simulation, one) !== 5)?.nodeId;
          mustBecome(simulation, 'an even spread', findUneven, 10_000);
          const moves = countMoves(simulation);
          for (const deployment of ['v2', 'v1']) {
            const before = moves();
            for (const old of simulation.running()) {
              const added = simulation.addMachine(old.kind);
              added.deployment = deployment;
              simulation.start(added);
              whole(simulation, `${added.nodeId} in its place`, 60_000);
              leave(simulation, old);
              whole(simulation, `all without ${old.nodeId}`, 60_000);
            }
            assert.equal(moves() - before, simulation.options.shards);
          }
          return 0;
        },
      },
      7,
    );
  },
);

describe('a node whose application is broken', () => {
  it('gets the restart permit, which a healthy node does not', () => {
    play('a rollback', 3, (simulation) => {
      const [leader, broken] = [leaderOf(simulation), followerOf(simulation)];
      ask(simulation, broken, { kind: 'setTags', tags: new Map([['fn.app', 'down']]) });
      mustBecome(simulation, 'the move', () => (owned(simulation, broken) === 0 ? undefined : 'not yet'), 20_000);
      simulation.run(2_000);
      assert.match(ask(simulation, leader, take(leader)), /the application on node \S+ is unhealthy/);
      assert.equal(ask(simulation, leader, take(broken)), 'done');
    });
  });
});
