/** Tests etcd's Watch service at the message level. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts';
import type { WatchRequest, WatchResponse } from '../../../src/gen/etcd-messages.ts';
import type { NodeHandle } from '../../../src/api/node-handle.ts';
import type { NodeId, Term } from '../../../src/model/ids.ts';
import { decodeMessage, encodeMessage, type MessageInit } from '../../../src/wire/etcd/message-codec.ts';
import { MessageWriter } from '../../../src/wire/etcd/message-writer.ts';
import { ReplyHeader } from '../../../src/servers/etcd-api/reply-header.ts';
import { watchService } from '../../../src/servers/etcd-api/watch-service.ts';
import { SlowWork } from '../../io/pacing/slow-work.ts';
import { until } from '../../support/until.ts';
import { FAKE_LOGINS } from './fake-logins.ts';
import { FakeCall } from './fake-call.ts';
import { MemoryStore } from './memory-store.ts';

const HANDLE = { view: () => ({ leader: 'a' }), subscribe: () => () => undefined } as unknown as NodeHandle;
const COMPACTED = 'etcdserver: mvcc: required revision has been compacted';

class Client extends FakeCall {
  readonly store: MemoryStore;
  /** Whether the client is applying backpressure. */
  isFull = false;

  constructor(store: MemoryStore = new MemoryStore()) {
    super();
    this.store = store;
    const header = new ReplyHeader({ id: 'a' as NodeId, clusterId: undefined, term: 4 as Term });
    const context = { handle: HANDLE, store, header, writer: new MessageWriter(), logins: FAKE_LOGINS };
    const method = watchService(context)['/etcdserverpb.Watch/Watch'];
    assert(method?.kind === 'stream');
    method.open(this);
  }

  override send(message: Uint8Array, front?: Uint8Array): boolean {
    super.send(message, front);
    return !this.isFull;
  }

  ask(request: MessageInit<WatchRequest>): this {
    this.onMessage?.(encodeMessage('etcdserverpb.WatchRequest', request));
    return this;
  }

  watch(key: string, options: MessageInit<WatchRequest['createRequest']> = {}): this {
    return this.ask({ createRequest: { key: utf8(key), ...options } });
  }

  /** Returns the replies received since the last call. */
  async replies(): Promise<WatchResponse[]> {
    await this.store.settle();
    return this.sent.splice(0).map((bytes) => decodeMessage('etcdserverpb.WatchResponse', bytes));
  }

  /** Returns the replies received since the last call, as short summaries. */
  async heard(): Promise<string[]> {
    return (await this.replies()).map(summarizeReply);
  }
}

function summarizeReply(reply: WatchResponse): string {
  const { watchId, created, canceled, compactRevision, cancelReason, fragment, header, events } = reply;
  const what = events.map(
    ({ type, kv }) => `${type === 'PUT' ? '+' : '-'}${fromUtf8(kv?.key ?? utf8('?'))}${kv?.modRevision}`,
  );
  const marks = [
    created && 'created',
    canceled && 'canceled',
    compactRevision > 0 && `from ${compactRevision}`,
    fragment && 'more',
  ];
  return [`${watchId}@${header?.revision}`, ...marks.filter((mark) => mark !== false), cancelReason, ...what]
    .filter((part) => part !== '')
    .join(' ');
}

describe('a watch stream', () => {
  it('keeps events and progress in order when it has to wait behind other streams', async () => {
    const store = new MemoryStore();
    const clients = Array.from({ length: 160 }, () => new Client(store).watch('a'));
    await Promise.all(clients.map((client) => client.heard()));
    const work = new SlowWork();
    for (const client of clients.slice(128))
      client.send = (...message) => {
        work.perform();
        return FakeCall.prototype.send.apply(client, message);
      };
    store.put('a');
    await store.settle();
    for (const client of clients) client.ask({ progressRequest: {} });
    store.put('a');
    await store.settle();
    await until(() => clients.every(({ sent }) => sent.length === 3));
    for (const heard of await Promise.all(clients.map((client) => client.heard())))
      assert.deepEqual(heard, ['0@2 +a2', '-1@2', '0@3 +a3']);
    assert(work.longestRun < 32, `${work.longestRun} messages were sent together`);
  });

  it('responds in request order, even when one request has to wait', async () => {
    const client = new Client();
    client.store.hasLeader = false;
    client
      .watch('a')
      .watch('b', { startRevision: 1 })
      .ask({ cancelRequest: { watchId: '0' } })
      .watch('c', { watchId: '7' });
    assert.deepEqual(await client.heard(), []);
    client.store.hasLeader = true;
    client.store.put('x');
    assert.deepEqual(await client.heard(), ['0@2 created', '1@2 created', '0@2 canceled', '7@2 created']);
  });

  it('cancels a watch with a negative start revision even if nothing has been compacted', async () => {
    const client = new Client();
    client.store.put('a');
    const [, reply] = await client.watch('a', { startRevision: -1 }).replies();
    assert.deepEqual([reply?.canceled, reply?.cancelReason, reply?.events], [true, COMPACTED, []]);
  });

  it('keeps all 64 bits of a watch ID that the client chooses', async () => {
    const first = '1766745000000000001';
    const second = '1766745000000000002';
    const client = new Client().watch('a', { watchId: first }).watch('a', { watchId: second });
    client.ask({ cancelRequest: { watchId: first } });
    assert.deepEqual(await client.heard(), [`${first}@1 created`, `${second}@1 created`, `${first}@1 canceled`]);
    client.store.put('a');
    assert.deepEqual(await client.heard(), [`${second}@2 +a2`]);
  });

  it('assigns watch IDs from 0, skips IDs chosen by the client, and rejects invalid ranges', async () => {
    const client = new Client();
    client.watch('a', { watchId: '1' }).watch('a').watch('a').watch('a', { watchId: '2' });
    client
      .watch('b', { rangeEnd: utf8('a') })
      .watch('b', { rangeEnd: utf8('b') })
      .watch('', { rangeEnd: Uint8Array.of(0) });
    assert.deepEqual(await client.heard(), [
      '1@1 created',
      '0@1 created',
      '2@1 created',
      '-1@1 created canceled mvcc: duplicate watch ID provided on the WatchStream',
      '-1@1 created canceled mvcc: watcher range is empty',
      '-1@1 created canceled mvcc: watcher range is empty',
      '3@1 created',
    ]);
    client.store.put('b');
    assert.deepEqual(await client.heard(), ['3@2 +b2']);
  });

  it('starts at the next, a past or a future revision, and reports a compacted one', async () => {
    const client = new Client();
    for (const key of ['a', 'b', 'a', 'b']) client.store.put(key);
    client.store.compact(3);
    client.watch('a', { startRevision: 3 }).watch('a').watch('a', { startRevision: 7 });
    client.watch('a', { startRevision: 2 }).watch('a', { startRevision: -1 });
    assert.deepEqual(await client.heard(), [
      '0@5 created',
      '1@5 created',
      '2@5 created',
      '3@5 created',
      '4@5 created',
      '0@5 +a4',
      `3@5 canceled from 3 ${COMPACTED}`,
      `4@5 canceled from 3 ${COMPACTED}`,
    ]);
    for (const key of ['a', 'a']) client.store.put(key);
    assert.deepEqual(await client.heard(), ['0@6 +a6', '1@6 +a6', '0@7 +a7', '1@7 +a7', '2@7 +a7']);
  });

  it('sends events with a revision from which a disconnected client can resume without loss', async () => {
    const store = new MemoryStore();
    const value = 'x'.repeat(400_000);
    for (let i = 0; i < 8; i++) store.put('a', value);
    const client = new Client(store).watch('a', { startRevision: 2 });
    const [created, ...replies] = await client.replies();
    assert.equal(created?.header?.revision, 9);
    assert(replies.length > 2);
    for (const [at, { events, header }] of replies.entries()) {
      const next = replies[at + 1]?.events[0]?.kv?.modRevision ?? 10;
      assert.equal(header?.revision, next - 1);
      assert.equal(events.at(-1)?.kv?.modRevision, next - 1);
    }
  });

  it('sends a revision in one reply, or in fragments if the client requested them', async () => {
    const client = new Client().watch('a', { rangeEnd: utf8('b') }).watch('a', { rangeEnd: utf8('b'), fragment: true });
    await client.replies();
    const put = (key: string) =>
      ({ kind: 'put', key: utf8(key), value: new Uint8Array(900_000), prevKv: false }) as const;
    client.store.write({ kind: 'txn', compares: [], success: ['a1', 'a2', 'a3', 'a4', 'a5'].map(put), failure: [] });
    assert.deepEqual(await client.heard(), [
      '0@2 +a12 +a22 +a32 +a42 +a52',
      '1@2 more +a12 +a22',
      '1@2 more +a32 +a42',
      '1@2 +a52',
    ]);
  });

  it('encodes a large revision in slices, and keeps later replies behind it', async () => {
    const client = new Client();
    const keys = Array.from({ length: 3_000 }, (_, at) => `a${String(at).padStart(4, '0')}`);
    for (const key of keys) client.store.put(key, 'v'.repeat(1_000));
    const range = { rangeEnd: utf8('b'), prevKv: true };
    await client
      .watch('a', range)
      .watch('a', { ...range, fragment: true })
      .replies();
    const revision = client.store.write({ kind: 'delete', key: utf8('a'), rangeEnd: utf8('b'), prevKv: false });
    client.store.put('a');
    const replies: WatchResponse[] = [];
    while (replies.filter(({ header }) => header?.revision === revision + 1).length < 2)
      replies.push(...(await client.replies()));
    const repliesTo = (id: string): WatchResponse[] => replies.filter(({ watchId }) => watchId === id);
    const outline = (id: string): unknown => repliesTo(id).map(({ header, fragment }) => [header?.revision, fragment]);
    assert.deepEqual(outline('0'), [
      [revision, false],
      [revision + 1, false],
    ]);
    assert.deepEqual(outline('1'), [
      [revision, true],
      [revision, false],
      [revision + 1, false],
    ]);
    for (const id of ['0', '1']) {
      const events = repliesTo(id).flatMap((reply) => reply.events);
      const seen = events.map(({ kv, prevKv }) => `${fromUtf8(kv?.key ?? utf8('?'))} ${prevKv?.value.length ?? 0}`);
      assert.deepEqual(seen, [...keys.map((key) => `${key} 1000`), 'a 0']);
    }
  });

  for (const key of ['elsewhere', 'x'])
    it(`survives a compaction that follows a large deletion and two puts of "${key}"`, async () => {
      const client = new Client();
      for (let at = 0; at < 3_000; at++) client.store.put(`a${at}`, 'v'.repeat(1_000));
      await client
        .watch('a', { rangeEnd: utf8('b'), prevKv: true })
        .watch('x')
        .replies();
      client.isFull = true;
      const deleted = client.store.write({ kind: 'delete', key: utf8('a'), rangeEnd: utf8('b'), prevKv: false });
      while (client.sent.length === 0) await client.store.settle();
      await client.replies();
      for (const _ of [1, 2]) client.store.put(key);
      client.store.compact(deleted + 2);
      client.isFull = false;
      client.onWritable?.();
      const replies = await client.replies();
      assert.deepEqual(
        replies.filter(({ canceled }) => canceled),
        [],
      );
      assert.equal(replies.flatMap(({ events }) => events).length, key === 'x' ? 2 : 0);
    });

  it("cancels only those of a slow client's watches whose events were compacted", async () => {
    const client = new Client().watch('a').watch('idle').watch('late');
    await client.replies();
    client.isFull = true;
    for (let i = 0; i < 10; i++) {
      client.store.put('a', 'x'.repeat(300_000));
      await client.replies();
    }
    client.store.compact(11);
    client.store.put('late');
    assert.deepEqual(await client.heard(), []);
    client.isFull = false;
    client.onWritable?.();
    assert.deepEqual(await client.heard(), [`0@12 canceled from 11 ${COMPACTED}`, '2@12 +late12']);
  });

  it('includes the previous value unless it was compacted, and omits filtered events', async () => {
    const client = new Client();
    client.store.put('a', '1');
    client.store.put('a', '2');
    client.store.compact(3);
    client
      .watch('a', { prevKv: true, startRevision: 3 })
      .watch('a', { filters: ['NOPUT'] })
      .watch('a', { filters: ['NODELETE'] });
    await client.store.settle();
    client.store.put('a', '3');
    client.store.delete('a');
    const replies = await client.replies();
    const before = replies.flatMap(({ watchId, events }) =>
      watchId === '0' ? events.map(({ prevKv }) => prevKv && fromUtf8(prevKv.value)) : [],
    );
    assert.deepEqual(before, [undefined, '2', '3']);
    const filtered = replies.filter(({ watchId, created }) => watchId !== '0' && !created).map(summarizeReply);
    assert.deepEqual(filtered, ['2@4 +a4', '1@5 -a5']);
  });

  it('responds to a progress request only after all its watches have caught up', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    const client = new Client();
    for (let i = 0; i < 1_000; i++) client.store.put(`a${i % 10}`);
    client.ask({ progressRequest: {} }).watch('a5', { startRevision: 2 }).ask({ progressRequest: {} });
    const first = await client.heard();
    assert.deepEqual([first[0], first[1]], ['-1@1001', '0@1001 created']);
    assert(first.slice(2).every((reply) => reply.startsWith('0@')));
    t.mock.timers.tick(20);
    assert.deepEqual(await client.heard(), ['-1@1001']);
  });

  it('sends progress notifications to idle watches that requested them', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    const client = new Client().watch('a', { progressNotify: true }).watch('a');
    assert.deepEqual(await client.heard(), ['0@1 created', '1@1 created']);
    client.store.put('b');
    await client.store.settle();
    t.mock.timers.tick(660_000);
    assert.deepEqual(await client.heard(), ['0@2']);
    client.store.put('a');
    assert.deepEqual(await client.heard(), ['0@3 +a3', '1@3 +a3']);
    t.mock.timers.tick(660_000);
    assert.deepEqual(await client.heard(), []);
    t.mock.timers.tick(660_000);
    assert.deepEqual(await client.heard(), ['0@3']);
  });

  it("reports no progress until the store has reached a watch's start revision", async (t) => {
    t.mock.timers.enable({ apis: ['setInterval', 'setTimeout'] });
    const client = new Client().watch('a', { startRevision: 4, progressNotify: true }).ask({ progressRequest: {} });
    assert.deepEqual(await client.heard(), ['0@1 created']);
    client.store.put('b');
    await client.store.settle();
    t.mock.timers.tick(660_000);
    assert.deepEqual(await client.heard(), []);
    client.store.put('b');
    await client.store.settle();
    t.mock.timers.tick(660_000);
    assert.deepEqual(await client.heard(), ['-1@3', '0@3']);
  });

  it('holds back events while the client is not reading, without losing any', async () => {
    const client = new Client().watch('a').watch('a');
    await client.replies();
    client.isFull = true;
    const value = 'x'.repeat(100_000);
    for (let i = 0; i < 40; i++) {
      client.store.put('a', value);
      await client.store.settle();
    }
    const held = await client.replies();
    assert(held.length < 12, `${held.length} replies wait`);
    client.isFull = false;
    client.onWritable?.();
    const rest = await client.replies();
    for (const id of [0, 1]) {
      const seen = [...held, ...rest].flatMap(({ watchId, events }) => (watchId === String(id) ? events : []));
      assert.deepEqual(
        seen.map(({ kv }) => kv?.modRevision),
        Array.from({ length: 40 }, (_, i) => i + 2),
      );
    }
  });

  it('closes with UNAVAILABLE when the node stops so that clients fail over, and releases its watches', async () => {
    const client = new Client().watch('a').watch('b');
    await client.replies();
    client.store.stop('the node has stopped');
    const trailers = { 'funknode-reason': 'the node has stopped' };
    assert.deepEqual(await client.status, { code: 14, message: 'etcdserver: server stopped', trailers });
    const other = new Client().watch('a');
    await other.replies();
    assert.equal(other.store.watchCount, 1);
    other.onCancel?.();
    assert.equal(other.store.watchCount, 0);
    const broken = new Client();
    broken.onMessage?.(Uint8Array.of(8));
    assert.equal((await broken.status).code, 13);
  });
});
