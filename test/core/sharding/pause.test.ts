/** Tests that, while voluntary moves are paused, shards move only if their owner is gone or leaving. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Boot } from '../../../src/model/ids.ts';
import { DEFAULT_SHARD_SETTINGS } from '../../../src/model/shards/shard-settings.ts';
import { planShards } from '../../../src/core/sharding/placement/planner.ts';
import { node, Rig } from './rig.ts';

const ABC = ['a', 'b', 'c'].map((name): [string, number] => [name, 1]);

describe('a pause', () => {
  it('withholds shards from a new node until it ends', () => {
    const rig = new Rig();
    rig.propose(ABC.slice(0, 2), [0, 0, 0, 1, 1, 1]).commit();
    rig.step({ kind: 'paused', active: true });
    rig.lead().hear('b').hear('c');
    assert.deepEqual(rig.appended(), []);
    rig.step({ kind: 'paused', active: false });
    const proposal = rig.unapplied;
    assert.ok(proposal?.kind === 'shardPropose');
    assert.deepEqual([...proposal.ownerOf].sort(), [0, 0, 1, 1, 2, 2]);
  });

  it('lets a draining owner hand over its shards', () => {
    const rig = new Rig();
    rig.propose(ABC, [0, 0, 1, 1, 2, 2]).commit();
    rig.lead().hear('b').hear('c');
    rig.step({ kind: 'paused', active: true }).hear('b', { wantsShards: false });
    const proposal = rig.unapplied;
    assert.ok(proposal?.kind === 'shardPropose');
    assert.deepEqual(
      proposal.owners.map((owner) => owner.node),
      ['a', 'c'],
    );
  });

  it('takes no shards from remaining owners when other shards must move, even with a move cap', () => {
    const pair = (name: string): { node: ReturnType<typeof node>; boot: Boot } => ({
      node: node(name),
      boot: 1 as Boot,
    });
    const owners = ['a', 'b', 'c'].map((name, at) => ({ ...pair(name), workerId: at + 2 }));
    for (const moveCap of [0, 1]) {
      const plan = planShards({
        shardCount: 12,
        previous: { owners, ownerOf: Uint16Array.from([0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 2, 2]) },
        // `c` is gone, and `d` is new.
        candidates: ['a', 'b', 'd'].map(pair),
        settings: { ...DEFAULT_SHARD_SETTINGS, moveCap },
        workerIds: { last: 4 },
        isPaused: true,
      });
      const names = Array.from(plan?.ownerOf ?? [], (owner) => plan?.owners[owner]?.node);
      assert.equal(names.join(''), 'aaaaaabbbbdd');
    }
  });
});
