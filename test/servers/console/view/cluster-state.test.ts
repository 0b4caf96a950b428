/** Tests the path from a node's view, through the messages to the console, to the console's cluster state. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { toClusterFacts, shardAt, shardsByOwner } from '../../../../src/servers/console/view/cluster-state.ts';
import { shardTotalText } from '../../../../src/servers/console/view/summary.ts';
import { diagnoseCluster } from '../../../../src/model/health/verdict.ts';
import { shardCounts } from '../../../../src/model/shards/shard-map.ts';
import { fakeShardMap, fakeView } from '../../../fake-node-handle.ts';
import { fakePicture, pictureOf } from './cluster-states.ts';

describe("the console's cluster state", () => {
  it('contains each shard with its owner, fencing token and standbys', () => {
    const map = { ...fakeShardMap(['n1', 'n2', 'n3'], 300), standbys: [new Uint16Array(300).fill(2)] };
    map.epochs[4] = 9_000_000_000_000;
    const picture = pictureOf({ ...fakeView({ id: 'n1', leader: 'n1' }), shardMap: map });
    const shown = picture.map;
    assert.ok(shown !== undefined);
    assert.deepEqual(shardCounts(shown), [100, 100, 100]);
    assert.deepEqual(shardAt(shown, 4), { shard: 4, owner: 'n2', epoch: 9_000_000_000_000, standbys: ['n3'] });
    assert.equal(shardAt(shown, 300), undefined);
  });

  it('provides the facts for the verdict', () => {
    const members = [{ name: 'n1' }, { name: 'n2', status: 'failed' as const }, { name: 'n3' }];
    const facts = toClusterFacts(fakePicture({ id: 'n1', leader: 'n1', members, shardCount: 99 }));
    assert.equal(facts.unserved, 33);
    assert.deepEqual(
      facts.members.map(({ name, isVoter }) => [name, isVoter]),
      [
        ['n1', true],
        ['n2', true],
        ['n3', true],
      ],
    );
    assert.equal(diagnoseCluster(facts)[0].severity, 'fault');
  });

  it('counts the old and the new shards during a resize', () => {
    const members = [{ name: 'n1' }, { name: 'n2', status: 'failed' as const }, { name: 'n3' }];
    const shardMap = { ...fakeShardMap(['n1', 'n2'], 300), shardCount: 100, nextShardCount: 200 };
    const picture = pictureOf({ ...fakeView({ id: 'n1', leader: 'n1', members }), shardMap });
    const map = picture.map ?? assert.fail();
    assert.match(diagnoseCluster(toClusterFacts(picture))[0].text, /^150 of 300 shards are not served/);
    assert.equal(shardTotalText(map), '300 old and new shards');
    assert.equal(shardAt(map, 100), undefined);
  });

  it('counts a voter that is unknown to gossip as lost', () => {
    const view = fakeView({ id: 'n1', leader: 'n1' });
    const facts = toClusterFacts(pictureOf({ ...view, members: view.members.filter(({ name }) => name !== 'n3') }));
    assert.deepEqual(facts.members.at(-1), {
      name: 'n3',
      status: '',
      isVoter: true,
      diskSpace: '',
      unfitReason: '',
      isOwner: true,
    });
  });
});

it("the shard map's cells are grouped by owner, with the moved shards last, and without those of a resize", () => {
  const map = { shardCount: 6, ownerOf: Uint16Array.of(2, 0, 2, 0, 0, 2, 1, 1) };
  assert.deepEqual(shardsByOwner(map, [0, 3]), [1, 4, 3, 2, 5, 0]);
});
