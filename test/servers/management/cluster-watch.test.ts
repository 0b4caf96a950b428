/** Tests watching a cluster from outside, using the management servers of fake nodes on loopback. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { afterEach, describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '../../../src/base/random.ts';
import { ClusterWatch } from '../../../src/client/cluster-watch.ts';
import { toShardMapModel } from '../../../src/client/watched-cluster.ts';
import { shardMapMessage } from '../../../src/servers/management/node-messages.ts';
import type { ClusterState } from '../../../src/model/node/cluster-source.ts';
import { formatEndpoint } from '../../../src/model/endpoint.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { FakeNodeHandle, fakeShardMap, fakeView } from '../../fake-node-handle.ts';
import { until } from '../../support/until.ts';
import { clusterOfTwo, type ServedNode, serve } from './cluster-of-two.ts';

const open: (() => Promise<void>)[] = [];

afterEach(async () => {
  while (open.length > 0) await open.pop()?.();
});

function startWatch(contacts: readonly string[], clusterName?: string): ClusterWatch {
  const watch = new ClusterWatch({ contacts: () => contacts, random: new SeededRandom(7), clusterName });
  open.push(() => watch.close());
  watch.start();
  return watch;
}

/** Resolves with the first cluster state that satisfies `fits`. */
async function seen(watch: ClusterWatch, fits: (picture: ClusterState) => boolean): Promise<ClusterState> {
  let end: () => void = () => undefined;
  try {
    return await new Promise<ClusterState>((resolve, reject) => {
      const late = setTimeout(() => reject(new Error(`never seen: ${watch.stats().lastError?.message}`)), 8_000);
      const look = (): void => {
        const picture = watch.clusterState();
        if (picture === undefined || !fits(picture)) return;
        clearTimeout(late);
        resolve(picture);
      };
      end = watch.subscribe(look);
      look();
    });
  } finally {
    end();
  }
}

async function twoNodes(): Promise<{ readonly leader: ServedNode; readonly follower: ServedNode }> {
  const cluster = await clusterOfTwo();
  open.push(async () => await cluster[Symbol.asyncDispose]());
  return cluster;
}

describe('an external cluster watch', () => {
  it('includes the members, leader and shard map in its first state', async () => {
    const { leader } = await twoNodes();
    const watch = startWatch([leader.address]);
    assert.equal(watch.clusterState(), undefined);
    const { clusterName, clusterId, members, leader: led, shardMap } = await seen(watch, () => true);
    assert.deepEqual([clusterName, clusterId, led], ['demo', 'AAAAAAAAAAAAAAAAAAAAAA', 'n1']);
    assert.deepEqual(
      members.map(({ name, status }) => `${name} ${status}`),
      ['n1 alive', 'n2 alive', 'n3 failed'],
    );
    assert.deepEqual(members[0]?.address, { host: '10.0.0.1', port: 7946 });
    assert.equal(members[0]?.tags.get('ep.raft'), '10.0.0.1:7947');
    assert.deepEqual(shardMap, leader.handle.view().shardMap);
    assert.equal(watch.stats().watched, leader.address);
  });

  it('reports changes, and returns the same object while nothing changes', async () => {
    const { leader } = await twoNodes();
    const watch = startWatch([leader.address]);
    const first = await seen(watch, () => true);
    assert.equal(watch.clusterState(), first);
    const map = fakeShardMap(['n1'], 100, 80);
    leader.handle.change({ shardMap: map, leader: 'n2' as NodeId });
    leader.handle.emit({ kind: 'shardMapChanged', map });
    const next = await seen(watch, (picture) => picture.shardMap?.version === 80);
    assert.deepEqual([next.leader, next.shardMap], ['n2', map]);
    assert.notEqual(first.shardMap?.version, 80, 'a picture that was shown never changes');
  });

  it('reports no leader when all nodes are down, and keeps the rest of the state', async () => {
    const { leader, follower } = await twoNodes();
    const watch = startWatch([leader.address, follower.address]);
    await seen(watch, (picture) => picture.leader === 'n1');
    await Promise.all([leader.server.close(), follower.server.close()]);
    const left = await seen(watch, (picture) => picture.leader === undefined);
    assert.deepEqual([left.members.length, left.shardMap !== undefined], [3, true]);
  });

  it('fails over without a gap when the watched node dies', async () => {
    const { leader, follower } = await twoNodes();
    const watch = startWatch([leader.address]);
    await seen(watch, () => true);
    const counts: number[] = [];
    watch.subscribe(() => counts.push(watch.clusterState()?.members.length ?? 0));
    await leader.server.close();
    follower.handle.change({ leader: 'n2' as NodeId });
    follower.handle.emit({ kind: 'leaseGained' });
    assert.equal(watch.clusterState()?.members.length, 3);
    await seen(watch, (picture) => picture.leader === 'n2');
    assert.equal(watch.stats().watched, follower.address);
    assert.deepEqual([...new Set(counts)], [3]);
  });

  it('tries a contact with a host name without waiting for every known node to time out', async () => {
    const members = [];
    let attempts = 0;
    for (let index = 0; index < 4; index++) {
      const silent = createServer((socket) => {
        attempts += 1;
        open.push(async () => void socket.destroy());
      });
      await once(silent.listen(0, '127.0.0.1'), 'listening');
      open.push(async () => void silent.close());
      const { port } = silent.address() as AddressInfo;
      members.push({ name: `n${index}`, tags: { 'ep.clusterfunk.management': `127.0.0.1:${port}` } });
    }
    const first = await serve(new FakeNodeHandle(fakeView({ id: 'n0', leader: 'n0', members })));
    const moved = await serve(new FakeNodeHandle(fakeView({ id: 'n9', leader: 'n9', members: [{ name: 'n9' }] })));
    open.push(() => moved.server.close());
    const contacts = [first.address];
    const watch = startWatch(contacts);
    await seen(watch, () => true);
    contacts[0] = moved.address.replace('127.0.0.1', 'localhost');
    await first.server.close();
    await seen(watch, ({ leader }) => leader === 'n9');
    assert.ok(attempts > 0 && attempts < members.length, `${attempts} known nodes were tried`);
  });

  it('falls back to its contact addresses when all known nodes are down', async () => {
    const { leader, follower } = await twoNodes();
    const contacts = [leader.address];
    const watch = startWatch(contacts);
    await seen(watch, () => true);
    await Promise.all([leader.server.close(), follower.server.close()]);
    await sleep(300);
    assert.equal(watch.stats().watched, undefined);
    assert.equal(watch.clusterState()?.members.length, 3, 'the last picture stays');
    const reborn = await serve(new FakeNodeHandle(fakeView({ id: 'n9', leader: 'n9', members: [{ name: 'n9' }] })));
    open.push(() => reborn.server.close());
    contacts[0] = reborn.address;
    const picture = await seen(watch, ({ members }) => members.length === 1);
    assert.equal(picture.leader, 'n9');
  });

  it('ignores nodes of a cluster with a different name', async () => {
    const { leader } = await twoNodes();
    const stranger = await serve(new FakeNodeHandle({ ...fakeView({ id: 's1', leader: 's1' }), clusterName: 'other' }));
    open.push(() => stranger.server.close());
    const watch = startWatch([stranger.address, leader.address], 'demo');
    assert.equal((await seen(watch, () => true)).clusterName, 'demo');
    assert.equal(watch.stats().watched, leader.address);
  });

  it('does not replace a newer map with one from a lagging node', async () => {
    const { leader, follower } = await twoNodes();
    const map = fakeShardMap(['n1'], 100, 80);
    leader.handle.change({ shardMap: map });
    const watch = startWatch([leader.address]);
    await seen(watch, (picture) => picture.shardMap?.version === 80);
    await leader.server.close();
    follower.handle.change({ leader: 'n2' as NodeId });
    await seen(watch, (picture) => picture.leader === 'n2');
    assert.equal(watch.clusterState()?.shardMap?.version, 80);
    // A different cluster with the same name has its own map versions, so its lower version is accepted.
    follower.handle.change({ clusterId: 'BBBBBBBBBBBBBBBBBBBBBA' as never });
    follower.handle.emit({ kind: 'leaseGained' });
    const other = await seen(watch, (picture) => picture.clusterId === 'BBBBBBBBBBBBBBBBBBBBBA');
    assert.equal(other.shardMap?.version, 40);
  });

  it('moves away from a non-member if other nodes are available', async () => {
    const { leader, follower } = await twoNodes();
    const members = [
      { name: 'n1', management: leader.server.endpoint },
      { name: 'n2', management: follower.server.endpoint },
      { name: 'seed', raft: '' as const, tags: { 'fn.role': 'non-member' } },
    ];
    const view = fakeView({ id: 'seed', members });
    const seed = await serve(
      new FakeNodeHandle({ ...view, kind: 'non-member', shardMap: undefined, leader: undefined }),
    );
    open.push(() => seed.server.close());
    const watch = startWatch([seed.address]);
    const first = await seen(watch, () => true);
    assert.deepEqual([first.leader, first.shardMap?.shardCount], ['n1', 100]);
    const whole = await seen(watch, () => watch.stats().watched !== seed.address);
    assert.equal(whole.leader, 'n1');
    assert.ok(
      [formatEndpoint(leader.server.endpoint), formatEndpoint(follower.server.endpoint)].includes(
        watch.stats().watched ?? '',
      ),
    );
  });

  it('ends its stream on the node when it is closed', async () => {
    const { leader } = await twoNodes();
    const watching = startWatch([leader.address]);
    await seen(watching, () => true);
    const before = leader.handle.listenerCount - 1;
    await watching.close();
    await until(() => leader.server.stats().streams === 0);
    assert.equal(leader.handle.listenerCount, before);
  });
});

describe('a shard map decoded from a message', () => {
  it('equals the original', () => {
    const map = fakeShardMap(['a', 'b', 'c'], 1_000, 70);
    assert.deepEqual(toShardMapModel(shardMapMessage(map, { parts: 'all' }) as never), map);
  });

  it('is undefined if its parts are inconsistent', () => {
    const whole = shardMapMessage(fakeShardMap(['a', 'b'], 10), { parts: 'all' });
    assert.equal(toShardMapModel({ ...whole, ownerOf: [] } as never), undefined);
    assert.equal(toShardMapModel({ ...whole, epochs: [1] } as never), undefined);
    assert.equal(toShardMapModel({ ...whole, ownerOf: Array.from({ length: 10 }, () => 2) } as never), undefined);
  });
});
