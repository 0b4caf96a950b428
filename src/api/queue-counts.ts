/** Counts a queue's items by state, for `queue.counts()`, `funkctl`, the metrics and the console. */
import { compareBytes, utf8 } from '../base/bytes.ts';
import type { KeyValue, Revision, StoreQuery } from '../model/kv/kv.ts';
import { keyAfter, prefixRange } from '../model/kv/prefix-range.ts';
import { BACK_OFF, formatDue, type QueueCounts } from '../model/workloads/recipe-keys.ts';

/** The number of claims in one read. All items can be backing off at once, which is too many for one result. */
export const CLAIMS_PAGE_KEYS = 5_000;

export interface RangeFound {
  readonly kvs: readonly KeyValue[];
  /** The number of keys in the range, regardless of the limit. */
  readonly count: number;
}

export interface CountedQueue {
  readonly counts: QueueCounts;
  /** The revision of the newest claim or back-off, or 0 if there is none. */
  readonly claimRevision: Revision;
}

/** Counts the queue with the given key prefix. It calls `readAll` once, and again for each further page of claims. */
export async function countQueue(
  readAll: (queries: readonly StoreQuery[]) => Promise<readonly RangeFound[]>,
  prefix: string,
  now: number,
): Promise<CountedQueue> {
  const counting = (directory: string): StoreQuery => ({
    ...prefixRange(utf8(`${prefix}${directory}/`)),
    limit: 0,
    keysOnly: false,
    countOnly: true,
  });
  const claims = { ...counting('taken'), limit: CLAIMS_PAGE_KEYS, countOnly: false };
  const timers = counting('timers');
  const later = utf8(`${prefix}timers/${formatDue(Math.floor(now) + 1)}`);
  const results = await readAll([
    claims,
    counting('items'),
    { ...timers, rangeEnd: later },
    { ...timers, key: later },
    counting('failed'),
  ]);
  const [taken = 0, items = 0, due = 0, future = 0, failed = 0] = results.map(({ count }) => count);
  const marker = utf8(BACK_OFF);
  let active = 0;
  let claimRevision = 0;
  for (let [page] = results; page !== undefined;) {
    for (const { value, modRevision } of page.kvs) {
      if (compareBytes(value, marker) !== 0) active += 1;
      claimRevision = Math.max(claimRevision, modRevision);
    }
    const last = page.count > page.kvs.length ? page.kvs.at(-1) : undefined;
    [page] = last === undefined ? [] : await readAll([{ ...claims, key: keyAfter(last.key) }]);
  }
  // Later pages can have newer claims. The total remains that of the first read.
  active = Math.min(active, taken);
  const counts = { waiting: Math.max(0, items - taken) + due, active, delayed: future + taken - active, failed };
  return { counts, claimRevision };
}
