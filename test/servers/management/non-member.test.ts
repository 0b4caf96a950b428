/** Tests a non-member's forwarding, and readers of a node that has just started, with fake nodes on loopback. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { describe, it, type TestContext } from 'node:test';
import { StoppedError } from '../../../src/api/handle-errors.ts';
import {
  type ClusterMember,
  connectKv,
  connectManagement,
  type NodeStatus,
  openClusterReader,
} from '../../../src/client.ts';
import type { Boot, LogIndex, NodeId } from '../../../src/model/ids.ts';
import { DEFAULT_SHARD_SETTINGS } from '../../../src/model/shard-settings.ts';
import { EMPTY_CONFIGURATION } from '../../../src/model/log.ts';
import { Upstream } from '../../../src/servers/management/non-member/upstream.ts';
import { type FakeMember, FakeNodeHandle, fakeMember, fakeView } from '../../fake-node-handle.ts';
import { until } from '../../support/until.ts';
import { type ClusterOfTwo, clusterOfTwo, LOOPBACK, type ServedNode, serve } from './cluster-of-two.ts';
import { unevenView } from './uneven-cluster.ts';

async function serveNonMember(t: TestContext, { leader }: ClusterOfTwo): Promise<ServedNode> {
  const self = fakeMember({ name: 'web', raft: '', tags: { 'fn.role': 'non-member' } });
  const node = await serve(
    new FakeNodeHandle({
      ...fakeView({ id: 'web', leader: 'n1' }),
      kind: 'non-member',
      role: 'NonMember',
      leader: undefined,
      shardMap: undefined,
      configuration: EMPTY_CONFIGURATION,
      members: [...leader.handle.view().members.map((member) => ({ ...member, raft: '' as const })), self],
    }),
  );
  t.after(() => node.server.close());
  return node;
}

/** Makes a relay to the leader the only voter that `nonMember` knows. Returns a function that cuts its connections. */
async function relayToLeader(t: TestContext, nonMember: ServedNode, { leader }: ClusterOfTwo): Promise<() => void> {
  const sockets: Socket[] = [];
  const relay = createServer((socket) => {
    sockets.push(socket);
    pipeline(socket, connect(leader.server.endpoint), socket, () => undefined);
  });
  await once(relay.listen(LOOPBACK), 'listening');
  t.after(() => relay.close());
  const management = { ...LOOPBACK, port: (relay.address() as AddressInfo).port };
  nonMember.handle.change({ members: [fakeMember({ name: 'n1', management })] });
  return () => {
    for (const socket of sockets) socket.destroy();
  };
}

describe('a non-member', () => {
  for (const [what, message] of [
    ['stops', /the voter has stopped/],
    ['disconnects', /may still take effect/],
  ] as const)
    it(`does not repeat a change if the voter ${what} before it responds`, async (t) => {
      await using cluster = await clusterOfTwo();
      const nonMember = await serveNonMember(t, cluster);
      const disconnect = await relayToLeader(t, nonMember, cluster);
      const stepDown = t.mock.fn(() => {
        if (what === 'disconnects') disconnect();
        throw new StoppedError('the voter has stopped');
      });
      cluster.leader.handle.answers.stepDown = stepDown;
      using client = await connectManagement(nonMember.address);
      await assert.rejects(client.stepDown(), message);
      assert.equal(stepDown.mock.callCount(), 1);
    });

  it('uses the voters only while it is asked, with one watch for all watchers', async (t) => {
    await using cluster = await clusterOfTwo();
    const { address } = await serveNonMember(t, cluster);
    const total = (field: 'connectionsAccepted' | 'streams'): number =>
      cluster.leader.server.stats()[field] + cluster.follower.server.stats()[field];
    using client = await connectManagement(address);
    await client.endpoints();
    assert.equal(total('connectionsAccepted'), 0);
    const watches = Array.from({ length: 10 }, () => client.watch());
    for (const { value } of await Promise.all(watches.map((watch) => watch.next())))
      assert.equal(value?.kind === 'status' && value.status.leaderId, 'n1');
    assert.equal(total('streams'), 1);
    await Promise.all(watches.map((watch) => watch.return()));
    await until(() => total('streams') === 0);
  });

  it("reports the cluster's state as a voter does, in calls and in a watch, but under its own name", async (t) => {
    await using cluster = await clusterOfTwo([
      { name: 'n3', status: 'failed' },
      { name: 'n4', raft: 'Staging' },
    ]);
    const { term, pendingVersion, timing } = unevenView('n1');
    const index = 50 as LogIndex;
    const node = 'n2' as NodeId;
    for (const { handle } of [cluster.leader, cluster.follower])
      handle.change({
        ...{ term, minVoters: 5, shrunkFrom: 7, pendingVersion, timing },
        restartPermit: { holder: 'ann', node, boot: 1 as Boot, leaseMs: 300_000, index },
        pauses: [{ holder: 'ann', reason: 'backup', endsAt: 75_000, voters: 3, index }],
        shardSettings: { ...DEFAULT_SHARD_SETTINGS, balance: 'load', pins: [{ from: 1, to: 2, node }] },
      });
    const nonMember = await serveNonMember(t, cluster);
    nonMember.handle.change({ members: nonMember.handle.view().members.filter(({ name }) => name !== 'n3') });
    const read = async (address: string): Promise<unknown[]> => {
      using client = await connectManagement(address);
      const ofStatus = (status: NodeStatus): unknown[] => [
        ...[status.term, status.leaderId, status.voterCount, status.learnerCount, status.minVoters, status.shrunkFrom],
        ...[
          status.mapVersion,
          status.pendingVersion,
          status.restartPermit,
          status.pauses,
          status.timing,
          status.waiting,
        ],
      ];
      const ofMembers = (members: readonly ClusterMember[]): string[] =>
        members.filter(({ name }) => name !== 'web').map(({ name, role, raftState }) => `${name} ${role} ${raftState}`);
      const { nodeId, ...map } = await client.shardMap();
      const { status } = await client.status();
      assert.equal(nodeId, status.nodeId);
      const facts: unknown[] = [ofStatus(status), ofMembers((await client.members()).members), map];
      for await (const change of client.watch()) {
        if (change.kind === 'synced') break;
        facts.push(
          change.kind === 'status'
            ? ofStatus(change.status)
            : change.kind === 'members'
              ? ofMembers(change.members)
              : change,
        );
      }
      return facts;
    };
    assert.deepEqual(await read(nonMember.address), await read(cluster.leader.address));
    using client = await connectManagement(nonMember.address);
    await client.releaseRestartPermit('ann');
    assert.equal((await client.takeRestartPermit({ node: 'n2' })).holder, 'n2');
    await assert.rejects(client.releaseRestartPermit(), /n2 has the permit/);
    assert.deepEqual(cluster.leader.handle.calls.at(-1)?.input, { holder: 'web' });
    assert.equal(nonMember.server.stats().forwarded, 6);
  });

  it('tries voters before other nodes, and only those that are running and belong to its cluster', async (t) => {
    await using cluster = await clusterOfTwo();
    const { handle } = await serveNonMember(t, cluster);
    const [n1, n2] = [cluster.leader.server.endpoint, cluster.follower.server.endpoint];
    const chosen = async (...members: FakeMember[]): Promise<string> => {
      handle.change({ members: members.map((member) => fakeMember(member)) });
      using upstream = new Upstream(handle, undefined);
      return await upstream.find().then(({ name }) => name, String);
    };
    const first = { name: 'n1', management: n1 };
    const nonVoter = { name: 'n2', management: n2, tags: { 'fn.role': 'non-voter' } };
    assert.equal(await chosen({ ...first, status: 'failed' }, nonVoter), 'n2');
    assert.equal(await chosen({ ...first, tags: { 'fn.cid': 'B'.repeat(22) } }, nonVoter), 'n2');
    assert.match(await chosen(), /gossip knows of no live one/);
    assert.match(await chosen({ ...first, management: n2 }), /n1: the node at its address is not a member/);
    assert.match(
      await chosen({ name: 'n9', tags: { 'fn.role': 'non-voter' } }, { name: 'n1' }),
      /n1: it does not publish/,
    );
  });

  it('relays calls to the store, unless it has a Raft port through which it can make them', async (t) => {
    await using cluster = await clusterOfTwo();
    const { address, server, handle } = await serveNonMember(t, cluster);
    handle.change({ endpoints: new Map([['ep.serf', { host: '10.0.0.2', port: 7946 }]]) });
    await cluster.follower.server.close();
    await using kv = connectKv(address);
    await kv.put('a', '1');
    assert.ok(cluster.leader.handle.calls.some(({ name }) => name === 'kv'));
    const { forwarded } = server.stats();
    handle.change({ endpoints: new Map([['ep.raft', { host: '10.0.0.2', port: 7947 }]]) });
    const caller = { address: '127.0.0.1:5', certificate: undefined, sent: () => 'a token' };
    await server.callLocally({ method: 'funk.v1.Kv/Range', request: { key: Buffer.from('a') }, caller });
    assert.deepEqual([handle.calls.map(({ name }) => name), server.stats().forwarded], [['kv'], forwarded]);
  });

  it('does not connect its plaintext callers to voters that require TLS', async (t) => {
    await using cluster = await clusterOfTwo();
    const { address, handle } = await serveNonMember(t, cluster);
    const members = handle
      .view()
      .members.map((one) => ({ ...one, tags: new Map(one.tags).set('fn.plain', 'refused') }));
    handle.change({ members });
    using client = await connectManagement(address);
    await assert.rejects(client.shardMap(), /it requires TLS/);
  });

  it('prefers a voter with a leader, and then returns what is left', async (t) => {
    await using cluster = await clusterOfTwo();
    cluster.follower.handle.change({ leader: undefined });
    using client = await connectManagement((await serveNonMember(t, cluster)).address);
    const maps = await Promise.all(Array.from({ length: 100 }, () => client.shardMap({ ownersOnly: true })));
    assert.ok(maps.every(({ map, mayBeStale }) => map !== null && !mayBeStale));
    assert.equal((await client.members()).members[0]?.role, 'Leader');
    const watch = client.watch();
    await watch.next();

    await cluster.leader.server.close();
    assert.equal((await client.shardMap({ ownersOnly: true })).mayBeStale, true);
    for await (const change of watch) if (change.kind === 'status' && change.status.leaderId === '') break;

    await cluster.follower.server.close();
    await assert.rejects(client.shardMap(), /this non-member cannot reach a voter/);
    assert.match((await client.status()).status.problems[0] ?? '', /cannot reach a voter/);
    assert.equal((await client.members()).members[0]?.role, 'Unknown');
  });
});

describe('a reader', () => {
  it('keeps the members that a new node has not found yet, for a limited time', async () => {
    await using cluster = await clusterOfTwo([{ name: 'web', raft: '', tags: { 'ep.shop': '127.0.0.1:80' } }]);
    const { leader, follower } = cluster;
    await using reader = openClusterReader(leader.address);
    await reader.waitForEndpoint('shop');
    const members = follower.handle.view().members.filter(({ name }) => name !== 'web');
    follower.handle.change({
      members: members.map((member) => ({ ...member, knownSince: follower.handle.now() - 29_900 })),
    });
    const sizes: number[] = [];
    reader.subscribe(() => reader.watched === follower.address && sizes.push(reader.endpoints('shop').size));
    await leader.server.close();
    await until(() => sizes.includes(0));
    assert.equal(sizes[0], 1);
  });

  it('keeps the same member list while only other things change', async () => {
    await using cluster = await clusterOfTwo();
    await using reader = openClusterReader(cluster.leader.address);
    const { members } = await reader.ready();
    cluster.leader.handle.change({ leader: undefined });
    cluster.leader.handle.emit({ kind: 'warning', text: 'the view has changed' });
    await until(() => reader.leader === undefined);
    assert.equal(reader.members, members);
  });
});
