/** Tests a non-member's forwarding, and readers of a node that has just started, with fake nodes on loopback. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { describe, it, type Mock, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { RefusedError, StoppedError } from '../../../src/api/handle-errors.ts';
import {
  type ClusterMember,
  connectKv,
  connectManagement,
  type NodeStatus,
  openClusterReader,
} from '../../../src/client.ts';
import type { Boot, LogIndex, NodeId } from '../../../src/model/ids.ts';
import { selectorId } from '../../../src/model/shards/node-selector.ts';
import { DEFAULT_SHARD_SETTINGS } from '../../../src/model/shards/shard-settings.ts';
import { EMPTY_CONFIGURATION } from '../../../src/model/cluster/log.ts';
import { FollowedView } from '../../../src/servers/management/non-member/followed-view.ts';
import { Upstream } from '../../../src/servers/management/non-member/upstream.ts';
import type { ManagementServerOptions } from '../../../src/servers/management/server-options.ts';
import { type FakeMember, FakeNodeHandle, fakeMember, fakeShardMap, fakeView } from '../../fake-node-handle.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { until } from '../../support/until.ts';
import { type ClusterOfTwo, clusterOfTwo, LOOPBACK, type ServedNode, serve } from './cluster-of-two.ts';
import { unevenView } from './uneven-cluster.ts';

type Fields = Record<string, unknown>;

async function serveNonMember(
  t: TestContext,
  { leader }: ClusterOfTwo,
  options: Partial<ManagementServerOptions> = {},
): Promise<ServedNode> {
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
    options,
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

/** Lengthens the timeouts after which a non-member gives up on a voter, which a busy machine could exceed. */
function lengthenTimeouts(t: TestContext): Mock<(run: () => void, ms: number) => NodeJS.Timeout> {
  const real = setTimeout;
  const longer = (run: () => void, ms: number, ...args: []): NodeJS.Timeout =>
    real(run, ms >= 250 && ms <= 3_000 ? 20_000 : ms, ...args);
  return t.mock.method(globalThis, 'setTimeout', longer) as never;
}

/** Calls a method in-process. Returns the response, or the text of the refusal. */
async function callOn({ server }: ServedNode, method: string, request: object = {}, token?: string): Promise<Fields> {
  const caller = { address: '127.0.0.1:5', certificate: undefined, sent: () => token };
  const result = await server.callLocally({ method, request, caller });
  return result.kind === 'refused' ? { refused: result.text } : (result.response as Fields);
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
    lengthenTimeouts(t);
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
    lengthenTimeouts(t);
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
        shardSettings: {
          ...DEFAULT_SHARD_SETTINGS,
          version: index,
          balance: 'load',
          pins: [{ from: 1, to: 2, node }],
          nodeWeights: new Map([[node, 2]]),
          avoided: [{ from: 3, to: 4, node: selectorId('disk=hdd') as NodeId }],
        },
        shardMap: { ...fakeShardMap(['n1', 'n2']), shardHash: 'murmur3' },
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
    lengthenTimeouts(t);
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
    assert.equal(await chosen({ ...nonVoter, name: 'n9' }, first), 'n1');
    assert.equal(cluster.follower.server.stats().connectionsAccepted, 0);
    assert.match(
      await chosen({ ...first, tags: { 'ep.serf': '10.0.0.9:7946' } }),
      /only reachable from its own machine/,
    );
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

  it("serves clusterfunk's methods under its own name, with errors in the response", async (t) => {
    lengthenTimeouts(t);
    await using cluster = await clusterOfTwo();
    const node = await serveNonMember(t, cluster);
    const call = (on: ServedNode, name: string): Promise<Fields> => callOn(on, `managepb.ClusterManagement/${name}`);
    assert.deepEqual(await call(node, 'GetStatus'), {
      ...(await call(cluster.leader, 'GetStatus')),
      ...{ localNodeId: 'web', localRole: 'NonMember', serfNodeCount: 3 },
    });
    assert.deepEqual(await call(node, 'ListShards'), { ...(await call(cluster.leader, 'ListShards')), nodeId: 'web' });
    await call(node, 'AddNode');
    assert.equal(node.server.stats().requests.at(-1)?.code, 'INVALID');
    node.handle.enter('Stopping');
    assert.equal((await call(node, 'GetStatus'))['shardCount'], 0);

    const alone = await serveNonMember(t, cluster);
    alone.handle.change({ members: [] });
    assert.match(JSON.stringify((await call(alone, 'ListShards'))['error']), /cannot reach a voter/);
    const { error, leaderNodeId, created } = await call(alone, 'GetStatus');
    assert.deepEqual([error, leaderNodeId, Number(created)], [null, '', 17e17]);
  });

  it('handles what concerns its own certificate, and forwards what has a token', async (t) => {
    await using cluster = await clusterOfTwo();
    const secured = await serveNonMember(t, cluster, { identity: new TestAuthority().node('web', 'non-member') });
    const plain = await serveNonMember(t, cluster);
    const isForwarded = async (node: ServedNode, method: string, request: object, token?: string): Promise<boolean> => {
      node.handle.change({ members: [], endpoints: new Map([['ep.raft', LOOPBACK]]) });
      return /cannot reach a voter/.test(JSON.stringify(await callOn(node, `funk.v1.${method}`, request, token)));
    };
    const key = Buffer.from('a');
    assert.equal(await isForwarded(secured, 'Security/WhoAmI', {}), false);
    assert.equal(await isForwarded(plain, 'Security/WhoAmI', {}), true);
    assert.equal(await isForwarded(secured, 'Security/IssueCertificate', {}), false);
    assert.equal(await isForwarded(secured, 'Security/IssueCertificate', { token: 'a token' }), true);
    assert.equal(await isForwarded(secured, 'Kv/Range', { key }), false);
    assert.equal(await isForwarded(secured, 'Kv/Range', { key }, 'a token'), true);
  });

  it('repeats a read once if the voter is stopping, but not if it refuses', async (t) => {
    await using cluster = await clusterOfTwo();
    const node = await serveNonMember(t, cluster);
    for (const [error, calls] of [
      [new StoppedError('stopping'), 2],
      [new RefusedError('not now'), 1],
    ] as const) {
      const planShards = t.mock.fn(() => Promise.reject(error));
      cluster.leader.handle.answers.planShards = planShards;
      assert.deepEqual(
        [await callOn(node, 'funk.v1.Node/PlanShards'), planShards.mock.callCount()],
        [{ refused: error.message }, calls],
      );
    }
  });

  it('waits 1.5 s for a silent voter before it reports its own status, and then only 0.1 s', async (t) => {
    await using cluster = await clusterOfTwo();
    const node = await serveNonMember(t, cluster);
    t.mock.method(Upstream.prototype, 'find', () => new Promise(() => undefined));
    t.mock.timers.enable({ apis: ['setTimeout'] });
    for (const waitMs of [1_500, 100]) {
      let problems: unknown;
      void callOn(node, 'funk.v1.Node/GetStatus').then(({ status }) => (problems = (status as Fields)['problems']));
      for (const [ms, expected] of [
        [0, /^undefined$/],
        [waitMs - 1, /^undefined$/],
        [1, /no response from a voter in time/],
      ] as const) {
        t.mock.timers.tick(ms);
        await nextTurn();
        assert.match(String(problems), expected);
      }
    }
    t.mock.timers.reset();
  });

  it('keeps its voter until that fails or loses its leader, and closes idle connections', async (t) => {
    await using cluster = await clusterOfTwo();
    const { handle } = await serveNonMember(t, cluster);
    using upstream = new Upstream(handle, undefined);
    const real = performance.now.bind(performance);
    let skippedMs = 0;
    t.mock.method(performance, 'now', () => real() + skippedMs);
    const timers = lengthenTimeouts(t);
    const findLater = (): ReturnType<Upstream['find']> => {
      skippedMs += 500;
      return upstream.find();
    };
    const search = upstream.find();
    assert.equal(upstream.find(), search);
    const first = await search;
    const [used, other] = first.name === 'n1' ? [cluster.leader, cluster.follower] : [cluster.follower, cluster.leader];
    handle.change({ members: handle.view().members.filter(({ name }) => name === first.name) });
    for (let i = 0; i < 3; i++) await findLater();
    assert.deepEqual([used.server.stats().requests[0]?.count, used.server.stats().connectionsAccepted], [4, 1]);

    handle.change({ members: cluster.leader.handle.view().members });
    used.handle.change({ state: 'Stopping' });
    const second = await findLater();
    assert.deepEqual([second.name, second.hasLeader], [other.handle.view().id, true]);
    await until(() => used.server.stats().connections === 0);
    other.handle.change({ isRemoved: true });
    other.handle.monotonicMs += 500;
    upstream.forget(second);
    assert.equal((await upstream.find()).hasLeader, false);

    const onIdle = timers.mock.calls.findLast((call) => call.arguments[1] === 10_000)?.arguments[0];
    onIdle?.();
    await until(() => used.server.stats().connections + other.server.stats().connections === 0);
    upstream[Symbol.dispose]();
    await assert.rejects(upstream.find(), StoppedError);
    assert.throws(() => first.connect(), StoppedError);
  });

  it('keeps the last state for its watchers, without a leader, when no voter is left', async (t) => {
    lengthenTimeouts(t);
    await using cluster = await clusterOfTwo();
    const node = await serveNonMember(t, cluster);
    node.handle.change({ members: node.handle.view().members.filter(({ name }) => name === 'n1') });
    using upstream = new Upstream(node.handle, undefined);
    const followed = new FollowedView(node.handle, upstream);
    const seen: string[] = [];
    const state = (): string => `${followed.handle.view().leader} ${followed.handle.view().shardMap?.version}`;
    const listeners = node.handle.listenerCount;
    const unsubscribe = followed.handle.subscribe(() => seen.push(state()));
    await Promise.all([followed.acquire(), followed.acquire()]);
    followed.release();
    assert.deepEqual(seen, ['n1 40']);
    await cluster.leader.server.close();
    await until(() => seen.length > 1);
    assert.equal(seen[1], 'undefined 40');
    followed.release();
    unsubscribe();
    assert.deepEqual([state(), node.handle.listenerCount], ['undefined undefined', listeners]);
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
    lengthenTimeouts(t);
    await using cluster = await clusterOfTwo();
    cluster.follower.handle.change({ leader: undefined });
    using client = await connectManagement((await serveNonMember(t, cluster)).address);
    const maps = await Promise.all(Array.from({ length: 100 }, () => client.shardMap({ ownersOnly: true })));
    assert.ok(maps.every(({ map, mayBeStale }) => map !== null && !mayBeStale));
    assert.equal((await client.members()).members[0]?.role, 'Leader');
    const watch = client.watch();
    const { value } = await watch.next();
    assert.equal(value?.kind === 'status' && value.status.leaderId, 'n1');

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
