/** Tests reads that span many steps, by comparing them with a plain list of the keys. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { compareBytes, EMPTY_BYTES, utf8 } from '../../../src/base/bytes.ts';
import type { Steps } from '../../../src/base/steps.ts';
import { type PinnedRead, ResultLimits } from '../../../src/core/kv/kv.ts';
import { ListExpiredError, pairsOf } from '../../../src/model/kv/item-list.ts';
import type { KeyValue, KvReply, StoreOperation, StoreQuery } from '../../../src/model/kv/kv.ts';
import { budget } from '../../budget.ts';
import { Chance } from '../../sim/world/chance.ts';
import { DrivenStore } from './driven-store.ts';

const ALL: StoreQuery = { key: utf8('k'), rangeEnd: utf8('l'), limit: 0, keysOnly: false, countOnly: false };
const TARGETS = ['key', 'version', 'createRevision', 'modRevision', 'value'] as const;

function keyOf(number: number): Uint8Array {
  return utf8(`k${String(number).padStart(6, '0')}`);
}

function put(number: number, value = 'v'): StoreOperation {
  return { kind: 'put', key: keyOf(number), value: utf8(value), prevKv: false };
}

function write(store: DrivenStore, operations: readonly StoreOperation[]): void {
  store.applyAll(operations.map((operation) => ({ kind: 'store', operation })));
}

function filled(count: number, valueOf: (number: number) => string = () => 'v'): DrivenStore {
  const store = new DrivenStore();
  for (let from = 0; from < count; from += 1_000)
    write(
      store,
      Array.from({ length: 1_000 }, (_, at) => put(from + at, valueOf(from + at))),
    );
  return store;
}

function begin(store: DrivenStore, operation: StoreOperation): { read: PinnedRead; steps: Steps<KvReply> } {
  const read = store.kv.beginRead();
  return { read, steps: read.perform(operation, new ResultLimits().budgetFor(operation.kind, 0), 1_000) };
}

/** Runs all steps with `work` each, and returns the result and the total work. */
function run<T>(read: PinnedRead, steps: Steps<T>, work: number, between = (): void => undefined): [T, number] {
  for (let total = 0; ; between()) {
    read.work.left = work;
    const step = steps.next();
    total += work - read.work.left;
    assert.ok(read.work.left > -4_000, `a step exceeded its work by ${-read.work.left}`);
    if (step.done === true) return [step.value, total];
  }
}

function rangeOf(reply: KvReply): { kvs: KeyValue[]; more: boolean; count: number } {
  assert(reply.kind === 'done' && reply.result.kind === 'range', JSON.stringify(reply));
  const list = pairsOf(reply.result, reply.lists);
  const kvs: KeyValue[] = [];
  while (kvs.length < list.length) kvs.push(...list.read(kvs.length, 700, 20_000));
  return { kvs, more: reply.result.more, count: reply.result.count };
}

function describeRange({ kvs, more, count }: ReturnType<typeof rangeOf>): string {
  const text = (bytes: Uint8Array): string => String.fromCharCode(...bytes);
  return `${more} ${count} ${kvs.map(({ key, value, modRevision }) => `${text(key)}=${text(value)}@${modRevision}`).join()}`;
}

/** Computes the result of a query in the way that etcd does. */
function expectedFor(all: readonly KeyValue[], query: StoreQuery): ReturnType<typeof rangeOf> {
  const { limit, order, target = 'key', minModRevision = 0 } = query;
  const inside = all.filter(({ key }) => compareBytes(key, query.key) >= 0 && compareBytes(key, query.rangeEnd) < 0);
  const isCutFirst = limit > 0 && order === undefined && minModRevision === 0;
  const kvs = (isCutFirst ? inside.slice(0, limit + 1) : inside).filter((kv) => kv.modRevision >= minModRevision);
  const compare = (a: KeyValue, b: KeyValue): number =>
    target === 'key' || target === 'value' ? compareBytes(a[target], b[target]) : a[target] - b[target];
  kvs.sort((a, b) => (order === 'descend' ? -1 : 1) * compare(a, b));
  return { kvs: limit > 0 ? kvs.slice(0, limit) : kvs, more: limit > 0 && kvs.length > limit, count: inside.length };
}

it('a read sees one revision while keys are written, deleted and compacted between its steps', () => {
  const chance = new Chance(1, 'reads');
  const below = (count: number): number => chance.below(count);
  const store = filled(3_000, () => String(below(50)));
  const change = (): void => {
    const from = below(4_000);
    const puts = Array.from({ length: 40 }, (_, at) => put(from + at * (1 + below(2)), String(below(50))));
    const first = below(4_000);
    write(store, [
      ...puts,
      { kind: 'delete', key: keyOf(first), rangeEnd: keyOf(first + ((below(30) ** 2) >> 3)), prevKv: false },
    ]);
  };
  for (let round = 0; round < budget({ quick: 12, full: 100 }); round++) {
    const all = rangeOf(store.kv.read({ kind: 'range', ...ALL })).kvs;
    const { revision } = store.kv;
    const hash = store.kv.hash(0);
    const isOld = below(2) === 0;
    if (isOld) change();
    const queries = Array.from(
      { length: 3 },
      (): StoreQuery => ({
        ...ALL,
        key: keyOf(below(2_000)),
        rangeEnd: below(2) === 0 ? ALL.rangeEnd : keyOf(below(5_000)),
        limit: [0, 1, 40, 700][below(4)] as number,
        order: ([undefined, 'ascend', 'descend'] as const)[below(3)],
        target: TARGETS[below(5)] ?? 'key',
        minModRevision: below(3) === 0 ? below(revision) : 0,
        revision: isOld ? revision : 0,
      }),
    );
    const hashRead = store.kv.beginRead();
    const hashSteps = hashRead.hash(revision);
    const { read, steps } = begin(store, {
      kind: 'txn',
      compares: [{ ...ALL, target: 'modRevision', relation: 'less', operand: store.kv.revision + 1 }],
      success: queries.map((query) => ({ kind: 'range', ...query })),
      failure: [],
    });
    const early = hashSteps.next();
    const changeAndCompact = (): void => {
      change();
      store.apply({ kind: 'compact', revision: store.kv.revision });
    };
    const [reply] = run(read, steps, 2_000 + below(3_000), changeAndCompact);
    assert.equal(early.done === true ? early.value : run(hashRead, hashSteps, 1_000, changeAndCompact)[0], hash);
    hashRead.release();
    changeAndCompact();
    assert(reply.kind === 'done' && reply.result.kind === 'txn' && reply.result.succeeded);
    assert.deepEqual(
      reply.result.results.map((result) => describeRange(rangeOf({ ...reply, result }))),
      queries.map((query) => describeRange(expectedFor(all, query))),
    );
    read.release();
  }
});

it('a page costs what it returns, also at an old revision and in descending order', () => {
  const store = filled(20_000);
  const { revision } = store.kv;
  // Delete a key in every block, so that none of the index's own counts apply to the old revision.
  const remove = (at: number): StoreOperation => ({
    kind: 'delete',
    key: keyOf(at * 200),
    rangeEnd: EMPTY_BYTES,
    prevKv: false,
  });
  write(
    store,
    Array.from({ length: 100 }, (_, at) => remove(at)),
  );
  const page = (query: Partial<StoreQuery>): { count: number; first: string; work: number } => {
    const { read, steps } = begin(store, { kind: 'range', ...ALL, limit: 100, ...query });
    const [reply, work] = run(read, steps, 1_000);
    const { kvs, count } = rangeOf(reply);
    read.release();
    return { count, first: String.fromCharCode(...(kvs[0]?.key ?? [])), work };
  };
  assert.equal(page({ revision }).count, 20_000);
  // A client that alternates between three nodes requests every third page from each of them.
  for (let from = 300; from < 20_000; from += 300) {
    const { count, work } = page({ revision, key: keyOf(from) });
    assert.equal(count, 20_000 - from);
    assert.ok(work < 700, `the page at ${from} took ${work} units of work`);
  }
  const last = page({ order: 'descend' });
  assert.deepEqual([last.first, last.count, last.work < 700], ['k019999', 19_900, true]);
  const sorted = page({ order: 'ascend', target: 'value', limit: 10 });
  assert.ok(sorted.work < 3 * 20_000, `a sort with a limit took ${sorted.work} units of work`);
});

it('lists cannot be read after their read has been released', () => {
  const { read, steps } = begin(filled(1_000), { kind: 'range', ...ALL });
  const [reply] = run(read, steps, 1_000);
  assert.equal(rangeOf(reply).kvs.length, 1_000);
  read.release();
  assert.throws(() => rangeOf(reply), ListExpiredError);
});
