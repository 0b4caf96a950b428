/**
 * The snapshot file format. See raft.md 10.2.
 *
 * ```
 * magic u32 | version u32 | headerSize u32 | header | headerCrc u32
 * blocks: size u32 | crc u32 | 1 to 65,536 bytes
 * 0 u32 | blockCount u32 | totalSize u64 | SHA-256 of all preceding bytes
 * ```
 *
 * The log refers to a snapshot by this SHA-256.
 */
import { createHash, type Hash } from 'node:crypto';
import { assert } from '../../base/assert.ts';
import { ByteReader, ByteWriter, concatBytes, EMPTY_BYTES, equalBytes } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import { DecodeError } from '../../base/errors.ts';
import { isClusterId } from '../../model/ids.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import type { LogId, SnapshotMeta } from '../../model/cluster/log.ts';
import { type ImageInParts, SNAPSHOT_BYTES_MAX } from '../../model/cluster/snapshot-parts.ts';
import { decodeConfiguration, encodeConfiguration, readLogId, writeLogId } from './entry.ts';
import { FormatFault } from './format-fault.ts';
import { hex14 } from './segment.ts';

const BLOCK_BYTES = 64 * 1024;
const MAGIC = 0x464e534e; // FNSN
const VERSION = 1;
const HEADER_BYTES_MAX = 64 * 1024;
const BLOCK_HEAD_BYTES = 8;
const FOOTER_BYTES = 16;
/** Enough for the largest header, and for the largest block. */
const WINDOW_BYTES: number = HEADER_BYTES_MAX + 16;
const CLUSTER_ID_BYTES = 22;
const SHA256_BYTES = 32;
const NAME = /^([0-9a-f]{14})-([0-9a-f]{14})\.snap$/;

export interface SnapshotFile {
  readonly meta: SnapshotMeta;
  readonly bytes: Uint8Array;
  readonly sha256: Uint8Array;
}

/** Encodes a snapshot file from content that arrives in parts of any size. */
export class SnapshotEncoder {
  readonly header: Uint8Array;
  /** The file's SHA-256, which is available after {@link finish}. */
  sha256: Uint8Array = EMPTY_BYTES;
  readonly #size: number;
  readonly #hash: Hash = createHash('sha256');
  readonly #block: Uint8Array;
  #filled = 0;
  #taken = 0;

  constructor(meta: SnapshotMeta, size: number) {
    assert(size <= SNAPSHOT_BYTES_MAX, 'a snapshot must not exceed its size limit');
    this.#size = size;
    this.#block = new Uint8Array(BLOCK_HEAD_BYTES + Math.min(size, BLOCK_BYTES));
    this.header = encodeHeader(meta);
    this.#hash.update(this.header);
  }

  /** Yields the blocks that `bytes` completes. Each is valid only until the next one is requested. */
  *push(bytes: Uint8Array): Generator<Uint8Array, void> {
    assert(this.#taken + bytes.length <= this.#size, 'a snapshot must not exceed its announced size');
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + BLOCK_BYTES - this.#filled);
      this.#block.set(part, BLOCK_HEAD_BYTES + this.#filled);
      at += part.length;
      this.#filled += part.length;
      this.#taken += part.length;
      if (this.#filled < BLOCK_BYTES && this.#taken < this.#size) return;
      const block = this.#block.subarray(0, BLOCK_HEAD_BYTES + this.#filled);
      new ByteWriter(block).u32(this.#filled).u32(crc32c(block.subarray(BLOCK_HEAD_BYTES)));
      this.#filled = 0;
      this.#hash.update(block);
      yield block;
    }
  }

  /** Returns the end of the file. */
  finish(): Uint8Array {
    assert(this.#taken === this.#size, 'a snapshot must be complete before it is finished');
    const footer = new ByteWriter(64)
      .u32(0)
      .u32(Math.ceil(this.#size / BLOCK_BYTES))
      .u64(this.#size);
    this.sha256 = new Uint8Array(this.#hash.update(footer.finish()).digest());
    return footer.raw(this.sha256).finish();
  }
}

/**
 * Encodes a snapshot file. Yields its contents in chunks of about 64 KiB, and returns its SHA-256. After each part,
 * it yields an empty chunk, so that the caller can pause.
 */
export function* encodeSnapshotFile(
  meta: SnapshotMeta,
  image: Uint8Array | ImageInParts,
): Generator<Uint8Array, Uint8Array> {
  const encoder = new SnapshotEncoder(meta, image.length);
  yield encoder.header;
  for (const part of image instanceof Uint8Array ? [image] : image.parts) {
    for (const block of encoder.push(part)) yield block.slice();
    if (!(image instanceof Uint8Array)) yield EMPTY_BYTES;
  }
  yield encoder.finish();
  return encoder.sha256;
}

/** Returns the size of the file that {@link encodeSnapshotFile} produces for a snapshot of `bytes` bytes. */
export function snapshotFileSize(meta: SnapshotMeta, bytes: number): number {
  const blocks = Math.ceil(bytes / BLOCK_BYTES);
  return encodeHeader(meta).length + bytes + BLOCK_HEAD_BYTES * blocks + FOOTER_BYTES + SHA256_BYTES;
}

/** Decodes a snapshot file. All checksums are verified before any of the content is returned. */
export function decodeSnapshotFile(file: Uint8Array): SnapshotFile | FormatFault {
  const scan = scanSnapshotFile((at, count) => file.subarray(at, at + count), { verifiesHash: true });
  const blocks: Uint8Array[] = [];
  let next = scan.next();
  for (; next.done !== true; next = scan.next()) blocks.push(next.value);
  if (next.value instanceof FormatFault) return next.value;
  return { meta: next.value.meta, bytes: concatBytes(blocks), sha256: next.value.sha256 };
}

/**
 * Yields the content of a snapshot file block by block. `read` returns the bytes at an offset, or fewer at the end of
 * the file. The content must not be used unless the result is valid.
 */
export function* scanSnapshotFile(
  read: (at: number, count: number) => Uint8Array,
  { verifiesHash }: { readonly verifiesHash: boolean },
): Generator<Uint8Array, (Omit<SnapshotFile, 'bytes'> & { readonly size: number }) | FormatFault> {
  const hash = verifiesHash ? createHash('sha256') : undefined;
  let at = 0;
  let window = read(0, WINDOW_BYTES);
  let reader = new ByteReader(window);
  const advance = (): void => {
    hash?.update(window.subarray(0, reader.at));
    at += reader.at;
    window = read(at, WINDOW_BYTES);
    reader = new ByteReader(window);
  };
  try {
    const meta = readHeader(reader);
    let blocks = 0;
    let totalSize = 0;
    for (advance(); ; advance()) {
      const size = reader.u32();
      if (size === 0) break;
      if (size > BLOCK_BYTES) throw new DecodeError(`invalid block size: ${size} bytes`);
      const crc = reader.u32();
      const block = reader.raw(size);
      if (crc32c(block) !== crc) throw new DecodeError('block checksum mismatch');
      blocks += 1;
      totalSize += size;
      yield block;
    }
    if (reader.u32() !== blocks || reader.u64() !== totalSize)
      throw new DecodeError('the block count in the footer does not match');
    advance();
    const sha256 = new Uint8Array(reader.raw(SHA256_BYTES));
    if (hash !== undefined && !equalBytes(sha256, hash.digest())) throw new DecodeError('file SHA-256 mismatch');
    reader.end();
    return { meta, size: totalSize, sha256 };
  } catch (error) {
    if (error instanceof DecodeError) return new FormatFault(at + reader.at, error.message);
    throw error;
  }
}

export function snapshotFileName(lastLog: LogId): string {
  return `${hex14(lastLog.term)}-${hex14(lastLog.index)}.snap`;
}

export function parseSnapshotFileName(name: string): LogId | undefined {
  const match = NAME.exec(name);
  if (match === null) return undefined;
  const term = Number.parseInt(match[1] as string, 16);
  const index = Number.parseInt(match[2] as string, 16);
  if (!Number.isSafeInteger(term) || !Number.isSafeInteger(index)) return undefined;
  return { term: term as Term, index: index as LogIndex };
}

function encodeHeader(meta: SnapshotMeta): Uint8Array {
  const header = new ByteWriter(256).text(meta.clusterId);
  writeLogId(header, meta.lastLog);
  header.blob(encodeConfiguration(meta.configuration)).varint(meta.configurationIndex);
  return framedHeader(MAGIC, VERSION, header.finish());
}

/**
 * Encodes the header of a snapshot or backup file as `magic u32 | version u32 | headerSize u32 | header | headerCrc
 * u32`.
 */
export function framedHeader(magic: number, version: number, header: Uint8Array): Uint8Array {
  const out = new ByteWriter(header.length + 16).u32(magic).u32(version);
  return out.u32(header.length).raw(header).u32(crc32c(header)).finish();
}

/** Reads the header that follows the magic number and the version, and verifies its checksum. */
export function readFramedHeader(reader: ByteReader, bytesMax: number): ByteReader {
  const size = reader.u32();
  if (size > bytesMax) throw new DecodeError(`the header is ${size} bytes long, but the limit is ${bytesMax}`);
  const bytes = reader.raw(size);
  if (reader.u32() !== crc32c(bytes)) throw new DecodeError('header checksum mismatch');
  return new ByteReader(bytes);
}

function readHeader(reader: ByteReader): SnapshotMeta {
  if (reader.u32() !== MAGIC) throw new DecodeError('not a snapshot file');
  const version = reader.u32();
  if (version !== VERSION) throw new DecodeError(`snapshot version ${version} is unknown`);
  const header = readFramedHeader(reader, HEADER_BYTES_MAX);
  const clusterId = header.text(CLUSTER_ID_BYTES);
  if (!isClusterId(clusterId)) throw new DecodeError('invalid cluster id');
  const lastLog = readLogId(header);
  const configuration = decodeConfiguration(header.blob());
  const configurationIndex = header.varint() as LogIndex;
  header.end();
  return { clusterId, lastLog, configuration, configurationIndex };
}
