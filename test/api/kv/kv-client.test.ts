/**
 * Tests that the client retries without applying any write twice, against a store that loses responses. See
 * raft.md 6.4.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import * as fc from 'fast-check';
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts';
import type { FunkError } from '../../../src/base/errors.ts';
import { Kv } from '../../../src/core/kv/kv.ts';
import type { LogIndex, Term } from '../../../src/model/ids.ts';
import type { KvReply, KvRequest } from '../../../src/model/kv/kv.ts';
import { OutcomeUnknownError, StorageShortError } from '../../../src/api/handle-errors.ts';
import { toKeyRange } from '../../../src/api/kv/kv-arguments.ts';
import { type KvSend, KvClient } from '../../../src/api/kv/kv-client.ts';
import {
  BusyError,
  InvalidKvRequestError,
  type KvDone,
  NoLeaderError,
  storeError,
} from '../../../src/api/kv/kv-errors.ts';
import { TimedOutError, UnreachableError } from '../../../src/client/client-errors.ts';
import { SYSTEM_TIMERS } from '../../../src/io/system-timers.ts';
import { TEST_SEED } from '../../budget.ts';
import { responseFrom } from '../../../src/model/kv/store-request.ts';

type Fate = 'done' | 'answer lost' | 'request lost' | 'no leader' | 'busy' | 'disk full';

class Store {
  kv: Kv = new Kv();
  readonly requests: KvRequest[] = [];
  /** The outcomes of the next writes, in order. Later writes succeed. */
  fates: Fate[] = [];
  #index = 0;

  readonly ask = async (request: KvRequest): Promise<KvDone> => {
    this.requests.push(request);
    const fate = (request.kind === 'mutate' ? this.fates.shift() : undefined) ?? 'done';
    await new Promise((resolve) => setImmediate(resolve));
    if (fate === 'no leader') throw new NoLeaderError('nobody leads');
    if (fate === 'busy') throw new BusyError('too much waits');
    if (fate === 'disk full') throw new StorageShortError('the disk is full');
    if (fate === 'request lost') throw new OutcomeUnknownError('no answer');
    this.#index += 1;
    const replies =
      request.kind === 'read'
        ? [this.kv.range(request.query)]
        : this.kv.apply(this.#index as LogIndex, 1 as Term, { timeMs: 1, items: [request] });
    if (fate === 'answer lost') throw new OutcomeUnknownError('no answer');
    const response = responseFrom(replies[0] as KvReply);
    if (response.kind !== 'done') throw storeError(response);
    return response as KvDone;
  };
}

test('a write whose response was lost is retried and takes effect once', async () => {
  const store = new Store();
  const client = new KvClient(store.ask);
  store.fates = ['answer lost', 'request lost', 'no leader', 'busy', 'answer lost'];
  const { revision, prev } = await client.put('a', '1');
  assert.deepEqual([revision, prev], [2, undefined]);
  assert.equal((await client.get('a'))?.version, 1);
  const marks = store.requests.flatMap((request) => (request.kind === 'mutate' ? [request.session] : []));
  assert.equal(new Set(marks.map((mark) => `${mark?.session}/${mark?.seq}`)).size, 1);
});

test('responses are acknowledged, so hundreds of concurrent writes stay within the session limits', async () => {
  const store = new Store();
  const client = new KvClient(store.ask);
  await Promise.all(Array.from({ length: 3_000 }, (_, i) => client.put(`k${i}`, `${i}`)));
  assert.equal(store.kv.revision, 3_001);
  assert.equal(store.kv.stats.sessions, 32);
  await client.close();
  assert.equal(store.kv.stats.sessions, 0);
});

test('writes that are not awaited give the same results as sequential ones, despite retries', async () => {
  const key = fc.constantFrom('a', 'a/1', 'a/2', 'b');
  const calls = fc.array(fc.tuple(fc.constantFrom('put', 'delete', 'putIfMissing'), key, key), { minLength: 12 });
  const fates = fc.array(fc.constantFrom<Fate>('done', 'answer lost', 'request lost', 'busy'), { maxLength: 4 });
  const property = fc.property(calls, fates, async (writes, losses) => {
    const client = new KvClient(Object.assign(new Store(), { fates: [...losses] }).ask);
    const model = new Map<string, string>();
    const checks = writes.map(async ([kind, target, other], at) => {
      if (kind === 'delete') {
        const deleted = [...model.keys()].filter((one) => one.startsWith(target) && model.delete(one));
        return assert.equal((await client.delete({ prefix: target })).deleted, deleted.length);
      }
      const previous = model.get(target);
      const isMissing = !model.has(other);
      const value = `${at}`;
      if (kind === 'put' || isMissing) model.set(target, value);
      if (kind === 'put') return assert.equal((await client.put(target, value)).prev?.text, previous);
      const missing = { key: other, target: 'version', relation: 'equal', operand: 0 } as const;
      assert.equal((await client.txn([missing], [{ kind: 'put', key: target, value }])).succeeded, isMissing);
    });
    await Promise.all(checks);
  });
  await fc.assert(property, { seed: TEST_SEED, numRuns: 40 });
});

test('a slow write delays only its own key, and writes that give up behind it change nothing', async () => {
  const store = new Store();
  let resume = (): void => undefined;
  const stalled = new Promise<void>((resolve) => {
    resume = resolve;
  });
  let writes = 0;
  const client = new KvClient(async (request) => {
    if (request.kind === 'mutate' && writes++ === 0) await stalled;
    return await store.ask(request);
  });
  const slow = client.put('a', 'slow');
  await assert.rejects(client.put('a', 'late', { timeoutMs: 1 }), { code: 'FUNK_BUSY' });
  await assert.rejects(client.put('a', 'aborted', { signal: AbortSignal.abort() }), { name: 'AbortError' });
  const last = client.put('a', 'last');
  const closed = client.close();
  await client.put('b', 'unrelated');
  resume();
  await closed;
  assert.equal((await client.get('a'))?.text, 'last');
  assert.deepEqual([(await slow).prev, (await last).prev?.text], [undefined, 'slow']);
});

test('a lost session is reopened, unless the write may have taken effect', async () => {
  const store = new Store();
  const client = new KvClient(store.ask);
  await client.put('a', '1');
  store.kv = new Kv();
  await client.put('a', '2');
  assert.equal(store.kv.revision, 2);
  store.fates = ['request lost'];
  const lost = client.put('a', '3');
  store.kv = new Kv();
  await assert.rejects(lost, OutcomeUnknownError);
});

test('a permanent error rejects immediately, and a retryable one rejects at the timeout', async () => {
  const store = new Store();
  const client = new KvClient(store.ask);
  await assert.rejects(client.put('', '1'), InvalidKvRequestError);
  store.fates = Array.from({ length: 100 }, () => 'no leader');
  await assert.rejects(client.put('a', '1', { timeoutMs: 60 }), NoLeaderError);
  store.fates = Array.from({ length: 100 }, () => 'answer lost');
  await assert.rejects(
    client.put('a', '1', { timeoutMs: 60 }),
    (error: FunkError) => error.code === 'FUNK_OUTCOME_UNKNOWN',
  );
  const controller = new AbortController();
  store.fates = Array.from({ length: 100 }, () => 'busy');
  const aborted = client.put('a', '1', { signal: controller.signal });
  controller.abort(new Error('enough'));
  await assert.rejects(aborted, /enough|aborted/);
});

test('a rejected retry reports an unknown outcome if an earlier attempt may have taken effect', async () => {
  const store = new Store();
  const client = new KvClient(store.ask);
  store.fates = ['disk full'];
  await assert.rejects(client.put('a', '1'), StorageShortError);
  store.fates = ['answer lost', 'disk full'];
  await assert.rejects(client.put('a', '1'), OutcomeUnknownError);
  assert.equal((await client.get('a'))?.text, '1');
});

test('compare-and-set, deletes and prefix ranges work', async () => {
  const store = new Store();
  const client = new KvClient(store.ask);
  assert.equal((await client.compareAndSet('a', undefined, '1')).succeeded, true);
  const second = await client.compareAndSet('a', undefined, '2');
  assert.equal(second.succeeded, false);
  assert.equal(fromUtf8(second.current?.value ?? utf8('')), '1');
  assert.equal((await client.compareAndSet('a', '1', '2')).succeeded, true);
  const modRevision = (await client.get('a'))?.modRevision ?? 0;
  assert.equal((await client.compareAndSet('a', { modRevision }, '3')).succeeded, true);
  for (const key of ['b/1', 'b/2', 'c']) await client.put(key, key);
  assert.equal((await client.range({ prefix: 'b/' })).count, 2);
  assert.equal((await client.delete({ prefix: 'b/' })).deleted, 2);
  assert.deepEqual(
    (await client.range({ prefix: '' })).kvs.map(({ key }) => fromUtf8(key)),
    ['a', 'c'],
  );
  assert.deepEqual([...toKeyRange({ prefix: Uint8Array.of(1, 255) }).rangeEnd], [2]);
  assert.deepEqual([...toKeyRange({ prefix: Uint8Array.of(255, 255) }).rangeEnd], [0]);
});

for (const last of [2, 3])
  test(`a call that times out in attempt ${last} names the first attempt's failure`, async () => {
    const connect = (): KvClient => {
      let attempts = 0;
      const ask: KvSend = async (_request, { timeoutMs }) => {
        attempts += 1;
        if (attempts === 1) throw new UnreachableError('the certificate is for another name');
        if (attempts === last) await sleep(timeoutMs + 1);
        throw new TimedOutError('10.0.0.1:7948 did not respond in time');
      };
      // The time runs out during the last attempt, however busy the machine is.
      return new KvClient(ask, undefined, () => ({ ...SYSTEM_TIMERS, now: () => (attempts < last ? 0 : 50) }));
    };
    const earlier = '(an earlier attempt failed: the certificate is for another name)';
    await assert.rejects(connect().put('cart/17', 'paid', { timeoutMs: 50 }), {
      code: 'FUNK_NO_LEADER',
      message: `timed out while opening a session; nothing was written ${earlier}`,
    });
    await assert.rejects(connect().get('cart/17', { timeoutMs: 50 }), {
      code: 'FUNK_TIMED_OUT',
      message: `10.0.0.1:7948 did not respond in time ${earlier}`,
    });
  });

test('a Buffer prefix matches its keys and is not modified', async () => {
  const client = new KvClient(new Store().ask);
  for (const key of ['shop/1', 'shop/2', 'shop0']) await client.put(key, 'x');
  const prefix = Buffer.from('shop/');
  assert.equal((await client.range({ prefix })).count, 2);
  assert.equal((await client.delete({ prefix })).deleted, 2);
  assert.equal(prefix.toString(), 'shop/');
});

test('a caller may reuse its buffers as soon as a call has returned its promise', async () => {
  const client = new KvClient(new Store().ask);
  const buffer = Buffer.alloc(1);
  await Promise.all(['a', 'b', 'c'].map((letter) => client.put(buffer.fill(letter), buffer)));
  const { kvs } = await client.range({ prefix: '' });
  assert.deepEqual(
    kvs.map(({ keyText, text }) => keyText + text),
    ['aa', 'bb', 'cc'],
  );
});

test('modifying a result does not change the reply that the session keeps', async () => {
  const store = new Store();
  const client = new KvClient(store.ask);
  await client.put('a', 'old');
  const { result } = await client.mutate({ kind: 'put', key: 'a', value: 'new', prevKv: true });
  assert(result.kind === 'put');
  result.prev?.value.fill(0);
  const repeated = await store.ask(store.requests.at(-1) as KvRequest);
  assert(repeated.result.kind === 'put');
  assert.deepEqual(repeated.result.prev?.value, utf8('old'));
});

test('selects the same keys with a range in every method', async () => {
  const key = fc.string({ unit: fc.constantFrom('a', 'b', '/'), minLength: 1, maxLength: 3 });
  const range = fc.oneof(fc.record({ key }), fc.record({ prefix: key }), fc.record({ key, end: key }));
  const property = fc.asyncProperty(fc.uniqueArray(key), range, fc.boolean(), async (keys, wanted, isInTxn) => {
    const client = new KvClient(new Store().ask);
    for (const one of keys) await client.put(one, '');
    const isSelected = (one: string): boolean => {
      if ('prefix' in wanted) return one.startsWith(wanted.prefix);
      return 'end' in wanted ? one >= wanted.key && one < String(wanted.end) : one === wanted.key;
    };
    const [found] = (await client.txn([], [{ kind: 'range', ...wanted }])).results;
    assert(found?.kind === 'range');
    for (const { kvs } of [found, await client.range(wanted)])
      assert.deepEqual(
        kvs.map(({ keyText }) => keyText),
        keys.filter(isSelected).sort(),
      );
    await (isInTxn ? client.txn([], [{ kind: 'delete', ...wanted }]) : client.delete(wanted));
    const { kvs } = await client.range({ prefix: '' });
    assert.deepEqual(
      kvs.map(({ keyText }) => keyText),
      keys.filter((one) => !isSelected(one)).sort(),
    );
  });
  await fc.assert(property, { seed: TEST_SEED });
});
