/** Tests the turns that have only store traffic (raft.md 12.7), by passing inputs to the cores of a formed cluster. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import type { Cluster } from '../../../src/core/cluster/cluster.ts';
import type { ClusterEffect, ClusterInput } from '../../../src/core/cluster/messages.ts';
import { nodeIdOf, type RequestId } from '../../../src/model/ids.ts';
import { quietOptions } from '../../sim/runs/options.ts';
import type { SimulatedProcess } from '../../sim/world/process.ts';
import { form } from '../../sim/stories/scenarios.ts';
import { Simulation } from '../../sim/world/simulation.ts';
import { Trace } from '../../sim/world/trace.ts';

const PUT: ClusterInput = {
  kind: 'storeRequests',
  requests: [
    {
      requestId: 1_000_000 as RequestId,
      request: {
        kind: 'mutate',
        mutation: { kind: 'put', key: utf8('key'), value: utf8('value'), prevKv: false },
        session: undefined,
      },
    },
  ],
};

/** A node whose disk completes each write in the next turn, and whose timer fires only on request. */
class DrivenNode {
  readonly cluster: Cluster;
  now: number;

  constructor({ cluster, clock }: SimulatedProcess) {
    this.cluster = cluster;
    this.now = clock.monotonic();
  }

  /** Returns the effects of a turn and of the turns for its writes. */
  turn(...inputs: readonly ClusterInput[]): ClusterEffect[] {
    const effects: ClusterEffect[] = [];
    this.cluster.turn(inputs, this.now, effects);
    const written = effects.flatMap((effect) => (effect.kind === 'persist' ? [effect.batch.batchSeq] : []));
    return [...effects, ...written.flatMap((batchSeq) => this.turn({ kind: 'persisted', batchSeq }))];
  }

  /** Passes on the frames for this node in one turn. */
  receive(effects: readonly ClusterEffect[]): ClusterEffect[] {
    const frames = effects.filter((effect) => effect.kind === 'sendPeer').filter(({ to }) => to === this.cluster.self);
    return this.turn(...frames.map(({ bytes }) => ({ kind: 'peerFrame', bytes }) as const));
  }
}

/** Returns the voters, starting with the leader. */
function formed(voters: number): [DrivenNode, ...DrivenNode[]] {
  const simulation = new Simulation(quietOptions(1, { voters, isOneMachine: true }), new Trace());
  for (let i = 0; i < voters; i++) simulation.addMachine('voter');
  form(simulation);
  simulation.run(3_000);
  const nodes = simulation.processes().map((process) => new DrivenNode(process));
  const leader = nodes.find(({ cluster }) => cluster.raftStatus?.role === 'leader') ?? assert.fail('no leader');
  return [leader, ...nodes.filter((node) => node !== leader)];
}

const kindsOf = (effects: readonly ClusterEffect[]): string[] => effects.map(({ kind }) => kind);

describe('a turn with only store traffic', () => {
  it('costs a write an append, an acknowledgement and a commit notice, even if a renewal is due', () => {
    const [leader, follower = assert.fail()] = formed(3);
    const appends = leader.turn(PUT);
    assert.deepEqual(kindsOf(appends), ['sendPeer', 'sendPeer', 'persist']);
    follower.now += 110;
    const acknowledgement = follower.receive(appends);
    assert.deepEqual(kindsOf(acknowledgement), ['persist', 'sendPeer']);
    const notices = leader.receive(acknowledgement);
    assert.deepEqual(kindsOf(notices), ['sendPeer', 'sendPeer', 'storeResponses']);
    assert.deepEqual(follower.receive(notices), []);
    assert.equal(follower.cluster.revision, leader.cluster.revision);
  });

  it('delivers successive writes to a watch on the slower follower although no time passes', () => {
    const [leader, fast = assert.fail(), slow = assert.fail()] = formed(3);
    /** Exchanges frames until there are none, and returns the number of deliveries to watches. */
    const settle = (effects: readonly ClusterEffect[]): number => {
      const next = [fast, slow, leader].flatMap((node) => (effects.length === 0 ? [] : node.receive(effects)));
      return kindsOf(effects).filter((kind) => kind === 'kvWatched').length + (next.length === 0 ? 0 : settle(next));
    };
    settle(leader.turn(PUT));
    const request = { key: utf8('key'), rangeEnd: utf8(''), startRevision: leader.cluster.revision + 1, prevKv: false };
    settle(slow.turn({ kind: 'kvWatches', changes: [{ kind: 'open', watch: 1, request }] }));
    assert.deepEqual(
      Array.from({ length: 5 }, () => settle(leader.turn(PUT))),
      [1, 1, 1, 1, 1],
    );
  });

  it('asks for no echo of a forwarded write or its response', () => {
    const [leader, follower = assert.fail()] = formed(3);
    const forwarded = follower.turn(PUT);
    const response = leader.receive(follower.receive(leader.receive(forwarded)));
    const modes = [...forwarded, ...response].flatMap((effect) => (effect.kind === 'sendPeer' ? [effect.when] : []));
    assert.deepEqual(modes, ['routine', 'routine', 'routine', 'routine']);
    assert.ok(kindsOf(follower.receive(response)).includes('storeResponses'));
  });

  it('does not keep a leader from renewing its lease if its timer never gets to fire', () => {
    const [leader] = formed(1);
    for (let i = 0; i < 2_000; i++, leader.now += 1) {
      assert.ok(leader.cluster.mayServeUntil > leader.now + 100, `the lease is about to end after ${i} ms`);
      assert.ok(kindsOf(leader.turn(PUT)).includes('storeResponses'));
    }
  });

  it('O-4: ends the leader lease if an acknowledgement completes a transfer', () => {
    const [leader, follower = assert.fail()] = formed(3);
    const appends = leader.turn(PUT);
    const request = { kind: 'stepDown', to: nodeIdOf(follower.cluster.self) } as const;
    leader.turn({ kind: 'request', requestId: 1_000_001 as RequestId, request });
    leader.turn();
    assert.ok(leader.cluster.mayServeUntil > leader.now);
    leader.receive(follower.receive(appends));
    assert.ok(leader.cluster.mayServeUntil <= leader.now);
  });
});
