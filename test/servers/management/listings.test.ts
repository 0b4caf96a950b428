/** Tests the methods that list members, endpoints and events, plan shards, and copy the store. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { LogIndex, NodeId } from '../../../src/model/ids.ts';
import { DEFAULT_SHARD_SETTINGS } from '../../../src/model/shards/shard-settings.ts';
import { backup } from '../../../src/servers/management/handlers/maintenance.ts';
import { peerText } from '../../../src/servers/management/peer-text.ts';
import { encodeBackup } from '../../../src/wire/raft/backup-file.ts';
import { fakeMember, fakeMemberId, fakeView } from '../../fake-node-handle.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { FakeStream, type Message, streamNode } from './fake-stream.ts';
import { localLeader } from './local-calls.ts';

describe('ListMembers', () => {
  it('returns every field of a member, and of a leader that gossip has forgotten', async (t) => {
    const { handle, call } = await localLeader(t);
    const tags = { 'fn.role': 'voter', 'fn.drained': '1', 'ep.clusterfunk.management': '10.0.0.4:7948' };
    const self = { ...fakeMember({ name: 'n1', raft: 'Staging' }), tags: new Map() };
    const other = { ...fakeMember({ name: 'n4', raft: '' }, 4), tags: new Map(Object.entries(tags)) };
    const configuration = {
      ...handle.view().configuration,
      voters: [fakeMemberId('n2')],
      learners: [fakeMemberId('n3')],
    };
    const members = [self, { ...other, tagsComplete: false, isRemoved: true }];
    handle.change({ members, configuration, role: 'NonVoter', leader: 'n2' as NodeId });
    const flags = { tagsIncomplete: false, isRemoved: false, isDrained: false };
    const blank = { ...flags, address: '', memberId: '', tags: [], managementAddress: '' };
    const forgotten = { ...blank, kind: 'voter', serfState: '', ageMs: 0, heardMsAgo: -1 };
    const gossiped = { ...blank, role: 'NonVoter', serfState: 'alive', ageMs: 50_000 };
    assert.deepEqual((await call('Node/ListMembers'))['members'], [
      {
        ...{ ...gossiped, name: 'n1', kind: '', raftState: 'Staging', heardMsAgo: 0 },
        ...{ address: '10.0.0.1:7946', memberId: fakeMemberId('n1') },
      },
      { ...forgotten, name: 'n2', role: 'Leader', raftState: 'Voter' },
      { ...forgotten, name: 'n3', role: 'NonVoter', raftState: 'Staging' },
      {
        ...{ ...gossiped, name: 'n4', kind: 'voter', raftState: '', heardMsAgo: 500, address: '10.0.0.4:7946' },
        ...{ managementAddress: '10.0.0.4:7948', tagsIncomplete: true, isRemoved: true, isDrained: true },
        tags: Object.entries(tags).map(([name, value]) => ({ name, value })),
      },
    ]);
  });

  it('filters by expressions that match the whole name, status or tag', async (t) => {
    const { handle, call } = await localLeader(t);
    const members = [
      { name: 'n1', tags: { zone: 'a', disk: 'ssd' } },
      { name: 'n10', tags: { zone: 'a' }, status: 'failed' },
      { name: 'n2', tags: { zone: 'b', disk: 'ssd' } },
    ] as const;
    handle.change(fakeView({ id: 'n1', leader: 'n1', members }));
    const names = async (request: object): Promise<string> =>
      (await call<{ members: Message[] }>('Node/ListMembers', request)).members.map(({ name }) => name).join();
    const [zoneA, ssd] = [
      { name: 'zone', value: 'a' },
      { name: 'disk', value: 's.*' },
    ];
    assert.equal(await names({ name: 'n1|n2' }), 'n1,n2');
    assert.equal(await names({ name: 'n1.*', status: 'failed' }), 'n10');
    assert.equal(await names({ tags: [zoneA, ssd] }), 'n1');
    assert.equal(await names({ tags: [{ name: 'disk', value: 'hdd|' }] }), 'n10');
    assert.equal(await names({ tags: new Array(64).fill(ssd) }), 'n1,n2');
    await assert.rejects(names({ tags: new Array(65).fill(ssd) }), /INVALID_ARGUMENT: .* at most 64 tags/);
    await assert.rejects(names({ status: '(' }), /INVALID_ARGUMENT: the filter for status must be an RE2/);
  });

  it('rejects a filter that is too costly, for one large tag or for many members', async (t) => {
    const { handle, call } = await localLeader(t);
    for (const count of [1, 300]) {
      const tags = { big: 'a'.repeat(60_000 / count) };
      const members = Array.from({ length: count }, (_, at) => ({ name: `n${at + 1}`, tags }));
      handle.change(fakeView({ id: 'n1', leader: 'n1', members }));
      const list = (value: string): Promise<{ members: Message[] }> =>
        call('Node/ListMembers', { tags: [{ name: 'big', value }] });
      await assert.rejects(list('.*[a-z]{990}0'), /INVALID_ARGUMENT: the filter takes too long/);
      assert.equal((await list('.*aa.*')).members.length, count);
    }
  });
});

it('ListEndpoints sorts by node and name, and says which addresses are unusable', async (t) => {
  const { handle, call } = await localLeader(t);
  const member = (name: string, tags: object, status: 'alive' | 'left' = 'alive') => ({
    ...fakeMember({ name, status }),
    tags: new Map(Object.entries(tags)),
  });
  const tags = { 'ep.web': '10.0.0.2:80', zone: 'a', 'ep.admin': 'no port', 'ep.shop': '10.0.0.2:81' };
  handle.change({ members: [member('n2', tags), member('n1', { 'ep.web': '10.0.0.1:80' }, 'left')] });
  const { endpoints } = await call<{ endpoints: Message[] }>('Node/ListEndpoints', { includeInactive: true });
  assert.deepEqual(
    endpoints.map(({ nodeId, name, address, health }) => [nodeId, name, address, health]),
    [
      ['n1', 'ep.web', '10.0.0.1:80', 'inactive'],
      ['n2', 'ep.admin', 'no port', 'invalid'],
      ['n2', 'ep.shop', '10.0.0.2:81', 'healthy'],
      ['n2', 'ep.web', '10.0.0.2:80', 'healthy'],
    ],
  );
});

it('GetStatus tests the ports only on request, and lists the nodes that delay securing', async (t) => {
  const probePeers = t.mock.fn(() => Promise.resolve());
  const securing = { notReady: ['n2' as NodeId], finish: () => Promise.resolve() };
  const { call } = await localLeader(t, { probePeers, securing, identity: new TestAuthority().node('n1') });
  for (const probe of [false, true]) {
    const { status } = await call<{ status: Message }>('Node/GetStatus', { probe });
    assert.deepEqual([status['securing'], probePeers.mock.callCount()], [{ notReady: ['n2'] }, Number(probe)]);
  }
});

it("a caller's address is written as host:port, whatever its family", () => {
  assert.deepEqual(['::ffff:10.0.0.1:5', 'fe80::1:5', '[fe80::1]:5'].map(peerText), [
    '10.0.0.1:5',
    '[fe80::1]:5',
    '[fe80::1]:5',
  ]);
});

it('ReadEvents returns the whole history, or the part since the given age', async (t) => {
  t.mock.timers.enable({ apis: ['Date'], now: 90_000 });
  const records = [0, 80_000, 85_000].map((at) => ({ at, kind: 'command' as const, text: 'drain' }));
  const { call } = await localLeader(t, {
    history: { note: () => assert.fail(), read: () => Promise.resolve(records) },
  });
  const times = async (sinceMs: number): Promise<unknown[]> =>
    (await call<{ events: Message[] }>('Operations/ReadEvents', { sinceMs })).events.map(({ atMs }) => atMs);
  assert.deepEqual([await times(0), await times(5_000)], [[0, 80_000, 85_000], [85_000]]);
});

it('ReadEvents says whether its limit has omitted events', async (t) => {
  const records = Array.from({ length: 1_001 }, (_, at) => ({ at, kind: 'command' as const, text: 'drain' }));
  const { call } = await localLeader(t, {
    history: { note: () => assert.fail(), read: () => Promise.resolve(records) },
  });
  const read = async (limit: number): Promise<unknown[]> => {
    const { events, more } = await call<{ events: Message[]; more: boolean }>('Operations/ReadEvents', { limit });
    return [events.length, more];
  };
  assert.deepEqual(await read(0), [1_000, true]);
  assert.deepEqual(await read(1_001), [1_001, false]);
});

it('PlanShards passes on the conditions, and returns the whole plan', async (t) => {
  const { handle, call } = await localLeader(t);
  const totals = {
    ...{ mapVersion: 40 as LogIndex, shardCount: 100, nextShardCount: 200, moved: 34, fewest: 33, steps: 2 },
    ...{ isFewestExact: true, standbysMoved: 7, standbysMovedForZones: 5, notes: ['too few zones'] },
    moves: [
      { from: 'n2' as NodeId, to: 'n4' as NodeId, reason: 'death' as const, count: 3, toStandby: 1, examples: [4] },
    ],
  };
  const n4 = {
    weight: 1.5,
    zone: 'a',
    before: 1,
    after: 2,
    standbyBefore: 3,
    standbyAfter: 4,
    movesIn: 5,
    movesOut: 6,
  };
  const nodes = [{ ...n4, node: 'n4' as NodeId }];
  handle.answers.planShards = () => ({ ...totals, nodes, settings: { ...DEFAULT_SHARD_SETTINGS, replicas: 2 } });
  const conditions = { without: ['n2'], joined: ['n4'] };
  const { settings, ...plan } = await call<{ settings: Message }>('Node/PlanShards', conditions);
  assert.deepEqual([plan, settings['replicas']], [{ ...totals, leaderId: 'n1', nodes: [{ ...n4, nodeId: 'n4' }] }, 2]);
  assert.deepEqual(handle.calls, [{ name: 'planShards', input: { question: { ...conditions, change: {} } } }]);
});

it("Backup sends the file at its client's pace, and stops when the client leaves", async () => {
  const { handle, context } = streamNode();
  const { clusterId, configuration, term, commitIndex: index, id } = handle.view();
  const meta = { clusterId, configuration, lastLog: { term, index }, configurationIndex: index };
  const copy = {
    meta,
    image: Buffer.alloc(200_000, 'x'),
    shardCount: 100,
    takenBy: id,
    takenAt: 1,
    term,
    ledBy: id,
    uncertain: 0,
    clusterName: 'demo',
    createdMs: 1,
    mapVersion: 40,
  } as never;
  handle.answers.copy = () => copy;
  const [slow, leaving] = [new FakeStream(), new FakeStream()];
  const caller = new AbortController();
  for (const stream of [slow, leaving]) stream.setReading(false);
  const done = backup(context, slow as never, new AbortController().signal);
  const stopped = assert.rejects(backup(context, leaving as never, caller.signal), { message: 'gone' });
  for (let turn = 0; turn < 10; turn++) await nextTurn();
  assert.equal(slow.writableLength, 1);
  caller.abort(new Error('gone'));
  slow.setReading(true);
  await Promise.all([done, stopped]);
  assert.deepEqual(
    Buffer.concat(slow.sent.map(({ piece }) => piece as Buffer)),
    Buffer.concat([...encodeBackup(copy)]),
  );
});
