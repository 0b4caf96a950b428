/** The long lists in the key-value store's results, which are read and encoded a few items at a time. */
import type { ItemList, KeyValue, KvEvent, KvResult, LeaseId, PinnedLists } from './kv.ts';
import type { StoreResult } from './store-request.ts';

/** A list that owns its items. */
export interface SizedList<Item> extends ItemList<Item> {
  /** The total size of the keys and values. */
  readonly bytes: number;
}

export type LeaseResult = Extract<StoreResult, { kind: 'lease' }>;
type LeasesResult = Extract<StoreResult, { kind: 'leases' }>;

const LIST: unique symbol = Symbol('list');

/**
 * Adds an array to an object, but builds it from `list` only when it is first accessed. That takes too long for a
 * million items, so code that may get so many calls {@link listBehind} first.
 */
export function withLazyArray<Base extends object, Name extends string, Item>(
  base: Base,
  name: Name,
  list: SizedList<Item>,
): Base & Readonly<Record<Name, readonly Item[]>> {
  let items: readonly Item[] | undefined;
  const get = (): readonly Item[] => {
    items ??= list.read(0, list.length, Number.POSITIVE_INFINITY);
    return items;
  };
  const properties = { [name]: { get, enumerable: true }, [LIST]: { value: list } };
  return Object.defineProperties(base, properties) as Base & Readonly<Record<Name, readonly Item[]>>;
}

/** Returns the list that was given to {@link withLazyArray}, or undefined if the object has an ordinary array. */
export function listBehind(holder: { readonly events: readonly KvEvent[] }): SizedList<KvEvent> | undefined;
export function listBehind(holder: KvResult): SizedList<KeyValue> | undefined;
export function listBehind(holder: LeaseResult): SizedList<Uint8Array> | undefined;
export function listBehind(holder: LeasesResult): SizedList<LeaseId> | undefined;
export function listBehind(holder: object): SizedList<unknown> | undefined {
  return (holder as { readonly [LIST]?: SizedList<unknown> })[LIST];
}

/** The caller of a read. */
export interface Reader {
  /** Whether the caller is no longer waiting. A large read checks this before each step, and stops if it is set. */
  readonly isOver: boolean;
  /** If this is set, the caller accepts {@link PinnedLists}. Otherwise, the pairs are copied into the result. */
  readonly delivery?: ListDelivery | undefined;
}

/**
 * What a caller does with lists. It either streams them to a client, or transfers them to another node or thread. In
 * the second case, they are copied into that node's heap, so the limit on keys in one result applies.
 */
export type ListDelivery = 'streamed' | 'transferred';

/** The store has released a list, because its caller took too long to read it. */
export class ListExpiredError extends Error {
  constructor() {
    super('the response was read too slowly, and its revision has been compacted in the meantime');
    this.name = 'ListExpiredError';
  }
}

/** The size that is added for each item, so that a limit in bytes also limits the number of items. */
export const ITEM_OVERHEAD_BYTES = 64;

export function arrayList<Item>(items: readonly Item[], sizeOf: (item: Item) => number): ItemList<Item> {
  return {
    length: items.length,
    read: (from, countMax, bytesMax) => {
      const end = Math.min(items.length, from + countMax);
      let to = from;
      for (let bytes = 0; to < end && bytes < bytesMax; to++) bytes += sizeOf(items[to] as Item);
      return items.slice(from, to);
    },
  };
}

/** Returns the pairs of a result, whether they are in the result itself or in `lists`. A transaction has none. */
export function pairsOf(result: KvResult, lists: PinnedLists | undefined): ItemList<KeyValue> {
  return lists?.listOf(result) ?? listBehind(result) ?? arrayList(pairsIn(result), sizeOfPair);
}

/** Returns the keys that are attached to a lease. */
export function keysOf(result: LeaseResult): ItemList<Uint8Array> {
  return listBehind(result) ?? arrayList(result.keys, (key) => key.length);
}

export function idsOf(result: LeasesResult): ItemList<LeaseId> {
  return listBehind(result) ?? arrayList(result.ids, () => 0);
}

/**
 * Returns the approximate size of a result, not counting pinned lists. Counting stops once the size exceeds `bytesMax`.
 */
export function sizeOfResult(result: StoreResult, bytesMax: number = Number.POSITIVE_INFINITY): number {
  let size = ITEM_OVERHEAD_BYTES;
  switch (result.kind) {
    case 'put':
      return result.prev === undefined ? size : size + sizeOfPair(result.prev);
    case 'range':
    case 'delete': {
      const list = listBehind(result);
      if (list !== undefined) return size + list.bytes + list.length * ITEM_OVERHEAD_BYTES;
      for (const kv of pairsIn(result)) {
        size += sizeOfPair(kv) + ITEM_OVERHEAD_BYTES;
        if (size > bytesMax) break;
      }
      return size;
    }
    case 'txn':
      for (const part of result.results) size += sizeOfResult(part, bytesMax - size);
      return size;
    case 'lease': {
      const list = listBehind(result);
      if (list !== undefined) return size + list.bytes + list.length * ITEM_OVERHEAD_BYTES;
      for (const key of result.keys) {
        size += key.length + ITEM_OVERHEAD_BYTES;
        if (size > bytesMax) break;
      }
      return size;
    }
    case 'leases':
      return size + idsOf(result).length * ITEM_OVERHEAD_BYTES;
    default:
      return size;
  }
}

/** Results up to this size are encoded at once. */
export const SMALL_RESULT_BYTES: number = 64 * 1024;

/** Returns whether a result must be encoded in slices. */
export function isLargeResult(result: StoreResult, lists: PinnedLists | undefined): boolean {
  return lists !== undefined || sizeOfResult(result, SMALL_RESULT_BYTES) > SMALL_RESULT_BYTES;
}

function pairsIn(result: KvResult): readonly KeyValue[] {
  if (result.kind === 'range') return result.kvs;
  if (result.kind === 'delete') return result.prevs;
  return result.kind === 'put' && result.prev !== undefined ? [result.prev] : [];
}

function sizeOfPair({ key, value }: KeyValue): number {
  return key.length + value.length;
}
