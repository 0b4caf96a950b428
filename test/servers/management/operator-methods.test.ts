/** Tests what the operators' methods ask of the node, and what they respond. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { LogIndex, NodeId } from '../../../src/model/ids.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardSettings } from '../../../src/model/shards/shard-settings.ts';
import { NO_STANDBY } from '../../../src/model/shards/shard-map.ts';
import type { MemberView } from '../../../src/model/node/node-view.ts';
import { decodeMap } from '../../../src/wire/sharding/map-image.ts';
import { recordFailures } from '../../fake-failures.ts';
import { FakeNodeHandle, fakeMember, fakeShardMap, fakeView } from '../../fake-node-handle.ts';
import { Users } from '../access/users.ts';
import { serve } from './cluster-of-two.ts';
import { localLeader } from './local-calls.ts';
import { unevenView } from './uneven-cluster.ts';

const [N1, N2, N3] = ['n1', 'n2', 'n3'] as [NodeId, NodeId, NodeId];

describe('shard settings', () => {
  const NO_CHANGE = {
    nodeWeights: new Map(),
    shardCosts: [],
    pin: [],
    unpin: [],
    avoid: [],
    unavoid: [],
    exclude: [],
    include: [],
  };
  const SETTINGS: ShardSettings = {
    ...DEFAULT_SHARD_SETTINGS,
    ...{ version: 9 as LogIndex, replicas: 2, moveCap: 5, workerQuarantineMs: 7_000, nextShardCount: 200 },
    nodeWeights: new Map([[N1, 1.5]]),
    pins: [{ from: 1, to: 2, node: N2 }],
  };
  const MESSAGE = {
    ...{ version: 9, replicas: 2, moveCap: 5, workerQuarantineMs: 7_000, nextShardCount: 200, balance: 'count' },
    nodeWeights: [{ nodeId: 'n1', weight: 1.5 }],
    pins: [{ from: 1, to: 2, nodeId: 'n2' }],
    ...{ shardCosts: [], avoided: [], excluded: [] },
  };

  it('reach the leader exactly as given, and come back whole', async (t) => {
    const { handle, call } = await localLeader(t);
    handle.answers.configureShards = () => SETTINGS;
    const asked = async (change: object | undefined): Promise<unknown> => {
      const response = await call('Node/ConfigureShards', { change });
      assert.deepEqual(response, { leaderId: 'n1', settings: MESSAGE, warnings: [] });
      return handle.calls.at(-1)?.input;
    };
    assert.deepEqual(await asked(undefined), { change: {} });
    assert.deepEqual(await asked({}), { change: NO_CHANGE });
    const same = {
      replicas: 0,
      moveCap: 5,
      workerQuarantineMs: 7_000,
      balance: 'load',
      exclude: ['n3'],
      include: ['n2'],
    };
    const nodeWeights = [
      { nodeId: 'n1', weight: 2 },
      { nodeId: 'n2', weight: 0 },
    ];
    const rule = { from: 1, to: 2, nodeId: 'n2' };
    const rules = [{ from: 1, to: 2, node: 'n2' }];
    assert.deepEqual(await asked({ ...same, nodeWeights, pin: [rule], avoid: [rule], resize: 'abort' }), {
      change: {
        ...{ ...NO_CHANGE, ...same, pin: rules, avoid: rules, resize: { kind: 'abort' } },
        nodeWeights: new Map([
          ['n1', 2],
          ['n2', undefined],
        ]),
      },
    });
    assert.deepEqual(await asked({ balance: 'count', resize: 'done' }), {
      change: { ...NO_CHANGE, balance: 'count', resize: { kind: 'done' } },
    });
    for (const [change, reason] of [
      [{ balance: 'even' }, /balance must be "count" or "load"/],
      [{ resize: 'grow' }, /resize must be "begin", "done" or "abort"/],
      [{ avoid: [{ nodeId: 'a:b=c' }] }, /a selector must have the form/],
      [{ exclude: [''] }, /does not specify a node/],
      [{ exclude: ['a b'] }, /a node id must consist of/],
    ] as const)
      await assert.rejects(asked(change), reason);
  });

  it('cause a warning for a selector that matches no node, and for a count that the hash fills badly', async (t) => {
    const { handle, call } = await localLeader(t);
    handle.change({ members: [fakeMember({ name: 'n1', tags: { disk: 'ssd' } }), fakeMember({ name: 'n2' })] });
    handle.answers.configureShards = () => ({ ...SETTINGS, shardCount: 100 });
    const warnings = async (change: object): Promise<string> =>
      (await call<{ warnings: string[] }>('Node/ConfigureShards', { change })).warnings.join('\n');
    const avoid = ['disk=ssd', 'disk=sdd', 'disk!=x'].map((nodeId) => ({ nodeId }));
    assert.equal(await warnings({ avoid }), 'No node matches disk=sdd. The rule takes effect when one does.');
    handle.change({ shardMap: { ...fakeShardMap(['n1', 'n2', 'n3']), shardHash: 'crc64' } });
    assert.match(await warnings({ resize: 'begin', resizeTo: 1_024 }), /To cancel this resize/);
    handle.change({ shardMap: { ...fakeShardMap(['n1', 'n2', 'n3']), shardHash: 'murmur3' } });
    assert.equal(await warnings({ resize: 'begin', resizeTo: 1_024 }), '');
  });

  it('accompany the map, and determine what is said about the load', async (t) => {
    const { handle, call } = await localLeader(t);
    const idle = { leaderId: 'n1', nodes: [], hottest: [] };
    assert.deepEqual(await call('Node/GetLoad'), { ...idle, state: 'shards are balanced by count' });
    handle.change({
      shardSettings: { ...SETTINGS, balance: 'load' },
      shardMap: undefined,
      pendingVersion: 8 as LogIndex,
    });
    assert.deepEqual(await call('Node/GetLoad'), { ...idle, state: 'measuring the load' });
    assert.deepEqual(await call('Node/GetShardMap'), {
      ...{ nodeId: 'n1', map: null, pendingVersion: 8, mayBeStale: false },
      settings: { ...MESSAGE, balance: 'load' },
    });
  });
});

describe('the shard map', () => {
  it('is marked as possibly stale, in both formats, only while the node has no leader', async (t) => {
    const { handle, call } = await localLeader(t);
    for (const leader of [N1, undefined]) {
      handle.change({ leader });
      for (const method of ['Node/GetShardMap', 'Node/GetShardDistribution'])
        assert.equal((await call(method))['mayBeStale'], leader === undefined, method);
    }
  });

  it('is sent in compact form on request, and as an empty distribution while there is none', async (t) => {
    const { handle, call } = await localLeader(t);
    const { map } = await call<{ map: { packed: Buffer; ownerOf: [] } }>('Node/GetShardMap', { packed: true });
    assert.deepEqual(
      [map.ownerOf, { ...decodeMap(map.packed), shardHash: 'crc64' }],
      [[], fakeShardMap(['n1', 'n2', 'n3'])],
    );
    assert.notEqual(String((await call('Node/GetShardDistribution'))['distribution']), '');
    handle.change({ shardMap: undefined });
    assert.equal(String((await call('Node/GetShardDistribution'))['distribution']), '');
    await assert.rejects(call('Node/ReportLoad'), /no shard map yet/);
  });

  it('numbers standbys from 1, so that 0 means none', async (t) => {
    const { handle, call } = await localLeader(t);
    handle.change({ shardMap: { ...fakeShardMap(['n1', 'n2'], 3), standbys: [Uint16Array.of(1, 0, NO_STANDBY)] } });
    const { map } = await call<{ map: Record<string, unknown> }>('Node/GetShardMap');
    assert.equal(String(map['packed']), '', 'the compact form is sent only on request');
    assert.deepEqual(
      [map['ownerOf'], map['standbys'], map['nextShardCount']],
      [[0, 1, 0], [{ ownerOf: [2, 1, 0] }], 0],
    );
  });
});

describe('commands', () => {
  it('are passed to the node, and recorded in its history with their outcome', async (t) => {
    const notes: unknown[] = [];
    const history = { note: (record: unknown) => void notes.push(record), read: () => Promise.resolve([]) };
    const reloaded = { changed: ['a'], needsRestart: ['b'], refused: ['c'] };
    const { handle, call } = await localLeader(t, { history, reload: () => Promise.resolve(reloaded) });
    handle.change({ timing: unevenView('n1').timing });
    const pause = { holder: 'ann', reason: 'backup', forMs: 5_000 };
    assert.deepEqual(await call('Operations/Pause', pause), { leaderId: 'n1' });
    assert.deepEqual(await call('Operations/Resume', { holder: 'ann' }), { leaderId: 'n1' });
    const { timing } = await call<{ timing: { leaseMs: number } }>('Operations/SetTiming', { isAdaptive: true });
    assert.equal(timing.leaseMs, 3_600);
    const durations = { leaseMs: 1, heartbeatMs: 1, electionMs: 1 };
    await call('Operations/SetTiming', durations);
    assert.deepEqual(await call('Operations/Reload'), { nodeId: 'n1', ...reloaded });
    await assert.rejects(call('Node/RemoveNode', { nodeId: 'n9' }), /NOT_FOUND/);
    await call('Node/GetStatus');
    assert.deepEqual(
      handle.calls.map(({ input }) => input),
      [
        pause,
        { holder: 'ann' },
        { change: { isAdaptive: true } },
        { change: { ...durations, isAdaptive: false } },
        { node: 'n9' },
      ],
    );
    const done = { kind: 'command', what: 'done', by: '127.0.0.1:5' };
    const texts = ['pause ann backup', 'resume ann', 'set timing', 'set timing', 'reload'];
    assert.deepEqual(
      notes.slice(0, -1),
      texts.map((text) => ({ ...done, text })),
    );
    assert.match(JSON.stringify(notes.at(-1)), /"what":"failed","node":"n9","text":"remove node n9: .*no member/);
  });

  it('that use gossip return its results and its refusals', async (t) => {
    const { handle, call } = await localLeader(t);
    const payload = Buffer.from('v2');
    const counts = { members: 3, responses: 2, failures: 1 };
    const keys = {
      kind: 'keys',
      ...counts,
      messages: new Map([[N3, 'no']]),
      keys: new Map([['k', 2]]),
      primaryKeys: new Map([['k', 1]]),
    };
    const keyList = {
      ...counts,
      nodeId: 'n1',
      messages: [{ nodeId: 'n3', text: 'no' }],
      keys: [{ key: 'k', members: 2 }],
      primaryKeys: [{ key: 'k', members: 1 }],
    };
    const trip = { kind: 'roundTrip', seconds: 0.25 };
    for (const [method, request, asked, outcome, response] of [
      [
        'ForceLeave',
        { name: 'n2', prune: true },
        { kind: 'forceLeave', node: 'n2', prune: true },
        { kind: 'done' },
        { nodeId: 'n1' },
      ],
      [
        'SendEvent',
        { name: 'deploy', payload },
        { kind: 'userEvent', name: 'deploy', payload, coalesce: false },
        { kind: 'done' },
        { nodeId: 'n1' },
      ],
      ['ManageKeys', { operation: 'list' }, { kind: 'keys', operation: 'list', relayFactor: 0 }, keys, keyList],
      [
        'ManageKeys',
        { operation: 'use', key: 'k' },
        { kind: 'keys', operation: 'use', relayFactor: 0, key: 'k' },
        keys,
        keyList,
      ],
      [
        'RoundTrip',
        { from: 'n2' },
        { kind: 'roundTrip', from: 'n2', to: 'n1' },
        trip,
        { from: 'n2', to: 'n1', seconds: 0.25 },
      ],
      [
        'RoundTrip',
        { from: 'n2', to: 'n3' },
        { kind: 'roundTrip', from: 'n2', to: 'n3' },
        trip,
        { from: 'n2', to: 'n3', seconds: 0.25 },
      ],
    ] as const) {
      handle.answers.gossip = () => outcome as never;
      assert.deepEqual(await call(`Node/${method}`, request), response);
      assert.deepEqual(handle.calls.at(-1)?.input, { request: asked });
      handle.answers.gossip = () => ({ kind: 'refused', reason: 'not now' });
      await assert.rejects(call(`Node/${method}`, request), /FAILED_PRECONDITION: not now/);
    }
    await assert.rejects(call('Node/ForceLeave', { name: 'n9' }), /n9 is not a known gossip member/);
    await assert.rejects(call('Node/RoundTrip'), /does not specify a member/);
    await assert.rejects(call('Node/ManageKeys', { operation: 'eat' }), /the operation must be one of/);
  });
});

it('a call that takes too long has an unknown outcome, and a bug in a response is reported', async (t) => {
  const { report, reported } = recordFailures();
  const { handle, call } = await localLeader(t, { reportFailure: report });
  t.mock.timers.enable({ apis: ['setTimeout'] });
  handle.answers.stepDown = () => new Promise(() => queueMicrotask(() => t.mock.timers.tick(9_000)));
  await assert.rejects(call('Node/StepDown'), /DEADLINE_EXCEEDED: the call took too long; the request may still/);
  t.mock.timers.reset();
  handle.answers.stepDown = () => undefined;
  assert.deepEqual(await call('Node/StepDown'), { formerLeaderId: 'n1', leaderId: '' });
  handle.answers.join = () => ({ valueOf: () => assert.fail('a bug') }) as never;
  await assert.rejects(call('Node/Join', { addresses: new Array(64).fill('n2') }), /^Error: INTERNAL/);
  assert.deepEqual(
    reported.map(({ operation }) => operation),
    ['funk.v1.Node/Join'],
  );
});

describe('requests about entities', () => {
  it('go to a node that hosts them, preferably one that owns shards', async (t) => {
    const { handle, call } = await localLeader(t);
    const notes: string[] = [];
    const history = { note: ({ text }: { text: string }) => void notes.push(text), read: () => Promise.resolve([]) };
    const manageWorkload = t.mock.fn(() => Promise.resolve({ entities: { records: [] } }));
    const host = await serve(new FakeNodeHandle(fakeView({ id: 'n2' })), { history, manageWorkload });
    t.after(() => host.server.close());
    const tags = { 'ep.entities': host.address };
    const remote = fakeMember({ name: 'n2', tags, management: host.server.endpoint });
    const ask = (...members: MemberView[]): Promise<unknown> => {
      handle.change({ members });
      return call('Operations/DeleteEntity', { className: 'Cart', key: '7' });
    };
    assert.deepEqual(await ask(fakeMember({ name: 'a', tags }), remote), { entities: [], nextKey: '' });
    await assert.rejects(ask(fakeMember({ name: 'n1', tags }), remote), /this node has no entities/);
    handle.change({ shardMap: undefined });
    assert.deepEqual(await ask(remote), { entities: [], nextKey: '' });
    assert.deepEqual(notes, new Array(2).fill('delete entity of the class Cart'));
  });

  it('go to the application if the caller may use the keys of those entities', async (t) => {
    const users = new Users();
    await users.add(
      'ann',
      '@funknode-operate',
      'read funknode/shop/state/Cart/-funknode/shop/state/Cart0',
      'write funknode/shop/state/Cart/7',
    );
    await users.enforce();
    await users.setPassword('ann', 'secret');
    const access = users.node();
    const asked: unknown[] = [];
    let outcome: object = { records: [] };
    const manageWorkload = ({ name: service, request }: { name: string; request: object }): Promise<never> => {
      asked.push({ service, ...request });
      return Promise.resolve({ entities: outcome } as never);
    };
    const { handle, call } = await localLeader(t, { access, manageWorkload });
    const token = await access.logIn('ann', 'secret');
    const ask = (method: string, request: object = {}) =>
      call(`Operations/${method}`, { service: 'shop', className: 'Cart', key: '7', limit: 5, ...request }, token);
    await assert.rejects(ask('GetEntity'), /no running node hosts entities under the name "shop"/);
    handle.change({ members: ['n0', 'n1'].map((name) => fakeMember({ name, tags: { 'ep.shop': '127.0.0.1:1' } })) });
    for (const method of ['ListEntities', 'GetEntity', 'DeleteEntity'])
      assert.deepEqual(await ask(method), { entities: [], nextKey: '' });
    await assert.rejects(ask('DeleteEntity', { key: '8' }), /may not write these keys/);
    await assert.rejects(ask('GetEntity', { className: 'User' }), /may not read these keys/);
    await assert.rejects(ask('ListFailingAlarms'), /may not read these keys/);
    const cart = { service: 'shop', className: 'Cart' };
    assert.deepEqual(asked, [
      { ...cart, kind: 'list', after: '7', limit: 5 },
      { ...cart, kind: 'show', key: '7' },
      { ...cart, kind: 'delete', key: '7' },
    ]);
    await users.add('bob', '@funknode-read', 'read funknode/shop/state/-funknode/shop/state0');
    await users.setPassword('bob', 'secret');
    await call('Operations/ListFailingAlarms', { service: 'shop', limit: 5 }, await access.logIn('bob', 'secret'));
    assert.deepEqual(asked.at(-1), { service: 'shop', kind: 'failingAlarms', after: '', limit: 5 });
    await users.add('cat', '@funknode-read', 'read funknode/shop/state/a-funknode/shop/state0');
    await users.setPassword('cat', 'secret');
    await assert.rejects(
      call('Operations/ListFailingAlarms', { service: 'shop' }, await access.logIn('cat', 'secret')),
      /may not read these keys/,
      'alarms can belong to any class',
    );
    for (const [code, status] of [
      ['FUNK_INVALID_ARGUMENT', 'INVALID_ARGUMENT'],
      ['FUNK_OUTCOME_UNKNOWN', 'DEADLINE_EXCEEDED'],
      [undefined, 'FAILED_PRECONDITION'],
    ]) {
      outcome = { problem: 'no', code };
      await assert.rejects(ask('DeleteEntity'), { message: `${status}: no` });
    }
  });
});
