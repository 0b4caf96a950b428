/**
 * Describes a protobuf message that is too large to encode at once. Its long lists are measured first, because gRPC and
 * nested messages start with a length, and are encoded one chunk at a time while the message is being sent.
 */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { Steps } from '../../base/steps.ts';
import type { ItemList } from '../../model/kv/kv.ts';
import { MessageWriter } from './message-writer.ts';

/** The limits for one chunk, which takes less than a millisecond to encode. A single item can exceed the byte limit. */
const CHUNK_ITEMS = 512;
const CHUNK_BYTES = 128 * 1024;
/** Measuring does not read the items' bytes, so only their number is limited. */
const MEASURED_ITEMS = 1_024;

/** Each use is complete before the next one starts, so all messages can share one writer. */
const WRITER: MessageWriter = new MessageWriter();

/** One or more consecutive fields of a message. A byte array holds complete, encoded fields. */
export type MessagePart = Uint8Array | ListPart | NestedPart;

/** A repeated field. Each chunk holds complete items. */
interface ListPart {
  readonly field: number;
  readonly length: number;
  chunks(): Iterable<Uint8Array>;
}

/** A nested message. `length` includes its tag and its length prefix. */
interface NestedPart {
  readonly field: number;
  readonly length: number;
  readonly parts: readonly MessagePart[];
}

/** Encodes the items of a repeated field whose type is `bytes` or a message. */
export interface ItemCodec<Item> {
  /** Returns the encoded size of an item, without its tag and its length prefix. */
  sizeOf(item: Item): number;
  write(out: MessageWriter, field: number, item: Item): void;
}

export function* listPart<Item>(field: number, list: ItemList<Item>, codec: ItemCodec<Item>): Steps<MessagePart> {
  let length = 0;
  for (let from = 0; from < list.length; from += MEASURED_ITEMS) {
    length += sizeOfItems(field, list.read(from, MEASURED_ITEMS, Number.POSITIVE_INFINITY), codec);
    yield;
  }
  function* chunks(): Generator<Uint8Array> {
    const out = WRITER;
    for (let from = 0; from < list.length;) {
      const items = list.read(from, CHUNK_ITEMS, CHUNK_BYTES);
      from += items.length;
      out.begin(sizeOfItems(field, items, codec));
      for (let i = items.length - 1; i >= 0; i--) codec.write(out, field, items[i] as Item);
      yield out.finish();
    }
  }
  return { field, length, chunks };
}

export function nestedPart(field: number, parts: readonly MessagePart[]): MessagePart {
  return { field, length: delimitedSize(field, sizeOfParts(parts)), parts };
}

/** Returns the fields that `write` writes as one part. */
export function fieldsPart(write: (out: MessageWriter) => void): Uint8Array {
  const out = WRITER;
  out.begin();
  write(out);
  return out.finish();
}

/** Returns an integer or boolean field, which is omitted if it is 0. */
export function numberPart(field: number, value: number): MessagePart {
  return value === 0 ? EMPTY_BYTES : fieldsPart((out) => out.number(field, value));
}

export function sizeOfParts(parts: readonly MessagePart[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}

/** Encodes a message one chunk at a time. */
export function* chunksOf(parts: readonly MessagePart[]): Generator<Uint8Array> {
  for (const part of parts) {
    if (part instanceof Uint8Array) {
      if (part.length > 0) yield part;
    } else if ('chunks' in part) yield* part.chunks();
    else {
      yield fieldsPart((out) => out.prefix(part.field, sizeOfParts(part.parts)));
      yield* chunksOf(part.parts);
    }
  }
}

/** Returns the encoded size of a field that holds `length` bytes. */
export function delimitedSize(field: number, length: number): number {
  return varintSize(field * 8) + varintSize(length) + length;
}

/** Returns the encoded size of a non-negative integer field, which is omitted if it is 0. */
export function numberSize(field: number, value: number): number {
  return value === 0 ? 0 : varintSize(field * 8) + varintSize(value);
}

/** Returns the encoded size of a 64-bit integer field that is given as a decimal string, and is omitted if it is 0. */
export function numberTextSize(field: number, value: string): number {
  if (value.startsWith('-')) return varintSize(field * 8) + 10;
  if (value.length < 16) return numberSize(field, Number(value));
  const number = BigInt(value);
  return varintSize(field * 8) + (number < 2n ** 56n ? 8 : 9);
}

function varintSize(value: number): number {
  let size = 1;
  for (let limit = 0x80; value >= limit; limit *= 0x80) size += 1;
  return size;
}

function sizeOfItems<Item>(field: number, items: readonly Item[], codec: ItemCodec<Item>): number {
  let size = 0;
  for (const item of items) size += delimitedSize(field, codec.sizeOf(item));
  return size;
}
