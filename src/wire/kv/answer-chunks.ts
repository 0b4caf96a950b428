/**
 * Encodes a large response as a sequence of chunks, for another node or thread. Each chunk is encoded and decoded on
 * its own, so neither side ever processes the whole response at once.
 *
 * A chunk consists of segments, which start with a number. Segments numbered 0 come first, and together hold the
 * response with all its lists empty. A segment numbered n holds the next items of the nth list.
 */
import { ByteReader, ByteWriter, concatBytes } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { arrayList, type ItemList, type PinnedLists, pairsOf } from '../../model/item-list.ts';
import type { KeyValue, KvResult, LeaseId } from '../../model/kv.ts';
import { readList } from './auth-view.ts';
import { readLease, writeLease } from './lease.ts';
import { type ForwardedResponse, leasesFlag, readAnswer, readKvs, writeAnswer, writeKvs } from './reply.ts';

/** A chunk ends with the item that reaches either limit. */
const CHUNK_BYTES = 256 * 1024;
const CHUNK_ITEMS = 2_048;

/** Writes the items from position `from` onward, within the limits, and returns their number. */
interface ListWriter {
  readonly length: number;
  write(out: ByteWriter, from: number, countMax: number, bytesMax: number): number;
}

/** Yields all chunks except the last, which it returns. Throws `ListExpiredError`. */
export function* answerChunks(answer: ForwardedResponse): Generator<Uint8Array, Uint8Array, undefined> {
  const outline = new ByteWriter();
  writeAnswer(outline, withoutLists(answer));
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
  for (const [at, list] of listWriters(answer).entries()) {
    for (let from = 0; from < list.length; ) {
      yield* endFullChunk();
      const written = list.write(out.varint(at + 1), from, CHUNK_ITEMS - count, CHUNK_BYTES - out.size + 16);
      from += written;
      count += written;
    }
  }
  return out.finish();
}

/** Rebuilds a response from its chunks. Its methods throw {@link DecodeError} if the data is malformed. */
export class AnswerAssembler {
  readonly #outline: Uint8Array[] = [];
  #answer: ForwardedResponse | undefined;
  #lists: readonly ((reader: ByteReader) => void)[] = [];

  /** Adds the next chunk. The response's keys and values are views into it. */
  add(chunk: Uint8Array): void {
    for (const reader = new ByteReader(chunk); reader.left > 0; ) {
      const number = reader.varint();
      if (number === 0) {
        this.#outline.push(reader.blob());
        continue;
      }
      this.finish();
      const readItems = this.#lists[number - 1];
      if (readItems === undefined) throw new DecodeError(`the response has no list ${number}`);
      readItems(reader);
    }
  }

  /** Returns the response, which is complete once the last chunk has been added. */
  finish(): ForwardedResponse {
    if (this.#answer === undefined) {
      this.#answer = readAnswer(new ByteReader(concatBytes(this.#outline)));
      this.#lists = listReaders(this.#answer);
    }
    return this.#answer;
  }
}

function withoutLists(answer: ForwardedResponse): ForwardedResponse {
  if (answer.kind === 'reply' && answer.reply.kind === 'done')
    return { kind: 'reply', reply: { ...answer.reply, result: withoutPairs(answer.reply.result) } };
  if (answer.kind !== 'store') return answer;
  const { result } = answer;
  if (result.kind === 'lease') return { ...answer, result: { ...result, keys: [] } };
  return result.kind === 'leases' ? { ...answer, result: { ...result, ids: [] } } : answer;
}

function withoutPairs(result: KvResult): KvResult {
  switch (result.kind) {
    case 'put':
      return { ...result, prev: undefined };
    case 'range':
      return { ...result, kvs: [] };
    case 'delete':
      return { ...result, prevs: [] };
    case 'txn':
      return { ...result, results: result.results.map(withoutPairs) };
    default:
      return result;
  }
}

/** Returns the results of all operations, including those in nested transactions. */
function flatten(result: KvResult): KvResult[] {
  return result.kind === 'txn' ? result.results.flatMap(flatten) : [result];
}

function listWriters(answer: ForwardedResponse): ListWriter[] {
  if (answer.kind === 'reply' && answer.reply.kind === 'done') {
    const { result, lists } = answer.reply;
    return flatten(result).map((part) => pairWriter(part, lists));
  }
  const result = answer.kind === 'store' ? answer.result : undefined;
  if (result?.kind === 'lease') {
    const keys = arrayList(result.keys, (key) => key.length);
    return [itemWriter(keys, (out, key) => out.blob(key))];
  }
  return result?.kind === 'leases'
    ? [
        itemWriter(
          arrayList(result.ids, () => 8),
          writeLease,
        ),
      ]
    : [];
}

function pairWriter(result: KvResult, lists: PinnedLists | undefined): ListWriter {
  const list = pairsOf(result, lists);
  return {
    length: list.length,
    write: (out, from, countMax, bytesMax) => {
      const kvs = list.read(from, countMax, bytesMax);
      writeKvs(out.bool(leasesFlag(kvs) > 0), kvs);
      return kvs.length;
    },
  };
}

function itemWriter<Item>(list: ItemList<Item>, writeItem: (out: ByteWriter, item: Item) => void): ListWriter {
  return {
    length: list.length,
    write: (out, from, countMax, bytesMax) => {
      const items = list.read(from, countMax, bytesMax);
      out.varint(items.length);
      for (const item of items) writeItem(out, item);
      return items.length;
    },
  };
}

/** Returns the functions that add items to the lists of a response that was just decoded, and so is not shared yet. */
function listReaders(answer: ForwardedResponse): ((reader: ByteReader) => void)[] {
  if (answer.kind === 'reply' && answer.reply.kind === 'done')
    return flatten(answer.reply.result).map((part) => (reader) => addPairs(part, readKvs(reader, reader.bool())));
  const result = answer.kind === 'store' ? answer.result : undefined;
  if (result?.kind === 'lease')
    return [
      (reader) =>
        append(
          result.keys as Uint8Array[],
          readList(reader, () => reader.blob()),
        ),
    ];
  if (result?.kind !== 'leases') return [];
  return [
    (reader) =>
      append(
        result.ids as LeaseId[],
        readList(reader, () => readLease(reader)),
      ),
  ];
}

function addPairs(result: KvResult, kvs: readonly KeyValue[]): void {
  if (result.kind === 'put') Object.assign(result, { prev: kvs[0] });
  else if (result.kind === 'range') append(result.kvs as KeyValue[], kvs);
  else if (result.kind === 'delete') append(result.prevs as KeyValue[], kvs);
}

function append<Item>(list: Item[], items: readonly Item[]): void {
  for (const item of items) list.push(item);
}
