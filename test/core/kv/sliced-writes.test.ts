/** Compares a store that applies its entries in small steps with one that applies them at once. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ByteWriter, utf8 } from '../../../src/base/bytes.ts';
import { SeededRandom, randomBelow } from '../../../src/base/random.ts';
import { unlimitedWork } from '../../../src/base/steps.ts';
import { Kv, ResultLimits } from '../../../src/core/kv/kv.ts';
import type { LogIndex } from '../../../src/model/ids.ts';
import { listBehind } from '../../../src/model/kv/item-list.ts';
import type { KvEvent, KvReply, StoreOperation } from '../../../src/model/kv/kv.ts';
import type { KvItem } from '../../../src/wire/kv/batch.ts';
import { TERM } from './driven-store.ts';

const ALL = { key: utf8('k'), rangeEnd: utf8('l') };
const RANGE = { kind: 'range', ...ALL, limit: 0, keysOnly: false, countOnly: false } as const;
const HISTORY: KvItem = { kind: 'keepHistory', limits: { revisions: 1_000_000, ageMs: 0, bytes: 0 } };
const keyOf = (at: number): Uint8Array => utf8(`k${String(at).padStart(5, '0')}`);
const write = (operation: StoreOperation): KvItem => ({ kind: 'store', operation });
const put = (at: number, lease?: string): StoreOperation => ({
  kind: 'put',
  key: keyOf(at),
  value: utf8(`v${at % 7}`),
  prevKv: false,
  ...(lease && { lease }),
});

/** Applies an entry with `slice` units of work per step. Returns the replies and the number of steps. */
function applyInSteps(
  kv: Kv,
  items: readonly KvItem[],
  slice: number,
  between?: () => void,
): { readonly replies: KvReply[]; readonly steps: number } {
  const work = { left: slice };
  const entry = { index: 1 as LogIndex, term: TERM, isLarge: false };
  const applying = kv.applySteps(entry, { timeMs: 1, items }, new ResultLimits(), work);
  for (let steps = 1; ; steps++, work.left = slice) {
    const step = applying.next();
    if (step.done === true) return { replies: step.value, steps };
    assert.ok(work.left > -slice - 3_000, `a step exceeded its work by ${-work.left}`);
    between?.();
  }
}

function apply(kv: Kv, ...items: KvItem[]): KvReply[] {
  return applyInSteps(kv, items, Number.POSITIVE_INFINITY).replies;
}

/** Fills a store. Every third key has no lease, and the others share one that is too large to list its keys. */
function filled(count: number): Kv {
  const kv = new Kv();
  apply(kv, HISTORY, { kind: 'grantLease', id: '-5', ttlSeconds: 60 });
  for (let from = 0; from < count; from += 100) {
    const keys = Array.from({ length: 100 }, (_, at) => ((from + at + 1) * 7_919) % count);
    const success = keys.map((at) => put(at, at % 3 === 0 ? undefined : '-5'));
    apply(kv, write({ kind: 'txn', compares: [], success, failure: [] }));
  }
  return kv;
}

function eventsFor(kv: Kv, seen: Map<number, KvEvent[]>): void {
  for (const { watches, outcome } of kv.watchers.take()) {
    assert(outcome.kind === 'events');
    for (const id of watches) {
      const before = seen.get(id) ?? [];
      assert.notEqual(before.at(-1)?.kv.modRevision, outcome.events[0]?.kv.modRevision, 'a revision was split');
      seen.set(id, before.concat(outcome.events));
    }
  }
}

function randomItem(below: (limit: number) => number, revision: number): KvItem {
  const from = below(60);
  const range = { key: keyOf(from), rangeEnd: keyOf(from + 1 + below(40)) };
  const choice = below(10);
  if (choice === 0) return { kind: 'revokeLease', id: `${1 + below(2)}`, term: undefined };
  if (choice === 1) return { kind: 'grantLease', id: `${1 + below(2)}`, ttlSeconds: 5 };
  if (choice === 2) return write({ kind: 'delete', ...range, prevKv: below(2) === 0 });
  if (choice === 3) return { kind: 'compact', revision: Math.max(1, revision - below(3)) };
  const puts = Array.from({ length: 12 }, (_, at) => put(from + at, ['', '1', '2'][below(12)]));
  const sorted = { ...RANGE, ...range, limit: below(5), order: 'descend', target: 'value' } as const;
  const compares = [{ ...range, target: 'version', relation: 'less', operand: 3 } as const];
  const failure = [{ kind: 'delete', ...range, prevKv: true } as const, sorted];
  return write({ kind: 'txn', compares, success: [...puts, sorted], failure });
}

describe('a write in steps', () => {
  it('has the same replies, events and state as a write in one step, and is invisible until it is complete', () => {
    const random = new SeededRandom(30);
    const whole = new Kv();
    const sliced = new Kv();
    const expected = new Map<number, KvEvent[]>();
    const seen = new Map<number, KvEvent[]>();
    for (const kv of [whole, sliced]) {
      apply(kv, HISTORY);
      kv.watchers.open(1, { ...ALL, startRevision: 0, prevKv: true });
    }
    let steps = 0;
    for (let round = 0; round < 150; round++) {
      const item = randomItem((limit) => randomBelow(random, limit), whole.revision);
      const read = { ...RANGE, revision: whole.revision };
      const resultAt = (kv: Kv): unknown => Object.assign(kv.read(read), { revision: 0 });
      const before = resultAt(whole);
      const applied = applyInSteps(sliced, [item], 30, () => assert.deepEqual(resultAt(sliced), before));
      assert.deepEqual(applied.replies, apply(whole, item));
      assert.equal(sliced.digest(), whole.digest());
      sliced.free({ left: randomBelow(random, 200) });
      steps += applied.steps;
      eventsFor(whole, expected);
      eventsFor(sliced, seen);
      const image = new ByteWriter();
      sliced.writeImage(image);
      const restored = new Kv();
      restored.restore(image.finish());
      assert.equal(restored.digest(), whole.digest());
    }
    assert.deepEqual(seen, expected);
    assert.ok(steps > 700 && (seen.get(1)?.length ?? 0) > 500, `${steps} steps`);
  });

  it('lists and revokes exactly the keys of a large lease, in key order', () => {
    const kv = filled(9_000);
    apply(kv, write(put(1)), write(put(8_999)), write(put(0, '-5')));
    const leased = Array.from({ length: 8_999 }, (_, at) => at).filter((at) => at === 0 || (at > 1 && at % 3 !== 0));
    const names = (keys: readonly Uint8Array[] = []): string => Buffer.concat(keys).toString();
    assert.equal(names(kv.keysOfLease('-5')), names(leased.map(keyOf)));
    kv.watchers.open(1, { ...ALL, startRevision: 0, prevKv: false });
    const { steps } = applyInSteps(kv, [{ kind: 'revokeLease', id: '-5', term: undefined }], 1_000);
    const seen = new Map<number, KvEvent[]>();
    eventsFor(kv, seen);
    assert.equal(names(seen.get(1)?.map(({ kv: { key } }) => key)), names(leased.map(keyOf)));
    assert.equal(kv.stats.keys, 9_000 - leased.length);
    assert.ok(steps > 50, `${steps} steps`);
  });

  it('returns long lists of previous values and events from packed bytes, exactly as they were stored', () => {
    const kv = filled(5_000);
    const pages = [0, 1_250, 2_500, 3_750].map((at) => kv.read({ ...RANGE, key: keyOf(at), limit: 1_250 }));
    const pairs = pages.flatMap((page) =>
      page.kind === 'done' && page.result.kind === 'range' ? page.result.kvs : [],
    );
    const { revision } = kv;
    kv.watchers.open(1, { ...ALL, startRevision: 0, prevKv: true });
    const [reply] = apply(kv, write({ kind: 'delete', ...ALL, prevKv: true }));
    assert(reply?.kind === 'done' && reply.result.kind === 'delete');
    assert.deepEqual(listBehind(reply.result)?.read(2_040, 20, 1_000), pairs.slice(2_040, 2_060));
    assert.deepEqual(reply.result.prevs, pairs);
    // These watches share one pass over the history, but start at different revisions.
    kv.watchers.open(2, { ...ALL, startRevision: revision, prevKv: true });
    kv.watchers.open(3, { ...ALL, startRevision: revision + 1, prevKv: true });
    while (kv.watchers.isBehind) kv.watchers.catchUp(1_000);
    const seen = new Map<number, KvEvent[]>();
    eventsFor(kv, seen);
    assert.deepEqual(
      seen.get(1)?.map(({ prev }) => prev),
      pairs,
    );
    assert.deepEqual([seen.get(2)?.slice(100), seen.get(3)], [seen.get(1), seen.get(1)]);
  });

  it('delivers a large revision once and in full to watches that open, pause or close between the steps', () => {
    const kv = filled(500);
    const request = { ...ALL, startRevision: kv.revision + 1, prevKv: true };
    const seen = new Map<number, KvEvent[]>();
    let last = 0;
    const change = (): void => {
      last += 1;
      kv.watchers.open(last, { ...request, prevKv: last % 2 === 0 });
      kv.watchers.pause(last - 3);
      kv.watchers.resume(last - 5);
      if (last % 7 === 0) kv.watchers.close(last - 2);
      kv.watchers.catchUp(5);
      eventsFor(kv, seen);
    };
    applyInSteps(kv, [write({ kind: 'delete', ...ALL, prevKv: false })], 500, change);
    for (let id = 1; id <= last; id++) kv.watchers.resume(id);
    let catchUps = 0;
    for (; kv.watchers.isBehind; catchUps++) kv.watchers.catchUp(5);
    eventsFor(kv, seen);
    assert.deepEqual(
      [...seen.values()].map(({ length }) => length),
      new Array(kv.watchers.size).fill(500),
    );
    assert.ok(last > 20 && catchUps > 20, `${last} steps, ${catchUps} to catch up`);
  });

  it('leaves history that an idle store frees in steps, including the values that the last write replaced', () => {
    const kv = filled(2_000);
    apply(kv, write({ kind: 'delete', ...ALL, prevKv: false }));
    apply(kv, { kind: 'compact', revision: kv.revision });
    let steps = 0;
    for (; kv.hasGarbage; steps++) kv.free({ left: 1_000 });
    assert.ok(steps > 20, `${steps} steps`);
    assert.equal(kv.position.historyBytes, 2_000 * (6 + 64), 'only the deletions are left');
    assert.equal(kv.position.uncompactedBytes, 0);
    apply(kv, write(put(1)));
    apply(kv, { kind: 'compact', revision: kv.revision });
    kv.free(unlimitedWork());
    assert.equal(kv.position.historyBytes, 0);
  });
});
