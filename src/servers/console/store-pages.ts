/**
 * Pages, searches and counts a list whose items are derived from the store's keys. Keys need not be text, so they are
 * handled as binary strings, which have one character for each byte and sort like the keys.
 */
import type { StoreAccess } from '../../api/store-access.ts';
import { binaryText } from '../../base/bytes.ts';
import { whenBudgetAllows } from '../../io/pacing/job-queues.ts';
import type { KeyRange, KeyValue } from '../../model/kv/kv.ts';
import { prefixRange } from '../../model/kv/prefix-range.ts';
import { PageProblem } from './page-problem.ts';
import { readKeys } from './store-reads.ts';
import { type ListPage, PAGE_ROWS } from './view/lists.ts';

/** A read starts small, because it is followed by a skip if it ends inside a directory or a queue. */
const BATCH_KEYS_MIN = 16;
const BATCH_KEYS_MAX = 1_000;
/** The time limit for each of a request's two scans. The page then shows a lower bound, and can continue the scan. */
const SCAN_MS = 3_000;
/** A page ends early if its keys are longer than this in total. */
const PAGE_BYTES_MAX = 256 * 1024;

/** All strings are binary. */
export interface ListRequest {
  readonly store: StoreAccess;
  readonly prefix: string;
  /** The text to search for, or an empty string. */
  readonly find: string;
  /** The key at which the page starts, or an empty string. */
  readonly from: string;
  /** Aborts when the browser no longer waits for the response. */
  readonly signal: AbortSignal;
  readonly scanMs?: number;
}

export interface ListRules {
  /** Returns the item that a key belongs to, as a prefix that all of the item's keys have, or undefined if none. */
  itemOf(key: string, kv: KeyValue): string | undefined;
  /** Returns a prefix of the key, if the remaining keys with that prefix need not be read. */
  skipOf?(key: string): string | undefined;
  /** Set if every key belongs to an item and the list counts keys, which the store can do without a scan. */
  readonly countsKeys?: boolean;
}

export interface FoundItem {
  readonly id: string;
  /** The item's first key, without its value. */
  readonly kv: KeyValue;
}

/** Returns one page of the list. `describe` turns an item into a row. */
export async function readPage<Row>(
  request: ListRequest,
  rules: ListRules,
  describe: (item: FoundItem) => Row | Promise<Row>,
): Promise<ListPage<Row>> {
  const { store, prefix } = request;
  const all = prefixRange(toBytes(prefix));
  const start =
    request.from.startsWith(prefix) && request.from > binaryText(all.key) ? toBytes(request.from) : undefined;
  const earlier = start && { ...all, rangeEnd: start };
  const rest = { ...all, key: start ?? all.key };
  const newItem = itemFinder(rules);
  let before = 0;
  const countEarlier = (key: string, kv: KeyValue): boolean => {
    if (newItem(key, kv) !== undefined) before += 1;
    return true;
  };
  const isBeforeExact = !earlier || rules.countsKeys || (await scan(request, earlier, rules, countEarlier)) === '';

  const items: FoundItem[] = [];
  let after = 0;
  let bytes = 0;
  let last = '';
  let next = '';
  const stoppedAt = await scan(request, rest, rules, (key, kv) => {
    const id = newItem(key, kv);
    if (id === undefined) return true;
    if (items.length < PAGE_ROWS && bytes < PAGE_BYTES_MAX) {
      items.push({ id, kv });
      bytes += key.length;
      last = key;
      return true;
    }
    after += 1;
    next ||= separator(last, key);
    return rules.countsKeys !== true;
  });
  next ||= stoppedAt;
  const rows = await Promise.all(items.map(async (item) => await describe(item)));
  const page = { rows, next: toBytes(next).toString('base64url') };
  if (rules.countsKeys !== true) {
    const counts = { shown: rows.length, count: before + rows.length + after };
    return { ...page, ...counts, ...(isBeforeExact && { before }), isCountExact: isBeforeExact && stoppedAt === '' };
  }
  const ranges =
    next === ''
      ? [rest]
      : [
          { ...rest, rangeEnd: toBytes(next) },
          { ...all, key: toBytes(next) },
        ];
  const [first = 0, shown = 0, later = 0] = await Promise.all(
    [earlier, ...ranges].map(async (range) => range && (await countKeys(store, range))),
  );
  return { ...page, before: first, shown, count: first + shown + later, isCountExact: true };
}

export async function countKeys(store: StoreAccess, range: KeyRange): Promise<number> {
  return (await readKeys(store, { ...range, limit: 0, keysOnly: true, countOnly: true })).count;
}

/**
 * Returns a function that takes the keys in order, and returns an item only for its first key. Items can be nested: the
 * keys of the etcd lock `a/b` lie between those of the lock `a`.
 */
function itemFinder(rules: ListRules): (key: string, kv: KeyValue) => string | undefined {
  const open: string[] = [];
  return (key, kv) => {
    const id = rules.itemOf(key, kv);
    while (!key.startsWith(open.at(-1) ?? '')) open.pop();
    if (id === undefined || open.includes(id)) return undefined;
    open.push(id);
    return id;
  };
}

/** Visits the keys until `visit` returns false. Returns the key at which time ran out, or else an empty string. */
async function scan(
  { store, signal, scanMs = SCAN_MS }: ListRequest,
  range: KeyRange,
  rules: ListRules,
  visit: (key: string, kv: KeyValue) => boolean,
): Promise<string> {
  const deadline = performance.now() + scanMs;
  const end = binaryText(range.rangeEnd);
  for (let [key, limit] = [binaryText(range.key), BATCH_KEYS_MIN]; ;) {
    await whenBudgetAllows();
    if (signal.aborted) throw new PageProblem('the request was canceled');
    const { kvs, count } = await readBatch(store, { ...range, key: toBytes(key) }, limit);
    const keys = kvs.map((kv) => binaryText(kv.key));
    const last = keys.at(-1);
    if (!kvs.every((kv, at) => visit(keys[at] as string, kv)) || last === undefined || count <= kvs.length) return '';
    const skipped = rules.skipOf?.(last);
    key = skipped === undefined ? `${last}\0` : binaryText(prefixRange(toBytes(skipped)).rangeEnd);
    if (end !== '\0' && key >= end) return '';
    if (performance.now() >= deadline) return key;
    const wasWasted = skipped !== undefined && keys.at(-BATCH_KEYS_MIN)?.startsWith(skipped) === true;
    limit = wasWasted ? BATCH_KEYS_MIN : Math.min(BATCH_KEYS_MAX, 2 * kvs.length);
  }
}

/** The store refuses a large batch if its keys are too long for one result. Any other refusal recurs for a small one. */
async function readBatch(store: StoreAccess, range: KeyRange, limit: number): ReturnType<typeof readKeys> {
  try {
    return await readKeys(store, { ...range, limit, keysOnly: true, countOnly: false });
  } catch (error) {
    if (limit <= BATCH_KEYS_MIN || !(error instanceof PageProblem) || error.status === 403) throw error;
    return await readBatch(store, range, BATCH_KEYS_MIN);
  }
}

/** Returns the shortest start of `key` that sorts after `previous`, because a whole key may not fit in a URL. */
function separator(previous: string, key: string): string {
  let at = 0;
  while (at < previous.length && previous[at] === key[at]) at += 1;
  return key.slice(0, at + 1);
}

export function toBytes(binary: string): Buffer {
  return Buffer.from(binary, 'latin1');
}
