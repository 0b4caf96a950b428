/**
 * A list of key-value pairs or events that keeps all but its first items as bytes. A million of them as objects would
 * take several times as much memory, and pause the garbage collector for hundreds of milliseconds.
 */
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import type { SizedList } from '../../model/kv/item-list.ts';
import type { KeyValue, KvEvent, LeaseId } from '../../model/kv/kv.ts';
import { readKeyValue, writeKeyValue } from '../../wire/kv/reply.ts';

/** A list with at most this many items consists only of objects. */
export const UNPACKED_MAX = 2_048;
const CHUNK_BYTES = 32 * 1024;
/** The space for the item that crosses the end of a chunk, so that the chunk rarely has to grow. */
const CHUNK_SLACK_BYTES = 1_024;

/** `leases` holds the lease IDs that a chunk refers to by position, because converting an ID to bytes is slow. */
interface Packing<Item> {
  write(out: ByteWriter, item: Item, leases: LeaseId[]): void;
  read(reader: ByteReader, leases: readonly LeaseId[]): Item;
  sizeOf(item: Item): number;
}

interface Chunk {
  /** The position of the chunk's first item. */
  readonly from: number;
  readonly out: ByteWriter;
  readonly leases: LeaseId[];
}

export const PAIRS: Packing<KeyValue> = {
  write: (out, kv, leases) => {
    writeKeyValue(out, kv);
    if (kv.lease !== undefined && kv.lease !== leases.at(-1)) leases.push(kv.lease);
    out.varint(kv.lease === undefined ? 0 : leases.length);
  },
  read: (reader, leases) => {
    const kv = readKeyValue(reader);
    const position = reader.varint();
    if (position === 0) return kv;
    const { key, value, createRevision, modRevision, version } = kv;
    return { key, value, createRevision, modRevision, version, lease: leases[position - 1] as LeaseId };
  },
  sizeOf: ({ key, value }) => key.length + value.length,
};

const DELETION = 1;
const HAS_PREVIOUS = 2;

export const EVENTS: Packing<KvEvent> = {
  write: (out, { kind, kv, prev }, leases) => {
    PAIRS.write(out.u8((kind === 'delete' ? DELETION : 0) + (prev === undefined ? 0 : HAS_PREVIOUS)), kv, leases);
    if (prev !== undefined) PAIRS.write(out, prev, leases);
  },
  read: (reader, leases) => {
    const flags = reader.u8();
    const kind = (flags & DELETION) === 0 ? 'put' : 'delete';
    const kv = PAIRS.read(reader, leases);
    return (flags & HAS_PREVIOUS) === 0 ? { kind, kv } : { kind, kv, prev: PAIRS.read(reader, leases) };
  },
  sizeOf: ({ kv, prev }) => PAIRS.sizeOf(kv) + (prev === undefined ? 0 : PAIRS.sizeOf(prev)),
};

export class PackedList<Item> implements SizedList<Item> {
  /** The first items. */
  readonly unpacked: Item[] = [];
  length = 0;
  bytes = 0;
  readonly #packing: Packing<Item>;
  #chunks: Chunk[] | undefined;
  #decoded: { readonly from: number; readonly items: readonly Item[] } | undefined;

  constructor(packing: Packing<Item>) {
    this.#packing = packing;
  }

  /** Whether {@link push} copies its item, which may then be a view of the store. */
  get isPacking(): boolean {
    return this.length >= UNPACKED_MAX;
  }

  /** Adds an item. The list must not have been read yet. */
  push(item: Item): void {
    if (this.isPacking) {
      const { out, leases } = this.#lastChunk();
      this.#packing.write(out, item, leases);
    } else this.unpacked.push(item);
    this.length += 1;
    this.bytes += this.#packing.sizeOf(item);
  }

  at(position: number): Item {
    if (position < this.unpacked.length) return this.unpacked[position] as Item;
    let decoded = this.#decoded;
    if (decoded === undefined || position < decoded.from || position >= decoded.from + decoded.items.length) {
      decoded = this.#decodeChunkOf(position);
      this.#decoded = decoded;
    }
    return decoded.items[position - decoded.from] as Item;
  }

  read(from: number, countMax: number, bytesMax: number): Item[] {
    const items: Item[] = [];
    const end = Math.min(this.length, from + countMax);
    let bytes = 0;
    for (let at = from; at < end && bytes < bytesMax; at++) {
      const item = this.at(at);
      items.push(item);
      bytes += this.#packing.sizeOf(item);
    }
    return items;
  }

  #lastChunk(): Chunk {
    this.#chunks ??= [];
    const last = this.#chunks.at(-1);
    if (last !== undefined && last.out.size < CHUNK_BYTES) return last;
    const chunk = { from: this.length, out: new ByteWriter(CHUNK_BYTES + CHUNK_SLACK_BYTES), leases: [] };
    this.#chunks.push(chunk);
    return chunk;
  }

  #decodeChunkOf(position: number): { readonly from: number; readonly items: readonly Item[] } {
    const chunks = this.#chunks ?? [];
    let low = 0;
    let high = chunks.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((chunks[middle] as Chunk).from <= position) low = middle;
      else high = middle - 1;
    }
    const { from, out, leases } = chunks[low] as Chunk;
    const items: Item[] = [];
    for (const reader = new ByteReader(out.take()); reader.left > 0;) items.push(this.#packing.read(reader, leases));
    return { from, items };
  }
}
