/**
 * Calls every library function with arguments that its types forbid. The caller must get a clear error, and the node
 * must keep running. The table lists each exported function with its arguments, and the test fails if a function has no
 * row.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { credentials } from '@grpc/grpc-js';
import { FunkError } from '../../src/base/errors.ts';
import * as client from '../../src/client.ts';
import * as library from '../../src/index.ts';
import * as offline from '../../src/offline.ts';
import * as routing from '../../src/routing.ts';
import { ManagementClient } from '../../src/client/client.ts';
import { NodeHandle } from '../../src/api/node-handle.ts';
import { createNodeReader } from '../../src/node/library/node-reader.ts';
import { FakeNodeHandle, fakeView } from '../fake-node-handle.ts';

/** One named value of each kind. */
const VALUES: Readonly<Record<string, unknown>> = {
  text: 'x',
  half: 'a\ud800',
  bytes: Uint8Array.of(1),
  number: 7,
  negative: -1,
  fraction: 1.5,
  NaN: Number.NaN,
  bigint: 7n,
  yes: true,
  null: null,
  undefined: undefined,
  object: {},
  array: [],
  numbers: [7],
  function: () => undefined,
};

/** An argument's name in error messages, a valid value, and the names of the {@link VALUES} that are also valid. */
type Argument = readonly [name: string, good: unknown, takes: string];

const options: Argument = ['options', undefined, 'undefined object'];
const listener: Argument = ['listener', () => undefined, 'function'];
const shard: Argument = ['shard', 7, 'number'];
const numbering: Argument = ['of', undefined, 'undefined object'];
const directory: Argument = ['directory', '/nowhere', 'text'];
const source = { clusterState: () => undefined, subscribe: () => () => undefined };
const key: Argument = ['key', 'k', 'text bytes'];
const ask = { shardOf: () => 1, method: 'GET', bytes: 0, until: 0, signal: new AbortController().signal };
const away = { owner: 'a', endpoint: { host: '127.0.0.1', port: 1 } };
const handlers: readonly Argument[] = [
  ['shardOf', () => 1, 'function'],
  ['handle', () => undefined, 'function'],
];

const ROWS: Readonly<Record<string, readonly Argument[]>> = {
  shardOfKey: [
    ['', { shardCount: 16, shardHash: 'murmur3' }, ''],
    ['', 'x', 'text half bytes number bigint'],
    numbering,
  ],
  formatEndpoint: [['endpoint', { host: 'a', port: 1 }, '']],
  // This function returns undefined for any value that is not an address, regardless of its type.
  parseEndpoint: [
    ['text', 'a:1', Object.keys(VALUES).join(' ')],
    ['defaultPort', 1, Object.keys(VALUES).join(' ')],
  ],
  resolveNodeConfig: [options],

  'FunkNode.start': [],
  'FunkNode.ready': [options],
  'FunkNode.stop': [],
  'FunkNode.view': [],
  'FunkNode.now': [],
  'FunkNode.reload': [],
  'FunkNode.heartbeat': [],
  'FunkNode.endpoints': [['name', 'shop', 'text']],
  'FunkNode.endpointList': [['name', 'shop', 'text']],
  'FunkNode.setEndpoint': [
    ['name', 'shop', 'text'],
    ['endpoint', { host: '127.0.0.1', port: 80 }, 'undefined'],
  ],
  'FunkNode.setTags': [['tags', { zone: 'a' }, 'object']],
  'FunkNode.owns': [shard, numbering],
  'FunkNode.reportLoad': [shard, ['load', 1, 'undefined number fraction']],
  'FunkNode.ownerOf': [['', 'cart-17', 'text half bytes number bigint']],
  'FunkNode.shardOf': [['', 'cart-17', 'text half bytes number bigint'], numbering],
  'FunkNode.openReader': [],
  'FunkNode.subscribe': [listener],

  'KvClient.put': [key, ['value', 'v', 'text bytes'], options],
  'KvClient.get': [key, options],
  'KvClient.range': [['keys', 'k', 'text bytes'], options],
  'KvClient.delete': [['keys', 'k', 'text bytes'], options],
  'KvClient.compareAndSet': [key, ['expected', 'v', 'text bytes undefined'], ['value', 'v', 'text bytes'], options],
  'KvClient.txn': [['compares', [], 'array'], ['success', [], 'array'], ['failure', [], 'array undefined'], options],
  'KvClient.mutate': [['mutation', { kind: 'put', key: 'k', value: 'v' }, ''], options],
  'KvClient.close': [],

  'NodeGossip.userEvent': [['name', 'deploy', 'text'], ['payload', '', 'text bytes undefined'], options],
  'NodeGossip.query': [['name', 'load', 'text'], ['payload', '', 'text bytes undefined'], options],
  'NodeGossip.onEvent': [listener],
  'NodeGossip.onQuery': [listener],
  'NodeGossip.userEvents': [options],
  'NodeGossip.queries': [options],
  'NodeGossip.roundTripMs': [
    ['from', 'a', 'text'],
    ['to', 'a', 'text undefined'],
  ],
  'NodeGossip.coordinate': [['node', 'a', 'text']],
  'NodeGossip.forceLeave': [['node', 'nobody', 'text'], options],

  'LivenessChecker.add': [
    ['id', 'a', 'text'],
    ['endpoint', '127.0.0.1:9', 'text'],
  ],
  'LivenessChecker.remove': [['id', 'a', 'text']],
  'LivenessChecker.clear': [],
  'LivenessChecker.onDead': [listener],
  'LivenessChecker.onAlive': [listener],
  'LivenessChecker.shutdown': [],
  'LivenessEndpoint.start': [['endpoint', '127.0.0.1:0', '']],
  'LivenessEndpoint.stop': [],

  connectKv: [['endpoints', '127.0.0.1:9', 'text array'], options],
  logIn: [['endpoint', '127.0.0.1:9', 'text'], ['token', 'x', 'text'], options],
  secretCredentials: [['secret', 'x'.repeat(32), 'text']],
  readCredential: [['path', '/nowhere/file', 'text']],
  connectManagement: [['endpoint', '127.0.0.1:9', 'text'], options],
  ownShards: [['address', '127.0.0.1:9', 'text'], ['hooks', {}, 'undefined object'], options],
  openClusterReader: [['addresses', '127.0.0.1:9', 'text array'], options],
  serveClusterScheme: [['source', source, ''], options],
  shardCalls: [['options', { source, endpoint: 'shop', credentials: credentials.createInsecure() }, '']],
  shardFetch: [['options', { source, endpoint: 'shop' }, '']],
  portKindAt: [['at', { host: '127.0.0.1', port: 9 }, '']],
  withDelta: [
    ['map', { version: 1, owners: [], ownerOf: [], epochs: [] }, ''],
    ['delta', { sinceVersion: 1 }, ''],
  ],

  'ClusterReader.clusterState': [],
  'ClusterReader.subscribe': [listener],
  'ClusterReader.ownerOf': [shard],
  'ClusterReader.shardOf': [['', 'cart-17', 'text half bytes number bigint'], numbering],
  'ClusterReader.endpoints': [['name', 'shop', 'text']],
  'ClusterReader.endpointList': [['name', 'shop', 'text']],
  'ClusterReader.clusterStates': [options],
  'ClusterReader.leaders': [options],
  'ClusterReader.memberLists': [options],
  'ClusterReader.shardMaps': [options],
  'ClusterReader.endpointChanges': [options],
  'ClusterReader.observeEndpoints': [listener, options],
  'ClusterReader.ready': [options],
  'ClusterReader.waitForEndpoint': [['name', 'shop', 'text'], options],
  'ClusterReader.close': [],

  'ShardRouter.shardOf': [['', 'cart-17', 'text half bytes number bigint'], numbering],
  'ShardRouter.now': [],
  'ShardRouter.waitUntil': [],
  'ShardRouter.whenIdle': [['shards', [1], 'array numbers bytes'], options],
  'ShardRouter.place': [['ask', ask, '']],
  'ShardRouter.bring': [
    ['ask', ask, ''],
    ['reach', () => ({}), 'function'],
  ],
  'ShardRouter.pause': [
    ['ask', ask, ''],
    ['away', away, ''],
    ['ms', 1, 'number fraction'],
  ],
  'ShardRouter.isStillAway': [
    ['ask', ask, ''],
    ['away', away, ''],
  ],
  'ShardRouter.onAway': [
    ['ask', ask, ''],
    ['away', away, ''],
  ],
  'ShardRouter.keepCertificateCurrent': [['server', { setSecureContext: () => undefined }, ''], options],
  'ShardRouter.onOwnerGone': [listener],
  'ShardRouter.onEndpointGone': [listener],
  'ShardRouter.close': [],
  'HttpRouting.handler': handlers,
  'HttpRouting.upgrade': handlers,
  'HttpRouting.fetch': handlers,
  'HttpRouting.shutDown': [['server', {}, '']],
  'HttpRouting.close': [],
  'HttpRouting.bring': [['head', {}, '']],
  'GrpcRouting.service': [
    ['service', {}, 'object'],
    ['routes', {}, 'object'],
  ],
  'GrpcRouting.close': [],
  servedOwnership: [['metadata', { get: () => [] }, '']],

  runningProcess: [directory],
  adminCredential: [directory],
  copyDirectory: [directory],
  encodeBackup: [['backup', { meta: {}, image: [] }, '']],
  forceNewCluster: [directory, ['shared', undefined, 'undefined'], options],
  forceNewClusterInEtcd: [['options', { endpoints: [], prefix: '/a', ttlSeconds: 3 }, '']],
  inspectDirectory: [directory],
  isEtcdSnapshot: [['path', '/nowhere/file', 'text']],
  readEtcdSnapshot: [['path', '/nowhere/file', 'text'], options],
  storeEtcdSnapshot: [
    ['path', '/nowhere/file', 'text'],
    ['backup', { image: Uint8Array.of() }, ''],
  ],
  newRootPassword: [directory],
  describeEntry: [['entry', { kind: 'noop', data: Uint8Array.of() }, '']],
  requireNodeData: [directory],
  restoreBackup: [directory, ['backup', { takenBy: 'a', meta: {} }, ''], options],
  setAside: [directory],
  storeBackup: [
    ['path', '/nowhere/file', 'text'],
    ['pieces', [], 'array numbers bytes'],
  ],
  verifyBackup: [['path', '/nowhere/file', 'text']],
  verifySnapshots: [directory],
  walDump: [directory],
};

const question: Argument = ['question', undefined, 'undefined object'];
const word = (name: string): Argument => [name, 'x', 'text'];

/** The methods of the management client. They have their own table because the class is exported only as a type. */
const MANAGEMENT_ROWS: Readonly<Record<string, readonly Argument[]>> = {
  status: [options],
  members: [['filter', {}, 'undefined object'], options],
  nodes: [options],
  endpoints: [['query', {}, 'undefined object'], options],
  shardMap: [['query', {}, 'undefined object'], options],
  owns: [shard, options],
  planShards: [question, options],
  configureShards: [['change', {}, 'object'], options],
  load: [options],
  shardDistribution: [options],
  addNode: [word('node'), options],
  removeNode: [word('node'), options],
  stepDown: [options],
  drain: [options],
  undrain: [options],
  takeRestartPermit: [['permit', {}, 'undefined object'], options],
  releaseRestartPermit: [['holder', 'x', 'text undefined'], options],
  roundTrip: [word('from'), ['to', 'x', 'text undefined'], options],
  join: [['addresses', ['a'], 'array'], options],
  keys: [['operation', 'list', ''], ['query', {}, 'undefined object'], options],
  watch: [options],
  sendEvent: [word('name'), ['event', {}, 'undefined object'], options],
  forceLeave: [word('name'), ['how', {}, 'undefined object'], options],
  query: [['question', { name: 'x' }, ''], options],
  whoAmI: [options],
  createToken: [['token', {}, 'object'], options],
  tokens: [options],
  revokeToken: [word('id'), options],
  revokeAllTokens: [options],
  finishSecuring: [options],
  rotateCa: [['step', {}, 'undefined object'], options],
  users: [options],
  changeUser: [word('user'), ['change', { change: 'delete' }, 'object'], options],
  changeRole: [word('role'), ['change', { change: 'add' }, 'object'], options],
  audit: [['limit', 1, 'number undefined'], options],
  backup: [options],
  close: [],
};

type Callable = (...values: readonly unknown[]) => unknown;

/**
 * Returns the functions of a module and of its classes by name. Error classes are skipped, because only the library
 * constructs them.
 */
function listFunctions(module: Readonly<Record<string, unknown>>): Map<string, Callable> {
  const found = new Map<string, Callable>();
  for (const [name, value] of Object.entries(module)) {
    if (typeof value !== 'function' || value === FunkError || value.prototype instanceof Error) continue;
    if (!Function.prototype.toString.call(value).startsWith('class')) found.set(name, value as Callable);
    else if (name !== 'FormatFault') {
      const statics = Object.getOwnPropertyNames(value).filter((key) => !['length', 'name', 'prototype'].includes(key));
      for (const key of statics) found.set(`${name}.${key}`, Reflect.get(value, key) as Callable);
      for (const [key, method] of listMethods(value.prototype as object)) found.set(`${name}.${key}`, method);
    }
  }
  return found;
}

function listMethods(prototype: object): [string, Callable][] {
  return Object.entries(Object.getOwnPropertyDescriptors(prototype)).flatMap(([key, { value }]) =>
    key !== 'constructor' && typeof value === 'function' ? [[key, value as Callable]] : [],
  );
}

/** Returns the outcome of a call, or of its first step if the call returns an iterator. */
async function outcomeOf(call: Callable, self: unknown, values: readonly unknown[]): Promise<unknown> {
  try {
    const answer = await Reflect.apply(call, self, values);
    const isLoop = typeof answer === 'object' && answer !== null && 'next' in answer;
    return isLoop ? await (answer as AsyncGenerator).next() : answer;
  } catch (error) {
    return error;
  }
}

async function checkRow(name: string, call: Callable, self: unknown, row: readonly Argument[]): Promise<string[]> {
  const findings: string[] = [];
  for (const [at, [argument, , takes]] of row.entries()) {
    for (const [label, value] of Object.entries(VALUES)) {
      if (takes.split(' ').includes(label)) continue;
      const values = row.map(([, good], index) => (index === at ? value : good));
      const outcome = await outcomeOf(call, self, values);
      const isClear = outcome instanceof FunkError && outcome.message.includes(argument);
      if (!isClear) findings.push(`${name}, ${argument}: ${label}: ${String(outcome)}`);
    }
  }
  return findings;
}

const MODULES = { index: library, client, routing, offline };

describe('library arguments', { timeout: 240_000 }, () => {
  it('are validated by every function of the main, client, routing and offline modules, with a clear error', async () => {
    const functions = new Map(Object.values(MODULES).flatMap((module) => [...listFunctions(module)]));
    assert.deepEqual([...functions.keys()].sort(), Object.keys(ROWS).sort(), 'each function has its row here');
    const management = new Map(listMethods(ManagementClient.prototype));
    assert.deepEqual([...management.keys()].sort(), Object.keys(MANAGEMENT_ROWS).sort());
    const findings: string[] = [];
    // No call gets past validation, so most methods need no instance.
    const idle = new library.FunkNode({ interface: '127.0.0.1' });
    await using reader = createNodeReader(new FakeNodeHandle(fakeView({ id: 'n1' })));
    using router = new routing.ShardRouter({ handle: new FakeNodeHandle(fakeView({ id: 'n1' })) }, { service: 'shop' });
    const instances: Readonly<Record<string, object>> = {
      'ClusterReader.shardOf': reader,
      'ShardRouter.shardOf': router,
    };
    for (const [name, call] of functions) {
      const self = name.startsWith('FunkNode.') ? idle : instances[name];
      findings.push(...(await checkRow(name, call, self, ROWS[name] ?? [])));
    }
    for (const [name, call] of management)
      findings.push(...(await checkRow(`ManagementClient.${name}`, call, undefined, MANAGEMENT_ROWS[name] ?? [])));
    assert.deepEqual(findings, []);
  });

  for (const thread of ['own', 'caller'] as const) {
    it(`never crash a node, and only valid keys and values are stored (thread: ${thread})`, async () => {
      await using node = new library.FunkNode({
        clusterName: `arguments-${process.pid}-${thread}`,
        interface: '127.0.0.1',
        inMemory: true,
        bootstrap: true,
        nodeId: 'a',
        thread,
      });
      await node.start();
      await node.ready({ timeoutMs: 60_000 });
      const subjects: Readonly<Record<string, object>> = { FunkNode: node, KvClient: node.kv, NodeGossip: node.gossip };
      for (const [name, call] of listFunctions(library)) {
        const self = subjects[name.split('.')[0] ?? ''];
        const row = ROWS[name] ?? [];
        if (self === undefined || row.length === 0) continue;
        assert.deepEqual(await checkRow(name, call, self, row), []);
      }
      const ofThread = listMethods(Object.getPrototypeOf(node.handle) as object);
      for (const [name, call] of [...ofThread, ...listMethods(NodeHandle.prototype)]) {
        if (INTERNAL_METHODS.includes(name)) continue;
        for (const value of [...Object.values(VALUES), ...ODD_REQUESTS])
          if (!(name === 'drain' || name === 'stepDown') || value === null)
            await outcomeOf(call, node.handle, [value, value]);
      }
      await checkKeys(node);
      for (const payload of ['text', Uint8Array.of(1, 2)]) await node.gossip.userEvent('deploy', payload);
      await assert.rejects(node.setTags({ 'fn.cid': 'x' }), library.RefusedError);
      assert.deepEqual([node.state, node.owns(7)?.shard], ['Operational', 7]);
    });
  }
});

/** Methods that only the node's own components call, not applications. */
const INTERNAL_METHODS: readonly string[] = [
  'deliver',
  'settle',
  'end',
  'leave',
  'acquired',
  'takeState',
  'released',
  'releasedExcept',
  'releaseFailed',
  'acquireFailing',
];
/** Requests with a valid overall shape but invalid contents. */
const ODD_REQUESTS: readonly unknown[] = [
  { kind: 'mutate', mutation: { kind: 'put', key: 'n', value: 'v', prevKv: false } },
  { kind: 'mutate', mutation: { kind: 'txn', compares: [], success: [{ kind: 'delete', key: 'n' }], failure: [] } },
  { kind: 'read', query: {}, consistency: 'linearizable' },
  { kind: 'userEvent', name: 'x', payload: 'text', coalesce: true },
  { kind: 'query', query: 1, parameters: { name: 5 } },
  { gossip: [{ host: 5 }], searched: false },
  new Map([['x', 5]]),
];

/** Checks invalid values that could be stored or crash a node, and valid values in all of their forms. */
async function checkKeys({ kv }: library.FunkNode): Promise<void> {
  const odd = kv as unknown as Readonly<
    Record<'txn' | 'delete' | 'put', (...values: readonly unknown[]) => Promise<unknown>>
  >;
  await kv.txn([], [{ kind: 'put', key: 'n', value: 'v' }]);
  assert.equal((await kv.get('n'))?.text, 'v');
  await kv.txn([{ key: 'n', target: 'value', relation: 'equal', operand: 'v' }], [{ kind: 'delete', key: 'n' }]);
  assert.equal(await kv.get('n'), undefined);
  await kv.put(Uint8Array.of(1), Uint8Array.of(0xff));
  assert.deepEqual((await kv.get(Uint8Array.of(1)))?.value, Uint8Array.of(0xff));
  await kv.put('a', '1');
  const wrong: readonly (readonly [() => Promise<unknown>, RegExp])[] = [
    [() => odd.txn([], [{ kind: 'put', key: 'n' }]), /success\[0\]\.value must be text or bytes/],
    [() => odd.txn([], [{ kind: 'push', key: 'n' }]), /success\[0\]\.kind must be put, delete, range, not "push"/],
    [
      () => odd.txn([{ key: 'n', target: 'value', relation: 'equal' }], []),
      /compares\[0\]\.operand must be text or bytes/,
    ],
    [() => odd.delete({ prefix: undefined }), /keys\.prefix must be text or bytes/],
    [() => odd.delete({ key: 'a', end: undefined }), /keys\.end must be text or bytes/],
    [() => odd.put('a', '2', { timeoutMs: 'soon' }), /options\.timeoutMs must be milliseconds/],
    [() => kv.put('x'.repeat(2_000_000), 'v'), /1572864 bytes/],
    [() => kv.put('a', 'x'.repeat(2_000_000)), /1572864 bytes/],
  ];
  for (const [call, message] of wrong) await assert.rejects(call, message);
  assert.deepEqual(
    (await kv.range({ prefix: '' })).kvs.map(({ keyText, text }) => `${keyText}=${text}`),
    ['\u0001=\ufffd', 'a=1'],
  );
}
