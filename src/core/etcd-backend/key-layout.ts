/**
 * The keys in etcd, below the prefix:
 *
 *   head/cluster              the cluster's id
 *   head/end                  the index of the last entry
 *   head/image/<index>        the header of an image of the state through that entry; the highest index counts
 *   head/seat                 the leadership key: the name of the leader, under its lease. The term is the revision that created it
 *   log/<index>               an entry: term, kind, data
 *   pieces/<index>/<piece>    the bytes of an image, in pieces; not watched
 *   nodes/<id>                the gossip address of the node of that id; not watched
 *
 * A node watches `head` and `log` together, since the order of changes in both matters, and polls `head` to see whether the watch has missed any.
 * Every write except those of `head/seat` and `nodes` requires that `head/seat` still has the revision of this leadership: a former leader
 * cannot write.
 */
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { LogIndex, NodeId, Term } from '../../model/ids.ts';
import type { Entry, LogId } from '../../model/log.ts';
import { readEntry, writeEntry } from '../../wire/raft/entry.ts';
import type { KeyRange } from './messages.ts';

/** etcd refuses requests of more than 1.5 MiB. */
export const IMAGE_PIECE_BYTES: number = 512 * 1024;
/** More keys than there ever are below `head/`. */
export const HEAD_KEYS = 16;
const INDEX_DIGITS = 16;
const FORMAT = 1;
/** Enough for an image of 4 GiB. */
const PIECES_MAX = 8_192;

export interface ImageHeader {
  /** The last entry that the image includes. */
  readonly lastLog: LogId;
  readonly pieces: number;
  /** CRC-32C of all pieces together. */
  readonly crc: number;
}

export class KeyLayout {
  readonly cluster: string;
  readonly leader: string;
  readonly end: string;
  /** The range that a node watches: `head` and `log`. */
  readonly agreed: KeyRange;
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
    this.#images = `${prefix}/head/image/`;
    this.#log = `${prefix}/log/`;
    this.#pieces = `${prefix}/pieces/`;
    this.head = below(`${prefix}/head/`);
    this.agreed = { from: this.head.from, to: below(this.#log).to };
  }

  /** The key with the gossip address of a node. */
  address(node: NodeId): string {
    return `${this.#prefix}/nodes/${node}`;
  }

  entry(index: number): string {
    return this.#log + digits(index);
  }

  /** The index of an entry's key; undefined for all other keys. */
  indexOf(key: string): LogIndex | undefined {
    return indexBelow(this.#log, key);
  }

  image(index: number): string {
    return this.#images + digits(index);
  }

  /** The index of an image's key; undefined for all other keys. */
  imageIndexOf(key: string): LogIndex | undefined {
    return indexBelow(this.#images, key);
  }

  /** Entries that an image through `index` replaces. The last one stays: it identifies the log to nodes that have read it. */
  entriesBelow(index: number): KeyRange {
    return { from: this.#log, to: this.entry(index) };
  }

  piece(index: number, piece: number): string {
    return `${this.#pieces}${digits(index)}/${digits(piece)}`;
  }

  piecesOf(index: number): KeyRange {
    return below(`${this.#pieces}${digits(index)}/`);
  }

  /** Images older than the one at `index`, and their pieces. */
  imagesBelow(index: number): KeyRange[] {
    return [this.#images, this.#pieces].map((folder) => ({ from: folder, to: folder + digits(index) }));
  }
}

export function encodeEntry(entry: Entry): Uint8Array {
  const writer = new ByteWriter(entry.data.length + 32).u8(FORMAT);
  writeEntry(writer, entry);
  return writer.finish();
}

/** @throws {DecodeError} */
export function decodeEntry(value: Uint8Array): Entry {
  const reader = readerOf(value);
  const entry = readEntry(reader);
  reader.end();
  return entry;
}

export function encodeImageHeader({ lastLog, pieces, crc }: ImageHeader): Uint8Array {
  return new ByteWriter(32).u8(FORMAT).varint(lastLog.index).varint(lastLog.term).varint(pieces).u32(crc).finish();
}

/** @throws {DecodeError} */
export function decodeImageHeader(value: Uint8Array): ImageHeader {
  const reader = readerOf(value);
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
  const reader = readerOf(value);
  const index = reader.varint() as LogIndex;
  reader.end();
  return index;
}

/** Undefined if it was not written by a node. */
export function indexIn(value: Uint8Array): LogIndex | undefined {
  return decoded(() => decodeIndex(value));
}

/** Undefined if it cannot be decoded. */
export function decoded<T>(decode: () => T): T | undefined {
  try {
    return decode();
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return undefined;
  }
}

function indexBelow(folder: string, key: string): LogIndex | undefined {
  if (!key.startsWith(folder)) return undefined;
  const index = Number(key.slice(folder.length));
  return Number.isSafeInteger(index) && index > 0 ? (index as LogIndex) : undefined;
}

function readerOf(value: Uint8Array): ByteReader {
  const reader = new ByteReader(value);
  const format = reader.u8();
  if (format !== FORMAT) throw new DecodeError(`format ${format} is unknown`);
  return reader;
}

/** All keys that begin with `folder`: in ASCII, `0` follows `/`. */
function below(folder: string): KeyRange {
  return { from: folder, to: `${folder.slice(0, -1)}0` };
}

function digits(value: number): string {
  return String(value).padStart(INDEX_DIGITS, '0');
}
