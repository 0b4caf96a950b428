/**
 * Encodes a large response as a sequence of chunks, for another node or thread. Each chunk is encoded and decoded on
 * its own, so neither side ever processes the whole response at once.
 *
 * A chunk consists of segments, which start with a number. Segments numbered 0 come first, and together hold the
 * response with all its lists empty. A segment numbered n holds the next items of the nth list.
 */
import { ByteReader, ByteWriter, concatBytes } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { idsOf, keysOf, pairsOf, type SizedList, withLazyArray } from '../../model/kv/item-list.ts';
import type { ItemList, KeyValue, KvResult, LeaseId } from '../../model/kv/kv.ts';
import { isKvResult, type StoreResponse, type StoreResult } from '../../model/kv/store-request.ts';
import { readList } from './auth-view.ts';
import { readLease, writeLease } from './lease.ts';
import { type ForwardedResponse, leasesFlag, readResponse, readKvs, writeResponse, writeKvs } from './reply.ts';

/** A chunk ends with the item that reaches either limit. */
const CHUNK_BYTES = 256 * 1024;
const CHUNK_ITEMS = 2_048;

interface SegmentCodec<Item> {
  write(out: ByteWriter, items: readonly Item[]): void;
  read(reader: ByteReader): Item[];
  sizeOf(item: Item): number;
}

const PAIRS: SegmentCodec<KeyValue> = {
  write: (out, kvs) => writeKvs(out.bool(leasesFlag(kvs) > 0), kvs),
  read: (reader) => readKvs(reader, reader.bool()),
  sizeOf: ({ key, value }) => key.length + value.length,
};

const KEYS: SegmentCodec<Uint8Array> = {
  write: (out, keys) => {
    out.varint(keys.length);
    for (const key of keys) out.blob(key);
  },
  read: (reader) => readList(reader, () => reader.blob()),
  sizeOf: (key) => key.length,
};

const LEASES: SegmentCodec<LeaseId> = {
  write: (out, ids) => {
    out.varint(ids.length);
    for (const id of ids) writeLease(out, id);
  },
  read: (reader) => readList(reader, () => readLease(reader)),
  sizeOf: () => 8,
};

/** One list of a response. */
interface Slot<Item = unknown> {
  readonly list: ItemList<Item>;
  readonly codec: SegmentCodec<Item>;
  /** Puts a list into a response that was just decoded, and so is not shared yet. */
  fill(list: SizedList<Item>): void;
}

/** Yields all chunks except the last, which it returns. Throws `ListExpiredError`. */
export function* responseChunks(response: ForwardedResponse): Generator<Uint8Array, Uint8Array, undefined> {
  const outline = new ByteWriter();
  writeResponse(outline, withoutLists(response));
  const bytes = outline.take();
  let out = new ByteWriter();
  let count = 0;
  function* endFullChunk(): Generator<Uint8Array> {
    if (out.size < CHUNK_BYTES && count < CHUNK_ITEMS) return;
    yield out.finish();
    out = new ByteWriter(out.size + 1_024);
    count = 0;
  }
  for (let from = 0; from < bytes.length; from += CHUNK_BYTES) {
    yield* endFullChunk();
    out.varint(0).blob(bytes.subarray(from, from + CHUNK_BYTES));
  }
  for (const [at, { list, codec }] of slotsOf(response).entries()) {
    for (let from = 0; from < list.length;) {
      yield* endFullChunk();
      const items = list.read(from, CHUNK_ITEMS - count, CHUNK_BYTES - out.size);
      codec.write(out.varint(at + 1), items);
      from += items.length;
      count += items.length;
    }
  }
  return out.finish();
}

/** Yields all chunks, including the last. */
export function* allChunks(response: ForwardedResponse): Generator<Uint8Array, void, undefined> {
  yield yield* responseChunks(response);
}

/** Returns a response that owns its lists, and releases those in the store. */
export function withOwnLists(response: StoreResponse): StoreResponse {
  if (response.kind !== 'done' || response.lists === undefined) return response;
  const assembler = new ResponseAssembler();
  try {
    for (const chunk of allChunks(response)) assembler.add(chunk);
  } finally {
    response.lists.release();
  }
  return assembler.finish() as StoreResponse;
}

/** Rebuilds a response from its chunks. Its methods throw {@link DecodeError} if the data is malformed. */
export class ResponseAssembler {
  readonly #outline: Uint8Array[] = [];
  #decoded: { readonly response: ForwardedResponse; readonly slots: readonly Slot[] } | undefined;
  readonly #lists: Map<Slot, SegmentList<unknown>> = new Map();

  /** Adds the next chunk. The response's keys and values are views into it. */
  add(chunk: Uint8Array): void {
    for (const reader = new ByteReader(chunk); reader.left > 0;) {
      const number = reader.varint();
      if (number === 0) {
        this.#outline.push(reader.blob());
        continue;
      }
      const slot = this.#decodeOutline().slots[number - 1];
      if (slot === undefined) throw new DecodeError(`the response has no list ${number}`);
      const list = this.#lists.get(slot) ?? new SegmentList(slot.codec);
      this.#lists.set(slot, list);
      list.add(chunk, reader);
    }
  }

  /** Returns the response. It must be called once, after the last chunk. */
  finish(): ForwardedResponse {
    for (const [slot, list] of this.#lists) slot.fill(list);
    return this.#decodeOutline().response;
  }

  #decodeOutline(): { readonly response: ForwardedResponse; readonly slots: readonly Slot[] } {
    if (this.#decoded === undefined) {
      const response = readResponse(new ByteReader(concatBytes(this.#outline)));
      this.#decoded = { response, slots: slotsOf(response) };
    }
    return this.#decoded;
  }
}

/** A list that stays encoded, because a million objects would cause long garbage collection pauses. */
class SegmentList<Item> implements SizedList<Item> {
  length = 0;
  bytes = 0;
  readonly #codec: SegmentCodec<Item>;
  readonly #segments: { readonly from: number; readonly bytes: Uint8Array }[] = [];
  /** The segment that was read last. */
  #current: { readonly from: number; readonly items: readonly Item[] } = { from: 0, items: [] };

  constructor(codec: SegmentCodec<Item>) {
    this.#codec = codec;
  }

  /** Validates and adds the segment at the position of `reader`, which reads `chunk`. */
  add(chunk: Uint8Array, reader: ByteReader): void {
    const start = reader.at;
    const items = this.#codec.read(reader);
    this.#segments.push({ from: this.length, bytes: chunk.subarray(start, reader.at) });
    this.length += items.length;
    for (const item of items) this.bytes += this.#codec.sizeOf(item);
  }

  read(from: number, countMax: number, bytesMax: number): Item[] {
    const items: Item[] = [];
    const end = Math.min(this.length, from + countMax);
    let bytes = 0;
    for (let at = from; at < end && bytes < bytesMax; at++) {
      const item = this.#at(at);
      items.push(item);
      bytes += this.#codec.sizeOf(item);
    }
    return items;
  }

  #at(position: number): Item {
    if (position < this.#current.from || position >= this.#current.from + this.#current.items.length) {
      const segment = this.#segments.findLast(({ from }) => from <= position);
      if (segment !== undefined)
        this.#current = { from: segment.from, items: this.#codec.read(new ByteReader(segment.bytes)) };
    }
    return this.#current.items[position - this.#current.from] as Item;
  }
}

function withoutLists(response: ForwardedResponse): ForwardedResponse {
  if (response.kind !== 'done') return response;
  const { result } = response;
  if (isKvResult(result)) return { ...response, result: withoutPairs(result) };
  if (result.kind === 'leases') return { ...response, result: { kind: 'leases', ids: [] } };
  if (result.kind !== 'lease') return response;
  const { id, ttlSeconds, remainingSeconds } = result;
  return { ...response, result: { kind: 'lease', id, ttlSeconds, remainingSeconds, keys: [] } };
}

/** Does not spread the result, which would build a lazy array. */
function withoutPairs(result: KvResult): KvResult {
  switch (result.kind) {
    case 'put':
      return { kind: 'put', prev: undefined };
    case 'range':
      return { kind: 'range', kvs: [], more: result.more, count: result.count };
    case 'delete':
      return { kind: 'delete', deleted: result.deleted, prevs: [] };
    case 'txn':
      return { kind: 'txn', succeeded: result.succeeded, results: result.results.map(withoutPairs) };
    default:
      return result;
  }
}

/** Returns the results of all operations, including those in nested transactions. */
function flatten(result: KvResult): KvResult[] {
  return result.kind === 'txn' ? result.results.flatMap(flatten) : [result];
}

function slotsOf(response: ForwardedResponse): Slot[] {
  if (response.kind !== 'done') return [];
  const { result, lists } = response;
  if (isKvResult(result)) return flatten(result).map((part) => slotIn(part, pairsOf(part, lists), PAIRS));
  if (result.kind === 'lease') return [slotIn(result, keysOf(result), KEYS)];
  return result.kind === 'leases' ? [slotIn(result, idsOf(result), LEASES)] : [];
}

/** The names of the fields that hold lists. */
const LIST_NAMES: Readonly<Partial<Record<StoreResult['kind'], string>>> = {
  range: 'kvs',
  delete: 'prevs',
  lease: 'keys',
  leases: 'ids',
};

function slotIn<Item>(result: StoreResult, list: ItemList<Item>, codec: SegmentCodec<Item>): Slot<Item> {
  const fill = (received: SizedList<Item>): void => {
    const name = LIST_NAMES[result.kind];
    if (name !== undefined) withLazyArray(result, name, received);
    else if (result.kind === 'put') Object.assign(result, { prev: received.read(0, 1, 1)[0] });
  };
  return { list, codec, fill };
}
