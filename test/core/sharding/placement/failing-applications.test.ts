/** Tests that shards follow application health, unless most applications fail at the same time. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Boot, NodeId } from '../../../../src/model/ids.ts';
import { ApplicationHealth } from '../../../../src/core/sharding/placement/failing-applications.ts';
import type { Candidates } from '../../../../src/core/sharding/leases/grants.ts';
import type { NodeTraits } from '../../../../src/core/sharding/messages.ts';
import { node, Rig } from '../rig.ts';

const pair = (name: string): { node: NodeId; boot: Boot } => ({ node: node(name), boot: 1 as Boot });

/** Tracks which of the owners `abc` and the new node `d` are eligible for shards after each step. */
class Cluster {
  readonly health = new ApplicationHealth();
  now = 0;

  may(states: Readonly<Record<string, NodeTraits['application']>>, owners = 'abc'): string {
    const eligible = [...'abcd'].map(pair);
    const candidates: Candidates = {
      eligible,
      statuses: [...owners].map(() => 'candidate'),
      nextChangeAt: Number.POSITIVE_INFINITY,
    };
    const traits = new Map(
      Object.entries(states).map(([name, application]) => [node(name), { weight: 1, zone: '', application }]),
    );
    const maps = [...owners].map((name, workerId) => ({ ...pair(name), workerId }));
    const heeded = this.health.filterCandidates(candidates, maps, traits, this.now);
    const leaving = heeded.statuses.filter((status) => status === 'leaving').length;
    return heeded.eligible.map((one) => one.node).join('') + (leaving > 0 ? ` -${leaving}` : '');
  }
}

describe('failing applications', () => {
  it('lose their shards, and get none until they are healthy', () => {
    const cluster = new Cluster();
    assert.equal(cluster.may({}), 'abcd');
    assert.equal(cluster.may({ a: 'doubt', d: 'starting' }), 'abc');
    assert.equal(cluster.may({ a: 'down', d: 'starting' }), 'bc -1');
    assert.equal(cluster.may({ a: 'down' }, 'bcd'), 'bcd');
    assert.equal(cluster.health.spared, undefined);
  });

  it('keep their shards while most are failing, and for a grace period while the last ones recover', () => {
    const cluster = new Cluster();
    assert.equal(cluster.may({ a: 'down', b: 'doubt', c: 'doubt' }), 'abcd');
    assert.deepEqual(cluster.health.spared, { failing: 3, of: 4 });
    assert.equal(cluster.may({ a: 'down', b: 'down', c: 'down', d: 'down' }), 'abc');
    cluster.now = 10_000;
    assert.equal(cluster.may({ c: 'down' }), 'abcd');
    cluster.now = 40_000;
    assert.equal(cluster.may({ c: 'down' }), 'abd -1');
    assert.equal(cluster.health.spared, undefined);
  });

  it('keep all shards if no other node can take them', () => {
    const cluster = new Cluster();
    assert.equal(cluster.may({ a: 'starting', b: 'starting', c: 'starting', d: 'starting' }, ''), 'abcd');
  });
});

describe('sharding: the leader', () => {
  it('moves the shards of a failing application with an ordinary map', () => {
    const rig = new Rig();
    rig
      .propose(
        ['a', 'b', 'c'].map((name) => [name, 1]),
        [0, 0, 1, 1, 2, 2],
      )
      .commit();
    rig.lead().hear('b').hear('c');
    const traits = (application: NodeTraits['application']): ReadonlyMap<NodeId, NodeTraits> =>
      new Map([[node('b'), { weight: 1, zone: '', application }]]);
    rig.step({ kind: 'traits', nodes: traits('doubt') });
    assert.equal(rig.appended().length, 0);
    rig.step({ kind: 'traits', nodes: traits('down') });
    const proposal = rig.unapplied;
    assert.ok(proposal?.kind === 'shardPropose');
    assert.deepEqual(
      proposal.owners.map((owner) => owner.node),
      ['a', 'c'],
    );
  });
});
