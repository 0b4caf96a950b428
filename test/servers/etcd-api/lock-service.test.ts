/** Tests etcd's Lock and Election services, which use the same keys as `etcdctl` and Go's `concurrency` package. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { EMPTY_BYTES, fromUtf8, utf8 } from '../../../src/base/bytes.ts';
import { METHODS, type Messages, type Methods } from '../../../src/gen/etcd-messages.ts';
import type { NodeHandle } from '../../../src/api/node-handle.ts';
import type { NodeId, Term } from '../../../src/model/ids.ts';
import { decodeMessage, encodeMessage, type MessageInit } from '../../../src/wire/etcd/message-codec.ts';
import { MessageWriter } from '../../../src/wire/etcd/message-writer.ts';
import { electionService } from '../../../src/servers/etcd-api/election-service.ts';
import { lockService } from '../../../src/servers/etcd-api/lock-service.ts';
import { ReplyHeader } from '../../../src/servers/etcd-api/reply-header.ts';
import { FAKE_LOGINS } from './fake-logins.ts';
import { FakeCall } from './fake-call.ts';
import { MemoryStore } from './memory-store.ts';

const LEASES = ['10', '11', '7587862094564562945'] as const;
const name = utf8('jobs');

class Clients {
  readonly store: MemoryStore = new MemoryStore();
  readonly #services = (() => {
    const header = new ReplyHeader({ id: 'a' as NodeId, clusterId: undefined, term: 4 as Term });
    const context = {
      handle: {} as NodeHandle,
      store: this.store,
      header,
      writer: new MessageWriter(),
      logins: FAKE_LOGINS,
    };
    return { ...lockService(context), ...electionService(context) };
  })();

  async grantAll(): Promise<void> {
    for (const id of LEASES) this.store.submit({ kind: 'grantLease', id, ttlSeconds: 60 }, () => undefined);
    await this.store.settle();
  }

  call<Path extends keyof Methods>(path: Path, request: MessageInit<Messages[Methods[Path]['request']]>): FakeCall {
    const call = new FakeCall();
    const method = this.#services[path];
    assert(method?.kind === 'unary');
    method.handle(call, encodeMessage(METHODS[path].request, request as never));
    return call;
  }

  /** Returns the single reply, or throws the error. */
  async ask<Path extends keyof Methods>(
    path: Path,
    request: MessageInit<Messages[Methods[Path]['request']]>,
  ): Promise<Messages[Methods[Path]['response']]> {
    return this.replyTo(path, this.call(path, request));
  }

  async replyTo<Path extends keyof Methods>(path: Path, call: FakeCall): Promise<Messages[Methods[Path]['response']]> {
    const { code, message } = await call.status;
    if (code !== 0) throw new Error(`${code} ${message}`);
    return decodeMessage(METHODS[path].response, call.sent[0] as Uint8Array) as Messages[Methods[Path]['response']];
  }

  keys(): string[] {
    const query = { key: name, rangeEnd: Uint8Array.of(0), limit: 0, keysOnly: false, countOnly: false };
    const reply = this.store.kv.range(query);
    assert(reply.kind === 'done' && reply.result.kind === 'range');
    return reply.result.kvs.map(({ key, value }) => `${fromUtf8(key)}=${fromUtf8(value)}`);
  }
}

describe('the Lock service', () => {
  it('grants a lock to one caller at a time, in the order of their keys', async () => {
    const clients = new Clients();
    await clients.grantAll();
    const path = '/v3lockpb.Lock/Lock';
    const first = await clients.ask(path, { name, lease: LEASES[0] });
    assert.equal(fromUtf8(first.key), 'jobs/a');
    assert.deepEqual((await clients.ask(path, { name, lease: LEASES[0] })).key, first.key);
    const second = clients.call(path, { name, lease: LEASES[1] });
    await clients.store.settle();
    const third = clients.call(path, { name, lease: LEASES[2] });
    await clients.store.settle();
    assert.deepEqual(clients.keys(), ['jobs/694d805f6f2c1801=', 'jobs/a=', 'jobs/b=']);
    assert.deepEqual([second.isOver, third.isOver], [false, false]);
    await clients.ask('/v3lockpb.Lock/Unlock', { key: first.key });
    assert.equal(fromUtf8((await clients.replyTo(path, second)).key), 'jobs/b');
    assert.equal(third.isOver, false);
    clients.store.submit({ kind: 'revokeLease', id: LEASES[1] }, () => undefined);
    assert.equal(fromUtf8((await clients.replyTo(path, third)).key), 'jobs/694d805f6f2c1801');
    assert.equal(clients.store.watchCount, 0);
  });

  it('removes a canceled caller from the queue, and notifies a caller whose lease has expired', async () => {
    const clients = new Clients();
    await clients.grantAll();
    const path = '/v3lockpb.Lock/Lock';
    await clients.ask(path, { name, lease: LEASES[0] });
    const [gone, expired] = [1, 2].map((at) => clients.call(path, { name, lease: LEASES[at] ?? '' }));
    await clients.store.settle();
    assert(gone !== undefined && expired !== undefined);
    gone.isOver = true;
    gone.onCancel?.();
    clients.store.submit({ kind: 'revokeLease', id: LEASES[2] }, () => undefined);
    await assert.rejects(clients.replyTo(path, expired), /2 mutex: session is expired/);
    await clients.store.settle();
    assert.deepEqual(clients.keys(), ['jobs/a=']);
    await assert.rejects(clients.ask(path, { name, lease: '99' }), /5 etcdserver: requested lease not found/);
    const own = await clients.ask(path, { name: utf8('own'), lease: '0' });
    assert.match(fromUtf8(own.key), /^own\/[0-9a-f]+$/);
  });
});

describe('the Election service', () => {
  it('elects one leader, which can change its value and resign, and notifies observers', async () => {
    const clients = new Clients();
    await clients.grantAll();
    const observer = clients.call('/v3electionpb.Election/Observe', { name });
    await clients.store.settle();
    await assert.rejects(clients.ask('/v3electionpb.Election/Leader', { name }), /2 election: no leader/);
    const campaign = '/v3electionpb.Election/Campaign';
    const { leader } = await clients.ask(campaign, { name, lease: LEASES[0], value: utf8('one') });
    assert.deepEqual(leader, { name, key: utf8('jobs/a'), rev: 2, lease: LEASES[0] });
    const rival = clients.call(campaign, { name, lease: LEASES[1], value: utf8('two') });
    await clients.store.settle();
    await clients.ask('/v3electionpb.Election/Proclaim', { leader, value: utf8('more') });
    const { kv } = await clients.ask('/v3electionpb.Election/Leader', { name });
    assert.deepEqual([kv?.key, kv?.value], [utf8('jobs/a'), utf8('more')]);
    await clients.ask('/v3electionpb.Election/Resign', { leader });
    const next = await clients.replyTo(campaign, rival);
    assert.equal(fromUtf8(next.leader?.key ?? EMPTY_BYTES), 'jobs/b');
    await assert.rejects(clients.ask('/v3electionpb.Election/Proclaim', { leader, value: utf8('x') }), /not leader/);
    await assert.rejects(clients.ask('/v3electionpb.Election/Resign', {}), /2 "leader" field must be provided/);
    await clients.store.settle();
    const told = observer.sent.map((bytes) => decodeMessage('v3electionpb.LeaderResponse', bytes).kv?.value);
    assert.deepEqual(
      told.map((value) => fromUtf8(value ?? EMPTY_BYTES)),
      ['one', 'more', 'two'],
    );
    observer.isOver = true;
    observer.onCancel?.();
    await clients.store.settle();
    assert.equal(clients.store.watchCount, 0);
  });
});
