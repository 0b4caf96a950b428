/**
 * Tests which of two clusters with the same name continues, the record of replaced clusters, and the advice to
 * operators.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { ReplicatedState, replacedMember } from '../../../../src/core/cluster/replica/replicated-state.ts';
import { conflictAdvice } from '../../../../src/core/cluster/identity/conflict-advice.ts';
import { prevails } from '../../../../src/core/cluster/identity/merge-rules.ts';
import type { ClusterClaim } from '../../../../src/model/cluster/cluster-claim.ts';
import type { ClusterId, LogIndex, NodeId, Term } from '../../../../src/model/ids.ts';
import { encodeCommand } from '../../../../src/wire/command/command.ts';
import { NO_LOCATIONS } from '../fake-context.ts';

const [A, B, C] = ['A', 'B', 'C'].map((letter) => letter.repeat(22) as ClusterId) as [ClusterId, ClusterId, ClusterId];

function claim(clusterId: ClusterId, changes: Partial<ClusterClaim> = {}): ClusterClaim {
  const size = { voters: 1, learners: 0, hasKeys: true, mapIndex: 9, highestEpoch: 9, revision: 0, lowestEpoch: 5 };
  return { clusterId, isLed: true, ...size, replaces: [], yieldsTo: undefined, ...changes };
}

describe('the rule that decides which of two clusters continues', () => {
  it('gives the same result on both sides, for any two claims', async () => {
    const parts = fc.record({
      voters: fc.nat({ max: 3 }),
      learners: fc.nat({ max: 1 }),
      hasKeys: fc.boolean(),
      contents: fc.constantFrom('new', 'shards', 'data', undefined),
      mapIndex: fc.nat({ max: 3 }),
      replaces: fc.subarray([A, B, C]),
    });
    await fc.assert(
      fc.property(
        parts,
        parts,
        (one, other) => prevails(claim(A, one), claim(B, other)) !== prevails(claim(B, other), claim(A, one)),
      ),
    );
  });

  it('prefers data to a new cluster, unless either cluster does not state its contents', () => {
    const large = { voters: 3, hasKeys: false };
    assert.ok(prevails(claim(A, { contents: 'data' }), claim(B, { ...large, contents: 'new' })));
    assert.ok(prevails(claim(B, { ...large, contents: 'new' }), claim(A)));
    assert.ok(prevails(claim(B, { ...large, contents: 'new' }), claim(A, { contents: 'shards' })));
    assert.ok(prevails(claim(B, large), claim(A, { contents: 'data' })));
  });

  it('compares, in order: forced replacement, voters, learners, keys, the index of the map and ID', () => {
    const order: readonly Partial<ClusterClaim>[] = [
      { replaces: [A] },
      { voters: 3 },
      { learners: 1 },
      { hasKeys: true },
      { mapIndex: 10 },
    ];
    const weak = claim(A, { hasKeys: false });
    for (const [at, strong] of order.entries()) {
      const rest = Object.assign({}, ...order.slice(at + 1)) as Partial<ClusterClaim>;
      assert.ok(prevails(claim(B, { hasKeys: false, ...strong }), { ...weak, ...rest }), JSON.stringify(strong));
    }
    assert.ok(prevails(claim(A), claim(B)));
  });
});

describe('a cluster that was forced as a replacement for others', () => {
  it('records them in its log, in a form that every version can read, separately from removed members', () => {
    const state = new ReplicatedState();
    const members = [replacedMember(A), 'n1@0123456789abcdef', replacedMember(B)] as ReturnType<
      typeof replacedMember
    >[];
    for (const [at, member] of members.entries())
      state.apply({
        index: (at + 1) as LogIndex,
        term: 1 as Term,
        kind: 'command',
        data: encodeCommand({ kind: 'exclude', member }),
      });
    assert.deepEqual(state.replaces, [A, B]);
    const again = new ReplicatedState();
    again.restore(state.metaFor(C), state.image(new Uint8Array(0)));
    assert.deepEqual(again.replaces, [A, B]);
  });
});

describe('the advice when two clusters meet', () => {
  const conflict = { theirs: B, node: 'n2' as NodeId, gossip: { host: '10.0.0.2', port: 7946 }, since: 0 };

  it('is a command that can be pasted into a shell, with the data directory and a join address', () => {
    const advice = conflictAdvice(
      { ...conflict, survivor: 'theirs' },
      { ours: A, dataDir: "/srv/Node's data", locations: NO_LOCATIONS },
    );
    assert.match(advice, /`funknode recover rejoin "\/srv\/Node's data" --yes`/);
    assert.match(advice, /--join 10\.0\.0\.2:7946$/);
  });

  it('is simply to restart the node if it keeps its data in memory', () => {
    const advice = conflictAdvice(
      { ...conflict, gossip: undefined, survivor: 'theirs' },
      { ours: A, dataDir: undefined, locations: NO_LOCATIONS },
    );
    assert.doesNotMatch(advice, /recover rejoin/);
    assert.match(advice, /restart it with --join/);
  });
});
