/**
 * The layout of the keys in etcd, relative to the prefix:
 *
 * ```
 * head/cluster            the cluster ID
 * head/end                the index of the last entry
 * head/image/<index>      the header of a state image up to that entry; the highest index is current
 * head/seat               the leadership key, which holds the leader's name and is attached to its lease
 * log/<index>             an entry's term, kind and data
 * pieces/<index>/<piece>  the bytes of an image, in pieces (not watched)
 * nodes/<id>              the gossip address of the node with that ID (not watched)
 * uncompacted             the bytes that the leaders have written since etcd was last compacted (not watched)
 * ```
 *
 * The term is the revision at which the leadership key was created. A node watches `head` and `log` together, because
 * the order of changes across both matters, and polls `head` to detect changes that the watch has missed. Every write,
 * except to `head/seat` and `nodes`, requires `head/seat` to still have the revision of the writer's term, so a former
 * leader cannot write.
 */
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { LogIndex, NodeId, Term } from '../../model/ids.ts';
import type { Entry, LogId } from '../../model/cluster/log.ts';
import { readEntry, writeEntry } from '../../wire/raft/entry.ts';
import type { KeyRange } from './messages.ts';

/** etcd rejects requests larger than 1.5 MiB. */
export const IMAGE_PIECE_BYTES: number = 512 * 1024;
/** An upper bound on the number of keys under `head/`. */
export const HEAD_KEYS = 16;
const INDEX_DIGITS = 16;
const FORMAT = 1;
/** Enough for an image of 4 GiB. */
const PIECES_MAX = 8_192;

export interface ImageHeader {
  /** The last entry that the image includes. */
  readonly lastLog: LogId;
  readonly pieces: number;
  /** The CRC-32C of the concatenated pieces. */
  readonly crc: number;
}

export class KeyLayout {
  readonly cluster: string;
  readonly leader: string;
  readonly end: string;
  readonly history: string;
  /** All of etcd's keys that are not under the prefix. */
  readonly outside: readonly KeyRange[];
  /** The range that a node watches, which covers `head` and `log`. */
  readonly replicated: KeyRange;
  readonly head: KeyRange;
  readonly #prefix: string;
  readonly #images: string;
  readonly #log: string;
  readonly #pieces: string;

  constructor(prefix: string) {
    this.#prefix = prefix;
    this.cluster = `${prefix}/head/cluster`;
    this.end = `${prefix}/head/end`;
    this.leader = `${prefix}/head/seat`;
    this.history = `${prefix}/uncompacted`;
    const own = prefixRange(`${prefix}/`);
    this.outside = [
      { from: '\0', to: own.from },
      { from: own.to, to: '\0' },
    ];
    this.#images = `${prefix}/head/image/`;
    this.#log = `${prefix}/log/`;
    this.#pieces = `${prefix}/pieces/`;
    this.head = prefixRange(`${prefix}/head/`);
    this.replicated = { from: this.head.from, to: prefixRange(this.#log).to };
  }

  /** Returns the key that holds a node's gossip address. */
  address(node: NodeId): string {
    return `${this.#prefix}/nodes/${node}`;
  }

  entry(index: number): string {
    return this.#log + digits(index);
  }

  /** Returns the index in an entry's key, or undefined for any other key. */
  indexOf(key: string): LogIndex | undefined {
    return indexBelow(this.#log, key);
  }

  image(index: number): string {
    return this.#images + digits(index);
  }

  /** Returns the index in an image's key, or undefined for any other key. */
  imageIndexOf(key: string): LogIndex | undefined {
    return indexBelow(this.#images, key);
  }

  /**
   * Returns the range of entries that are superseded by an image at `index`. The last entry is kept, so that nodes that
   * have already read it can verify that the log is still the same.
   */
  entriesBelow(index: number): KeyRange {
    return { from: this.#log, to: this.entry(index) };
  }

  piece(index: number, piece: number): string {
    return `${this.#pieces}${digits(index)}/${digits(piece)}`;
  }

  piecesOf(index: number): KeyRange {
    return prefixRange(`${this.#pieces}${digits(index)}/`);
  }

  /** Returns the key ranges that hold all images older than the one at `index`, including their pieces. */
  imagesBelow(index: number): KeyRange[] {
    return [this.#images, this.#pieces].map((directory) => ({ from: directory, to: directory + digits(index) }));
  }
}

export function encodeEntry(entry: Entry): Uint8Array {
  const writer = new ByteWriter(entry.data.length + 32).u8(FORMAT);
  writeEntry(writer, entry);
  return writer.finish();
}

/** @throws {DecodeError} */
export function decodeEntry(value: Uint8Array): Entry {
  const reader = openReader(value);
  const entry = readEntry(reader);
  reader.end();
  return entry;
}

export function encodeImageHeader({ lastLog, pieces, crc }: ImageHeader): Uint8Array {
  return new ByteWriter(32).u8(FORMAT).varint(lastLog.index).varint(lastLog.term).varint(pieces).u32(crc).finish();
}

/** @throws {DecodeError} */
export function decodeImageHeader(value: Uint8Array): ImageHeader {
  const reader = openReader(value);
  const lastLog = { index: reader.varint() as LogIndex, term: reader.varint() as Term };
  const header = { lastLog, pieces: reader.varint(), crc: reader.u32() };
  reader.end();
  if (header.pieces < 1 || header.pieces > PIECES_MAX)
    throw new DecodeError(`invalid number of image pieces: ${header.pieces}`);
  return header;
}

export function encodeIndex(index: LogIndex): Uint8Array {
  return new ByteWriter(16).u8(FORMAT).varint(index).finish();
}

/** @throws {DecodeError} */
export function decodeIndex(value: Uint8Array): LogIndex {
  const reader = openReader(value);
  const index = reader.varint() as LogIndex;
  reader.end();
  return index;
}

/** Decodes an index. Returns undefined if the value was not written by a node. */
export function indexIn(value: Uint8Array): LogIndex | undefined {
  return tryDecode(() => decodeIndex(value));
}

/** Calls `decode`, and returns undefined if it throws a `DecodeError`. */
export function tryDecode<T>(decode: () => T): T | undefined {
  try {
    return decode();
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return undefined;
  }
}

function indexBelow(directory: string, key: string): LogIndex | undefined {
  if (!key.startsWith(directory)) return undefined;
  const index = Number(key.slice(directory.length));
  return Number.isSafeInteger(index) && index > 0 ? (index as LogIndex) : undefined;
}

function openReader(value: Uint8Array): ByteReader {
  const reader = new ByteReader(value);
  const format = reader.u8();
  if (format !== FORMAT) throw new DecodeError(`unknown format ${format}`);
  return reader;
}

/** Returns the range of all keys that start with `directory`. In ASCII, `0` follows `/`. */
function prefixRange(directory: string): KeyRange {
  return { from: directory, to: `${directory.slice(0, -1)}0` };
}

function digits(value: number): string {
  return String(value).padStart(INDEX_DIGITS, '0');
}
