/** Tests that etcd clients are limited to their permissions in every method when authentication is enabled. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts';
import { METHODS, type Messages, type Methods } from '../../../src/gen/etcd-messages.ts';
import { decodeMessage, encodeMessage, type MessageInit } from '../../../src/wire/etcd/message-codec.ts';
import { MessageWriter } from '../../../src/wire/etcd/message-writer.ts';
import { guardedMethods } from '../../../src/servers/etcd-api/guarded-methods.ts';
import { ReplyHeader } from '../../../src/servers/etcd-api/reply-header.ts';
import type { ServiceContext } from '../../../src/servers/etcd-api/service.ts';
import { SERVICES } from '../../../src/servers/etcd-api/services.ts';
import type { GrpcMethods } from '../../../src/io/grpc/grpc-call.ts';
import type { UserAccess } from '../../../src/servers/access/user-access.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { Users } from '../access/users.ts';
import { FakeCall } from './fake-call.ts';

type Request<Path extends keyof Methods> = MessageInit<Messages[Methods[Path]['request']]>;

/** Keeps a token for each user name. Each user's password is the same as the name. */
class Clients {
  readonly users: Users = new Users();
  readonly access: UserAccess = this.users.node();
  readonly methods: GrpcMethods;
  /** The names of the services that have been created, in order. */
  readonly created: string[] = [];
  readonly #tokens: Map<string, string> = new Map();

  constructor() {
    const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
    const header = new ReplyHeader(handle.view());
    const context = { handle, store: this.users.store, header, writer: new MessageWriter(), logins: this.access };
    const services = SERVICES.map((create) => (given: ServiceContext) => {
      this.created.push(create.name);
      return create(given);
    });
    this.methods = guardedMethods(context, this.access, services);
  }

  async add(user: string, ...permissions: readonly string[]): Promise<void> {
    await this.users.add(user, ...permissions);
    await this.users.setPassword(user, user);
  }

  async enforce(): Promise<void> {
    await this.users.enforce();
    await this.users.setPassword('root', 'root');
  }

  async call(path: string, user?: string): Promise<FakeCall> {
    const token = user && (this.#tokens.get(user) ?? (await this.access.logIn(user, user)));
    if (user && token) this.#tokens.set(user, token);
    const call = new FakeCall(token ? { token } : {});
    Object.assign(call, { path });
    return call;
  }

  /** Returns the reply, or the error message. */
  async ask<Path extends keyof Methods>(
    user: string | undefined,
    path: Path,
    request: Request<Path>,
  ): Promise<Messages[Methods[Path]['response']] | string> {
    const method = this.methods.get(path);
    assert(method?.kind === 'unary', path);
    const call = await this.call(path, user);
    method.handle(call, encodeMessage(METHODS[path].request, request as never));
    const { code, message } = await call.status;
    if (code !== 0) return message.replace('etcdserver: ', '');
    return decodeMessage(METHODS[path].response, call.sent[0] as Uint8Array) as Messages[Methods[Path]['response']];
  }

  /** Returns `done`, or the error message. */
  async try<Path extends keyof Methods>(user: string | undefined, path: Path, request: Request<Path>): Promise<string> {
    const reply = await this.ask(user, path, request);
    return typeof reply === 'string' ? reply : 'done';
  }
}

const KV = '/etcdserverpb.KV';
const DENIED = 'permission denied';
const [a, b, c] = ['a', 'b', 'c'].map(utf8) as [Uint8Array, Uint8Array, Uint8Array];

/** Sets up a secured store in which `ann` may read `a` and write `b`. */
async function secured(): Promise<Clients> {
  const clients = new Clients();
  for (const key of [a, b, c])
    assert.equal(await clients.try(undefined, `${KV}/Put`, { key, value: utf8('old') }), 'done');
  await clients.add('ann', 'read a', 'write b');
  await clients.enforce();
  return clients;
}

test("a new caller's call creates only its own service", async () => {
  const clients = await secured();
  clients.created.length = 0;
  assert.equal(await clients.try('ann', `${KV}/Range`, { key: a }), 'done');
  assert.deepEqual(clients.created, ['kvService']);
});

test('reads and writes require permission, and any operation that reveals a value requires read permission', async () => {
  const clients = await secured();
  const value = utf8('new');
  assert.equal(await clients.try(undefined, `${KV}/Range`, { key: a }), 'user name is empty');
  assert.equal(await clients.try('ann', `${KV}/Range`, { key: a }), 'done');
  assert.equal(await clients.try('ann', `${KV}/Range`, { key: a, serializable: true }), 'done');
  assert.equal(await clients.try('ann', `${KV}/Range`, { key: b, serializable: true }), DENIED);
  assert.equal(await clients.try('ann', `${KV}/Range`, { key: a, rangeEnd: b, countOnly: true }), DENIED);
  assert.equal(await clients.try('ann', `${KV}/Put`, { key: b, value }), 'done');
  assert.equal(await clients.try('ann', `${KV}/Put`, { key: b, value, prevKv: true }), DENIED);
  assert.equal(await clients.try('ann', `${KV}/Put`, { key: a, value }), DENIED);
  assert.equal(await clients.try('ann', `${KV}/DeleteRange`, { key: b, prevKv: true }), DENIED);
  assert.equal(await clients.try('ann', `${KV}/DeleteRange`, { key: b, rangeEnd: utf8('\0') }), DENIED);
  assert.equal(await clients.try('ann', `${KV}/DeleteRange`, { key: b }), 'done');
  assert.equal(await clients.try('root', `${KV}/Range`, { key: a, rangeEnd: utf8('\0') }), 'done');
});

test('every operation in a transaction is checked, including those in the branch that is not taken', async () => {
  const clients = await secured();
  const get = (key: Uint8Array): MessageInit<Messages['etcdserverpb.RequestOp']> => ({ requestRange: { key } });
  const put = (key: Uint8Array, prevKv = false): MessageInit<Messages['etcdserverpb.RequestOp']> => ({
    requestPut: { key, value: b, prevKv },
  });
  const attempt = (request: Request<'/etcdserverpb.KV/Txn'>): Promise<string> =>
    clients.try('ann', `${KV}/Txn`, request);
  assert.equal(await attempt({ success: [get(a), put(b)] }), 'done');
  assert.equal(await attempt({ compare: [{ key: b, target: 'VERSION', result: 'GREATER' }] }), DENIED);
  assert.equal(await attempt({ compare: [{ key: a, rangeEnd: b, target: 'VERSION', result: 'GREATER' }] }), DENIED);
  for (const operation of [get(b), put(a), put(b, true)]) {
    assert.equal(await attempt({ failure: [operation] }), DENIED);
    const inner = { requestTxn: { success: [operation] } };
    assert.equal(await attempt({ success: [inner] }), DENIED);
    assert.equal(await attempt({ failure: [{ requestTxn: { failure: [inner] } }] }), DENIED);
  }
});

test('revoking, using or inspecting a lease requires permission for its keys', async () => {
  const clients = await secured();
  const grant = await clients.ask('ann', '/etcdserverpb.Lease/LeaseGrant', { TTL: 60 });
  assert(typeof grant !== 'string');
  const { ID } = grant;
  assert.equal(await clients.try('root', `${KV}/Put`, { key: c, value: c, lease: ID }), 'done');
  assert.equal(await clients.try('ann', '/etcdserverpb.Lease/LeaseRevoke', { ID }), DENIED);
  assert.equal(await clients.try('ann', `${KV}/Put`, { key: b, value: b, lease: ID }), DENIED);
  const inside = { requestTxn: { success: [{ requestPut: { key: b, value: b, lease: ID } }] } };
  assert.equal(await clients.try('ann', `${KV}/Txn`, { success: [inside] }), DENIED);
  assert.equal(await clients.try('ann', '/etcdserverpb.Lease/LeaseTimeToLive', { ID, keys: true }), DENIED);
  assert.equal(await clients.try('ann', '/etcdserverpb.Lease/LeaseTimeToLive', { ID }), 'done');
  assert.equal(await clients.try(undefined, '/etcdserverpb.Lease/LeaseRevoke', { ID }), 'user name is empty');
  await clients.try('root', `${KV}/DeleteRange`, { key: c });
  assert.equal(await clients.try('ann', '/etcdserverpb.Lease/LeaseRevoke', { ID }), 'done');
});

test('a watch receives what its user may read, and is notified when it loses access while other watches on the stream continue', async () => {
  const clients = await secured();
  await clients.users.add('ann', 'read c');
  const method = clients.methods.get('/etcdserverpb.Watch/Watch');
  assert(method?.kind === 'stream');
  const call = await clients.call('/etcdserverpb.Watch/Watch', 'ann');
  method.open(call);
  const watch = (key: Uint8Array, rangeEnd?: Uint8Array): void =>
    call.onMessage?.(
      encodeMessage('etcdserverpb.WatchRequest', { createRequest: { key, ...(rangeEnd && { rangeEnd }) } }),
    );
  const told = async (): Promise<string[]> => {
    await clients.users.store.settle();
    return call.sent.splice(0).map((bytes) => {
      const { watchId, created, canceled, cancelReason, events } = decodeMessage('etcdserverpb.WatchResponse', bytes);
      const keys = events.map(({ kv }) => fromUtf8(kv?.key ?? b));
      return [Number(watchId), created && 'created', canceled && 'canceled', cancelReason, ...keys]
        .filter(Boolean)
        .join(' ');
    });
  };
  const denied = 'canceled rpc error: code = PermissionDenied desc = etcdserver: permission denied';
  watch(a);
  watch(c);
  watch(b);
  watch(a, b);
  assert.deepEqual(await told(), ['created', '1 created', `-1 created ${denied}`, `-1 created ${denied}`]);
  for (const key of [a, b, c]) await clients.try('root', `${KV}/Put`, { key, value: a });
  assert.deepEqual(await told(), ['a', '1 c']);
  await clients.users.change({ kind: 'revokeRole', user: 'ann', role: 'ann read c' });
  assert.deepEqual(await told(), [`1 ${denied}`]);
  for (const key of [a, c]) await clients.try('root', `${KV}/Put`, { key, value: a });
  assert.deepEqual(await told(), ['a']);
});

test('a stream opened before authentication was enabled is closed with a code that makes clients reconnect', async () => {
  const clients = new Clients();
  await clients.access.settle({ address: '', identity: undefined, token: undefined });
  const method = clients.methods.get('/etcdserverpb.Watch/Watch');
  assert(method?.kind === 'stream');
  const call = await clients.call('/etcdserverpb.Watch/Watch');
  method.open(call);
  call.onMessage?.(encodeMessage('etcdserverpb.WatchRequest', { createRequest: { key: a } }));
  await clients.users.store.settle();
  assert.deepEqual([call.isOver, clients.users.store.watchCount], [false, 1]);
  await clients.enforce();
  assert.equal((await call.status).code, 14);
  assert.equal(clients.users.store.watchCount, 0);
});

test('a disconnected client can reopen its watches with an expired token, but cannot read anything else with it', async () => {
  const clients = await secured();
  const call = await clients.call('/etcdserverpb.Watch/Watch', 'ann');
  clients.users.now += 30 * 3_600_000;
  assert.equal(await clients.try('ann', `${KV}/Range`, { key: a }), 'invalid auth token');
  const method = clients.methods.get('/etcdserverpb.Watch/Watch');
  assert(method?.kind === 'stream');
  method.open(call);
  call.onMessage?.(encodeMessage('etcdserverpb.WatchRequest', { createRequest: { key: a } }));
  await clients.users.store.settle();
  await clients.try('root', `${KV}/Put`, { key: a, value: b });
  await clients.users.store.settle();
  const events = call.sent.flatMap((bytes) => decodeMessage('etcdserverpb.WatchResponse', bytes).events);
  assert.deepEqual([call.isOver, events.length], [false, 1]);
  await clients.users.setPassword('ann', 'other');
  assert.equal((await call.status).code, 14);
});

test('users can view themselves, and all other user and member operations require root', async () => {
  const clients = await secured();
  const role = 'ann read a';
  assert.equal(await clients.try('ann', '/etcdserverpb.Auth/UserGet', { name: 'ann' }), 'done');
  assert.equal(await clients.try('ann', '/etcdserverpb.Auth/UserGet', { name: 'root' }), DENIED);
  assert.equal(await clients.try('ann', '/etcdserverpb.Auth/RoleGet', { role }), 'done');
  assert.equal(await clients.try('ann', '/etcdserverpb.Auth/RoleGet', { role: 'root' }), DENIED);
  const paths = Object.keys(METHODS) as (keyof Methods)[];
  const restricted = paths.filter((path) => /\.(Auth|Cluster)\/(?!AuthStatus|Authenticate|MemberList)/.test(path));
  assert.equal(restricted.length, 19);
  for (const path of restricted) assert.equal(await clients.try('ann', path, {}), DENIED, path);
  assert.equal(await clients.try('ann', '/etcdserverpb.Maintenance/Snapshot', {}), DENIED);
  assert.equal(await clients.try('ann', '/etcdserverpb.Cluster/MemberList', {}), 'done');
  assert.equal(await clients.try(undefined, '/etcdserverpb.Cluster/MemberList', {}), 'user name is empty');
  assert.equal(await clients.try(undefined, '/etcdserverpb.Auth/AuthStatus', {}), 'done');
});

test('locks and elections require permission for their names', async () => {
  const clients = await secured();
  await clients.add('bob', 'readWrite lock/-lock0');
  assert.equal(await clients.try('ann', '/v3lockpb.Lock/Lock', { name: utf8('lock') }), DENIED);
  assert.equal(await clients.try('bob', '/v3lockpb.Lock/Lock', { name: utf8('lock') }), 'done');
  assert.equal(await clients.try('ann', '/v3electionpb.Election/Leader', { name: utf8('lock') }), DENIED);
  assert.equal(await clients.try('bob', '/v3electionpb.Election/Leader', { name: utf8('lock') }), 'done');
  assert.equal(await clients.try('ann', '/v3electionpb.Election/Campaign', { name: utf8('other') }), DENIED);
});

test('every method rejects anonymous calls, except those needed to log in', async () => {
  const clients = await secured();
  const open = ['/etcdserverpb.Auth/AuthStatus', '/etcdserverpb.Auth/Authenticate'];
  for (const [path, method] of clients.methods) {
    if (open.includes(path)) continue;
    const call = await clients.call(path);
    if (method.kind === 'unary') method.handle(call, new Uint8Array(0));
    else method.open(call);
    assert.deepEqual(await call.status, { code: 3, message: 'etcdserver: user name is empty' }, path);
  }
});

test('compaction requires the root role', async () => {
  const clients = await secured();
  assert.equal(await clients.try('ann', `${KV}/Compact`, { revision: 2 }), DENIED);
  assert.equal(await clients.try('root', `${KV}/Compact`, { revision: 2 }), 'done');
});

test('a lease is renewed or revoked only by a user who may write its keys', async () => {
  const clients = await secured();
  await clients.add('reader', 'read a-z');
  const grant = async (user: string, key?: Uint8Array): Promise<string> => {
    const lease = await clients.ask(user, '/etcdserverpb.Lease/LeaseGrant', { TTL: 60 });
    assert(typeof lease !== 'string');
    if (key !== undefined) assert.equal(await clients.try(user, `${KV}/Put`, { key, lease: lease.ID }), 'done');
    return lease.ID;
  };
  const renew = async (user: string, ID: string): Promise<string> => {
    const method = clients.methods.get('/etcdserverpb.Lease/LeaseKeepAlive');
    assert(method?.kind === 'stream');
    const call = await clients.call('/etcdserverpb.Lease/LeaseKeepAlive', user);
    method.open(call);
    call.onMessage?.(encodeMessage('etcdserverpb.LeaseKeepAliveRequest', { ID }));
    call.onEnd?.();
    return (await call.status).message.replace('etcdserver: ', '') || 'done';
  };
  const shared = await grant('root', b);
  const cases = [
    ['ann', await grant('root', c), DENIED],
    ['ann', await grant('root'), 'done'],
    ['reader', shared, DENIED],
    ['ann', shared, 'done'],
    ['reader', await grant('ann'), DENIED],
    ['reader', await grant('reader'), 'done'],
  ] as const;
  for (const [user, ID, expected] of cases) {
    assert.equal(await renew(user, ID), expected);
    assert.equal(await clients.try(user, '/etcdserverpb.Lease/LeaseRevoke', { ID }), expected);
  }
});

test('logging in with an empty password always fails, even if an older version stored its hash', async () => {
  const clients = await secured();
  await clients.users.setPassword('ann', '');
  assert.equal(await clients.access.logIn('ann', ''), undefined);
});
