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
import { createHash } from 'node:crypto';
import { assert } from '../../base/assert.ts';
import { ByteReader, ByteWriter, equalBytes } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import { DecodeError } from '../../base/errors.ts';
import { isClusterId } from '../../model/ids.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import type { LogId, SnapshotMeta } from '../../model/log.ts';
import { decodeConfiguration, encodeConfiguration, readLogId, writeLogId } from './entry.ts';
import { FormatFault } from './format-fault.ts';
import { hex14 } from './segment.ts';

/** The maximum size of a snapshot. See raft.md section 15. */
const SNAPSHOT_BYTES_MAX: number = 1024 * 1024 * 1024;
const BLOCK_BYTES = 64 * 1024;
const MAGIC = 0x464e534e; // FNSN
const VERSION = 1;
const HEADER_BYTES_MAX = 64 * 1024;
const BLOCK_HEAD_BYTES = 8;
const FOOTER_BYTES = 16;
const CLUSTER_ID_BYTES = 22;
const SHA256_BYTES = 32;
const NAME = /^([0-9a-f]{14})-([0-9a-f]{14})\.snap$/;

export interface SnapshotFile {
  readonly meta: SnapshotMeta;
  readonly bytes: Uint8Array;
  readonly sha256: Uint8Array;
}

/** Encodes a snapshot file. Yields its contents in chunks of about 64 KiB, and returns its SHA-256. */
export function* encodeSnapshotFile(meta: SnapshotMeta, bytes: Uint8Array): Generator<Uint8Array, Uint8Array> {
  assert(bytes.length <= SNAPSHOT_BYTES_MAX, 'a snapshot must not exceed its size limit');
  const hash = createHash('sha256');
  const header = encodeHeader(meta);
  hash.update(header);
  yield header;
  let blockCount = 0;
  for (let at = 0; at < bytes.length; at += BLOCK_BYTES) {
    const block = bytes.subarray(at, at + BLOCK_BYTES);
    const piece = new ByteWriter(block.length + 8).u32(block.length).u32(crc32c(block)).raw(block).take();
    blockCount += 1;
    hash.update(piece);
    yield piece;
  }
  const footer = new ByteWriter(64).u32(0).u32(blockCount).u64(bytes.length).finish();
  const sha256 = new Uint8Array(hash.update(footer).digest());
  yield new ByteWriter(64).raw(footer).raw(sha256).finish();
  return sha256;
}

/** Returns the size of the file that {@link encodeSnapshotFile} produces for a snapshot of `bytes` bytes. */
export function snapshotFileSize(meta: SnapshotMeta, bytes: number): number {
  const blocks = Math.ceil(bytes / BLOCK_BYTES);
  return encodeHeader(meta).length + bytes + BLOCK_HEAD_BYTES * blocks + FOOTER_BYTES + SHA256_BYTES;
}

/** Decodes a snapshot file. All checksums are verified before any of the content is returned. */
export function decodeSnapshotFile(file: Uint8Array): SnapshotFile | FormatFault {
  const reader = new ByteReader(file);
  try {
    const meta = readHeader(reader);
    const blocks: Uint8Array[] = [];
    let totalSize = 0;
    for (let size = reader.u32(); size !== 0; size = reader.u32()) {
      if (size > BLOCK_BYTES) throw new DecodeError(`invalid block size: ${size} bytes`);
      const crc = reader.u32();
      const block = reader.raw(size);
      if (crc32c(block) !== crc) throw new DecodeError('block checksum mismatch');
      blocks.push(block);
      totalSize += size;
    }
    if (reader.u32() !== blocks.length || reader.u64() !== totalSize)
      throw new DecodeError('the block count in the footer does not match');
    const sha256 = new Uint8Array(createHash('sha256').update(file.subarray(0, reader.at)).digest());
    if (!equalBytes(reader.raw(SHA256_BYTES), sha256)) throw new DecodeError('file SHA-256 mismatch');
    reader.end();
    return { meta, bytes: concatBlocks(blocks, totalSize), sha256 };
  } catch (error) {
    if (error instanceof DecodeError) return new FormatFault(reader.at, error.message);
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

function concatBlocks(blocks: readonly Uint8Array[], totalSize: number): Uint8Array {
  const bytes = new Uint8Array(totalSize);
  let at = 0;
  for (const block of blocks) {
    bytes.set(block, at);
    at += block.length;
  }
  return bytes;
}
