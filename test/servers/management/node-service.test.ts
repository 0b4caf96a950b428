/** Tests funk.v1.Node through the management client: reads, changes, the watch, and call failures. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, describe, it } from 'node:test';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { Client, credentials, type MethodDefinition, status as grpcStatus } from '@grpc/grpc-js';
import {
  CallRefusedError,
  connectManagement,
  InvalidEndpointError,
  type ManagementClient,
  TimedOutError,
  UnreachableError,
  type WatchChange,
} from '../../../src/client.ts';
import { loadProtos } from '../../../src/api/management/protos.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import type { ShardMap } from '../../../src/model/shards/shard-map.ts';
import { JoinFailedError, OutcomeUnknownError, RefusedError } from '../../../src/api/handle-errors.ts';
import { FakeNodeHandle, fakeMember, fakeMemberId, fakeShardMap, fakeView } from '../../fake-node-handle.ts';
import { expectedShard } from '../../support/expected-shard.ts';
import { type ClusterOfTwo, clusterOfTwo, type ServedNode, serve } from './cluster-of-two.ts';

async function connected<T>(node: ServedNode, work: (client: ManagementClient) => Promise<T>): Promise<T> {
  const client = await connectManagement(node.address);
  try {
    return await work(client);
  } finally {
    client.close();
  }
}

const refusedAs = (reason: string, status: string) => (error: unknown) => {
  assert(error instanceof CallRefusedError, String(error));
  assert.deepEqual([error.reason, error.status], [reason, status]);
  return true;
};

describe('funk.v1.Node: read-only methods', () => {
  let cluster: ClusterOfTwo;
  before(async () => {
    cluster = await clusterOfTwo();
  });
  after(() => cluster[Symbol.asyncDispose]());

  it('reports why a node that has no cluster yet is waiting, and the advice', async () => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n9', state: 'Voting' })));
    const waiting = { reason: 'quorum', nodes: ['n1' as NodeId], since: 58_000, advice: 'start n1' } as const;
    node.handle.change({ waiting, shardMap: undefined, clusterId: undefined, clusterCreatedMs: undefined });
    const { status } = await connected(node, (client) => client.status());
    assert.equal(status.state, 'Voting');
    assert.equal(status.stateForMs, 10_000);
    assert.deepEqual(status.waiting, { reason: 'quorum', nodes: ['n1'], forMs: 2_000, advice: 'start n1', remedy: '' });
    assert.deepEqual([status.clusterId, status.createdMs, status.mapVersion, status.leaderId], ['', 0, 0, '']);
    await node.server.close();
  });

  it('reports the term, commit index, map, lease and endpoints', async () => {
    const { status, yourAddress } = await connected(cluster.follower, (client) => client.status());
    assert.match(yourAddress, /^127\.0\.0\.1:\d+$/);
    const { nodeId, kind, role, term, leaderId, commitIndex, voterCount, memberCount, shardCount, shardsOwned } =
      status;
    assert.deepEqual(
      { nodeId, kind, role, term, leaderId, commitIndex, voterCount, memberCount, shardCount, shardsOwned },
      {
        nodeId: 'n2',
        kind: 'voter',
        role: 'Follower',
        term: 3,
        leaderId: 'n1',
        commitIndex: 42,
        voterCount: 3,
        memberCount: 2,
        shardCount: 100,
        shardsOwned: 33,
      },
    );
    assert.equal(status.endpoints['ep.clusterfunk.management'], cluster.follower.address);
  });

  it('lists members with their role, age and last contact, including voters that gossip has forgotten', async () => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n2', leader: 'n1', members: [] })));
    const { configuration } = fakeView({ id: 'n2' });
    const members = [
      fakeMember({ name: 'n1' }),
      fakeMember({ name: 'n2' }),
      fakeMember({ name: 'new', raft: 'Staging' }),
      fakeMember({ name: 'nv', raft: '', tags: { 'fn.role': 'non-voter' } }),
      fakeMember({ name: 'ob', raft: '', tags: { 'fn.role': 'non-member', 'ep.raft': '10.0.0.5:7947' } }),
      { ...fakeMember({ name: 'plain', raft: '', status: 'left' }), lastHeard: undefined },
    ];
    const voters = [fakeMemberId('gone'), ...configuration.voters.slice(0, 2)];
    node.handle.change({ members, configuration: { ...configuration, voters } });
    const answer = await connected(node, (client) => client.members());
    assert.deepEqual([answer.nodeId, answer.leaderId], ['n2', 'n1']);
    const rows = answer.members.map((one) => [one.name, one.role, one.serfState, one.raftState, one.heardMsAgo]);
    assert.deepEqual(rows, [
      ['gone', 'Follower', '', 'Voter', -1],
      ['n1', 'Leader', 'alive', 'Voter', 500],
      ['n2', 'Follower', 'alive', 'Voter', 0],
      ['new', 'NonVoter', 'alive', 'Staging', 500],
      ['nv', 'NonVoter', 'alive', '', 500],
      ['ob', 'NonMember', 'alive', '', 500],
      ['plain', 'NonMember', 'left', '', -1],
    ]);
    assert.equal(answer.members[1]?.ageMs, 50_000);
    assert.equal(answer.members[1]?.tags['ep.raft'], '10.0.0.1:7947');
    await node.server.close();
  });

  it('lists endpoints with their service, marks aliases, and includes dead nodes on request', async () => {
    await connected(cluster.leader, async (client) => {
      const found = (await client.endpoints({ filter: 'management' })).endpoints;
      assert.deepEqual(
        found.map((one) => [one.nodeId, one.name, one.aliasOf]),
        [
          ['n1', 'ep.clusterfunk.management', ''],
          ['n1', 'ep.management', 'ep.clusterfunk.management'],
          ['n2', 'ep.clusterfunk.management', ''],
          ['n2', 'ep.management', 'ep.clusterfunk.management'],
        ],
      );
      assert.deepEqual(new Set((await client.endpoints()).endpoints.map((one) => one.nodeId)), new Set(['n1', 'n2']));
      const all = (await client.endpoints({ includeInactive: true })).endpoints;
      assert(all.some((one) => one.nodeId === 'n3' && one.serfState === 'failed' && one.service === 'demo'));
    });
  });

  it('resolves an alias from its own tag if the node publishes one', async () => {
    const tags = { 'ep.http': '10.0.0.1:80', 'ep.metrics': '10.0.0.1:99' };
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', members: [{ name: 'n1', tags }] })));
    const found = (await connected(node, (client) => client.endpoints({ filter: 'ep.metrics' }))).endpoints;
    assert.deepEqual(
      found.map((one) => [one.address, one.aliasOf]),
      [['10.0.0.1:99', '']],
    );
    await node.server.close();
  });

  it('returns the whole shard map or only its owners', async () => {
    await connected(cluster.leader, async (client) => {
      const { map } = await client.shardMap();
      assert.equal(map?.ownerOf.length, 100);
      assert.equal(map.owners[map.ownerOf[4] as number]?.nodeId, 'n2');
      assert.equal(map.epochs[4], 41);
      assert.deepEqual(
        map.owners.map((owner) => owner.shardCount),
        [34, 33, 33],
      );
      const short = (await client.shardMap({ ownersOnly: true })).map;
      assert.deepEqual([short?.ownerOf.length, short?.owners.length], [0, 3]);
    });
  });

  it('transfers a map of 100,000 shards with epochs that exceed 32 bits', async () => {
    const view = fakeView({ id: 'n1', leader: 'n1', shardCount: 100_000 });
    const map = fakeShardMap(['n1', 'n2'], 100_000, 2 ** 40);
    const node = await serve(new FakeNodeHandle({ ...view, shardMap: map }));
    const answer = await connected(node, (client) => client.shardMap());
    assert.equal(answer.map?.ownerOf.length, 100_000);
    assert.equal(answer.map.epochs[99_999], 2 ** 40 + 1);
    await node.server.close();
  });
});

describe('funk.v1.Node: Owns', () => {
  it('O-1: reflects the lease at the time of the call, and returns the fencing token', async () => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })));
    await connected(node, async (client) => {
      assert.deepEqual(await client.owns(3), { nodeId: 'n1', owned: true, epoch: 41, valid: true });
      assert.deepEqual(await client.owns(4), { nodeId: 'n1', owned: false, epoch: 0, valid: true });
      node.handle.change({ holdsLease: false });
      assert.deepEqual(await client.owns(3), { nodeId: 'n1', owned: false, epoch: 0, valid: false });
      await assert.rejects(client.owns(100), refusedAs('FUNK_INVALID_REQUEST', 'INVALID_ARGUMENT'));
      node.handle.change({ shardMap: undefined });
      assert.deepEqual(await client.owns(100), { nodeId: 'n1', owned: false, epoch: 0, valid: false });
    });
    await node.server.close();
  });
});

/** Calls a method as a client in another language would, without the checks of `ManagementClient`. */
function callRaw(node: ServedNode, name: string, request: object): Promise<Record<string, unknown> | undefined> {
  const { path, requestSerialize, responseDeserialize } = loadProtos().node[name] as MethodDefinition<
    object,
    Record<string, unknown>
  >;
  const client = new Client(node.address, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
  return new Promise((resolve, reject) => {
    const options = { deadline: Date.now() + 20_000 };
    client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, options, (error, answer) => {
      client.close();
      if (error) reject(error);
      else resolve(answer);
    });
  });
}

describe('funk.v1.Node: LocateKey', () => {
  it("returns a key's shard, owner and fencing token, and rejects invalid keys", async (t) => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })));
    t.after(() => node.server.close());
    const map = node.handle.view().shardMap as ShardMap;
    const { shardCount, version: mapVersion } = map;
    const locate = (request: object) => callRaw(node, 'LocateKey', request);
    const expected = (shard: number, keyType = 'text') => {
      const owner = map.owners[map.ownerOf[shard] as number]?.node;
      return {
        shard,
        shardCount,
        owner,
        epoch: map.epochs[shard],
        mapVersion,
        shardHash: 'crc64',
        keyType,
        mayBeStale: false,
      };
    };
    for (const text of ['cart-17', 'blåbær', '']) {
      assert.deepEqual(await locate({ text }), expected(expectedShard('crc64', text, shardCount)));
      assert.deepEqual(
        await locate({ data: Buffer.from(text) }),
        expected(expectedShard('crc64', text, shardCount), 'data'),
      );
    }
    assert.deepEqual(await locate({ integer: '18446744073709551615' }), expected(15, 'integer'));
    for (const request of [{}, { integer: '-1' }, { integer: '18446744073709551616' }, { text: 'a', shardCount: 7 }])
      await assert.rejects(locate(request), { code: grpcStatus.INVALID_ARGUMENT });

    const ownerOf = Uint16Array.from([...map.ownerOf, 0, 0, 1]);
    const epochs = Float64Array.from([...map.epochs, 77, 78, 79]);
    node.handle.change({ shardMap: { ...map, nextShardCount: 3, ownerOf, epochs } });
    const next = {
      shard: 2,
      shardCount: 3,
      owner: map.owners[1]?.node,
      epoch: 79,
      mapVersion,
      shardHash: 'crc64',
      keyType: 'integer',
      mayBeStale: false,
    };
    assert.deepEqual(await locate({ integer: '5', shardCount: 3 }), next);
    node.handle.change({ shardMap: { ...map, shardHash: 'murmur3' } });
    // The published MurmurHash3 of "hello" is 0x248bfa47.
    const hello = expected(Math.floor((0x248b_fa47 / 2 ** 32) * shardCount));
    assert.deepEqual(await locate({ text: 'hello' }), { ...hello, shardHash: 'murmur3' });
    node.handle.change({ shardMap: undefined });
    await assert.rejects(locate({ text: 'a' }), /no shard map yet/);
  });
});

describe('funk.v1.Node: placement by load', () => {
  it('passes on a valid report, and counts nothing of an invalid one', async (t) => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })));
    t.after(() => node.server.close());
    const valid = { shard: 3, load: 2.5 };
    const invalid = [Number.NaN, -1, Number.POSITIVE_INFINITY, 1e13].map((load) => ({ shard: 4, load }));
    for (const entry of [...invalid, { shard: 100, load: 1 }, { shard: 65_539, load: 1 }]) {
      const refusal = { code: grpcStatus.INVALID_ARGUMENT, details: new RegExp(`shard ${entry.shard}`) };
      await assert.rejects(callRaw(node, 'ReportLoad', { loads: [valid, entry] }), refusal);
    }
    await callRaw(node, 'ReportLoad', { loads: [valid] });
    assert.deepEqual(node.handle.loads, [valid]);
  });
});

describe('funk.v1.Node: changes', () => {
  it('adds, removes and steps down through any node, and reports which leader handled the request', async () => {
    for (const pick of ['leader', 'follower'] as const) {
      const joiner = { name: 'n4', raft: '', tags: { 'ep.raft': '10.0.0.4:7947' } } as const;
      await using cluster = await clusterOfTwo([{ name: 'n3', status: 'failed' }, joiner]);
      await connected(cluster[pick], async (client) => {
        assert.equal(await client.addNode('n4'), 'n1');
        assert.equal(await client.removeNode('n3'), 'n1');
        assert.deepEqual(await client.stepDown(), { formerLeaderId: 'n1', leaderId: 'n2' });
      });
      const done = cluster.leader.handle.calls.map((call) => [call.name, call.input]);
      assert.deepEqual(done, [
        ['addNode', { node: 'n4' }],
        ['removeNode', { node: 'n3' }],
        ['stepDown', {}],
      ]);
    }
  });

  it('works in any state that has a leader, so that dead nodes can be removed', async () => {
    await using cluster = await clusterOfTwo();
    cluster.leader.handle.answers.removeNode = () => undefined;
    using client = await connectManagement(cluster.follower.address);
    for (const state of ['Joining', 'Voting', 'Resharding', 'Draining'] as const) {
      for (const node of [cluster.leader, cluster.follower]) node.handle.enter(state);
      assert.equal(await client.removeNode('n3'), 'n1');
    }
  });

  it('rejects with a status and a stable error code, including through a follower', async () => {
    await using cluster = await clusterOfTwo();
    for (const node of [cluster.leader, cluster.follower]) {
      await connected(node, async (client) => {
        await assert.rejects(client.addNode('n2'), refusedAs('FUNK_ALREADY_MEMBER', 'ALREADY_EXISTS'));
        await assert.rejects(client.addNode('nobody'), refusedAs('FUNK_UNKNOWN_NODE', 'NOT_FOUND'));
        await assert.rejects(client.removeNode(''), refusedAs('FUNK_INVALID_REQUEST', 'INVALID_ARGUMENT'));
        cluster.leader.handle.answers.stepDown = () => Promise.reject(new RefusedError('nobody to hand over to'));
        await assert.rejects(client.stepDown(), refusedAs('FUNK_REFUSED', 'FAILED_PRECONDITION'));
      });
    }
    cluster.follower.handle.change({ leader: undefined });
    await connected(cluster.follower, (client) =>
      assert.rejects(client.stepDown(), refusedAs('FUNK_NOT_LEADER', 'FAILED_PRECONDITION')),
    );
  });

  it('reports an unknown outcome when the leader does', async () => {
    await using cluster = await clusterOfTwo();
    cluster.leader.handle.answers.removeNode = () => Promise.reject(new OutcomeUnknownError('lost the leadership'));
    for (const node of [cluster.leader, cluster.follower]) {
      await connected(node, (client) =>
        assert.rejects(
          client.removeNode('n3'),
          (error) => error instanceof TimedOutError && error.message === 'lost the leadership',
        ),
      );
    }
  });

  it("cancels the leader's work when the caller disconnects", async () => {
    await using cluster = await clusterOfTwo();
    let seen: AbortSignal | undefined;
    cluster.leader.handle.answers.addNode = (_node, options) => {
      seen = options?.signal;
      return new Promise(() => undefined);
    };
    const aborter = new AbortController();
    const client = await connectManagement(cluster.follower.address);
    const call = client.addNode('n9', { signal: aborter.signal });
    while (seen === undefined) await new Promise((resolve) => setImmediate(resolve));
    const told = new Promise((resolve) => seen?.addEventListener('abort', resolve));
    aborter.abort(new Error('changed my mind'));
    await assert.rejects(call, { message: 'changed my mind' });
    await told;
    client.close();
  });

  it('joins addresses with or without a port, and rejects invalid ones', async () => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1' })));
    await connected(node, async (client) => {
      assert.equal(await client.join(['10.1.2.3:70', 'host.example', '[fe80::1]:9']), 3);
      const addresses = [
        { host: '10.1.2.3', port: 70 },
        { host: 'host.example', port: 7946 },
        { host: 'fe80::1', port: 9 },
      ];
      assert.deepEqual(node.handle.calls[0]?.input, { addresses, replay: false });
      for (const bad of [[], ['a b'], ['x:99999'], ['x:0'], new Array(65).fill('x')]) {
        await assert.rejects(client.join(bad), refusedAs('FUNK_INVALID_REQUEST', 'INVALID_ARGUMENT'));
      }
      node.handle.answers.join = () => Promise.reject(new JoinFailedError('nobody answered'));
      await assert.rejects(client.join(['x']), refusedAs('FUNK_JOIN_FAILED', 'UNAVAILABLE'));
    });
    await node.server.close();
  });
});

describe('funk.v1.Node: Watch', () => {
  /** Returns the next change of the `wanted` kind. */
  async function next(changes: AsyncIterator<WatchChange>, wanted: WatchChange['kind']): Promise<WatchChange> {
    for (;;) {
      const { value, done } = await changes.next();
      assert(done !== true && value !== undefined, `the watch ended before ${wanted}`);
      if (value.kind === wanted) return value;
    }
  }

  async function watching(
    work: (changes: AsyncIterator<WatchChange>, node: ServedNode) => Promise<void>,
  ): Promise<void> {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })));
    const client = await connectManagement(node.address);
    const aborter = new AbortController();
    const changes = client.watch({ signal: aborter.signal });
    try {
      await work(changes, node);
    } finally {
      aborter.abort(new Error('the test is over'));
      client.close();
      await node.server.close();
    }
    assert.equal(node.handle.listenerCount, 0);
  }

  it('starts with the full state', async () => {
    await watching(async (changes) => {
      const kinds: string[] = [];
      while (kinds.at(-1) !== 'synced') kinds.push((await changes.next()).value?.kind ?? 'ended');
      assert.deepEqual(kinds, ['status', 'members', 'shardMap', 'synced']);
    });
  });

  it('then reports each status, member and map change, and events that are not part of the view', async () => {
    await watching(async (changes, { handle }) => {
      await next(changes, 'synced');
      handle.enter('Resharding');
      const status = await next(changes, 'status');
      assert(status.kind === 'status' && status.status.state === 'Resharding');
      const failed = fakeMember({ name: 'n3', status: 'failed' }, 3);
      handle.change({ members: [...handle.view().members.slice(0, 2), failed] });
      handle.emit({ kind: 'memberFailed', member: failed });
      const member = await next(changes, 'member');
      assert(member.kind === 'member' && member.member.serfState === 'failed' && member.member.name === 'n3');
      const map = fakeShardMap(['n1', 'n2'], 100, 50);
      handle.change({ shardMap: map });
      handle.emit({ kind: 'shardMapChanged', map });
      const change = await next(changes, 'shardMap');
      assert(change.kind === 'shardMap' && change.shardMap.version === 50 && change.shardMap.ownerOf.length === 100);
      handle.change({
        members: handle.view().members.slice(0, 2),
        configuration: { ...handle.view().configuration, voters: [] },
      });
      handle.emit({ kind: 'warning', text: 'a clock stepped' });
      const gone = await next(changes, 'memberRemoved');
      assert(gone.kind === 'memberRemoved' && gone.name === 'n3');
      const notice = await next(changes, 'notice');
      assert(notice.kind === 'notice');
      assert.deepEqual(notice.notice, { kind: 'warning', text: 'a clock stepped' });
    });
  });

  it('reports a change that occurred without an event', async () => {
    await watching(async (changes, { handle }) => {
      await next(changes, 'synced');
      handle.change({ holdsLease: false });
      const status = await next(changes, 'status');
      assert(status.kind === 'status' && !status.status.holdsLease);
    });
  });

  it('ends after a final notice when the node stops', async () => {
    await watching(async (changes, { handle }) => {
      await next(changes, 'synced');
      handle.emit({ kind: 'stopped', reason: 'the disk failed', exitCode: 74 });
      const notice = await next(changes, 'notice');
      assert(notice.kind === 'notice' && notice.notice.text === 'the disk failed');
      await assert.rejects(changes.next(), UnreachableError);
    });
  });

  it('releases its resources when the client exits the loop', async () => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1' })));
    const client = await connectManagement(node.address);
    for await (const change of client.watch()) if (change.kind === 'synced') break;
    while (node.server.stats().streams > 0) await new Promise((resolve) => setImmediate(resolve));
    // The health service and the map history are still subscribed, but the watcher is not.
    assert.equal(node.handle.listenerCount, 2);
    client.close();
    await node.server.close();
  });
});

describe('the management client', () => {
  it('fails immediately when nothing is listening', async () => {
    const free = createServer();
    const port: number = await new Promise((resolve) => {
      free.listen(0, '127.0.0.1', () => resolve((free.address() as { port: number }).port));
    });
    await new Promise((resolve) => free.close(resolve));
    await assert.rejects(connectManagement({ host: '127.0.0.1', port }), (error) => error instanceof UnreachableError);
    await assert.rejects(connectManagement('no port:'), (error) => error instanceof InvalidEndpointError);
  });

  it('gives up on a port that a different service listens on', async () => {
    const sockets: Socket[] = [];
    const mute = createServer((socket) => sockets.push(socket.on('error', () => undefined)));
    const port: number = await new Promise((resolve) => {
      mute.listen(0, '127.0.0.1', () => resolve((mute.address() as { port: number }).port));
    });
    await assert.rejects(connectManagement({ host: '127.0.0.1', port }, { connectTimeoutMs: 200 }), UnreachableError);
    for (const socket of sockets) socket.destroy();
    mute.close();
  });

  it('distinguishes a timed-out call from a rejected one', async () => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1' })));
    node.handle.answers.drain = () => new Promise(() => undefined);
    const client = await connectManagement(node.address);
    await assert.rejects(client.drain({ timeoutMs: 100 }), (error) => error instanceof TimedOutError);
    const aborted = AbortSignal.abort(new Error('never mind'));
    await assert.rejects(client.status({ signal: aborted }), { message: 'never mind' });
    await assert.rejects(connectManagement(node.address, { signal: aborted }), { message: 'never mind' });
    client.close();
    await node.server.close();
  });

  it('reports a lost connection when the node dies during a call', async (t) => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1' })));
    t.after(() => node.server.close());
    const relay = createServer((socket) => {
      pipeline(socket, connect(node.server.endpoint), socket, () => undefined);
      node.handle.answers.drain = () => {
        relay.close();
        socket.resetAndDestroy();
        return new Promise(() => undefined);
      };
    });
    await once(relay.listen(0, '127.0.0.1'), 'listening');
    using client = await connectManagement({ host: '127.0.0.1', port: (relay.address() as AddressInfo).port });
    await assert.rejects(client.drain(), { code: 'FUNK_UNREACHABLE', message: /was lost/ });
    await assert.rejects(client.status(), UnreachableError);
  });
});
