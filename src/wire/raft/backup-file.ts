/**
 * The backup file format. See raft.md 14, R-5.
 *
 * ```
 * magic u32 | version u32 | headerSize u32 | header | headerCrc u32
 * a snapshot file (snapshot-file.ts): meta, blocks with a CRC-32C each, counts, SHA-256
 * version 2 only: zero padding, whose length is in the header
 * SHA-256 of all preceding bytes
 * ```
 *
 * Version 2 is for etcd clients, which consider a snapshot complete if its size is a multiple of 512 and it is followed
 * by its SHA-256.
 *
 * A reader verifies all checksums before it uses any of the content.
 */
import { checkCall, fields, text } from '../../base/arguments.ts';
import { createHash } from 'node:crypto';
import { ByteReader, ByteWriter, equalBytes } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { Backup, BackupInParts } from '../../model/backup.ts';
import { isNodeId } from '../../model/ids.ts';
import type { LogIndex, NodeId, Term } from '../../model/ids.ts';
import { FormatFault } from './format-fault.ts';
import {
  decodeSnapshotFile,
  encodeSnapshotFile,
  framedHeader,
  readFramedHeader,
  snapshotFileSize,
} from './snapshot-file.ts';

const MAGIC = 0x464e424b; // FNBK
const VERSION = 1;
const PADDED = 2;
const PADDED_TO = 512;
const HEADER_BYTES_MAX = 4096;
const NAME_BYTES_MAX = 256;
const SHA256_BYTES = 32;
/** Node.js cannot hash 2 GiB in one call. */
const HASHED_BYTES_MAX: number = 2 ** 30;

export interface BackupFile extends Backup {
  /** The checksum at the end of the file, which identifies the backup. */
  readonly sha256: Uint8Array;
}

/** Encodes a backup, and yields the file's contents in chunks of about 64 KiB. */
export function encodeBackup(backup: Backup | BackupInParts): Generator<Uint8Array, void> {
  checkCall({ backup: fields({ meta: fields({}), takenBy: text }) }, backup);
  return encode(backup, framedHeader(MAGIC, VERSION, encodeHeader(backup)), 0);
}

/** Encodes a backup in the padded format for etcd clients, and returns its size and chunks. */
export function encodePaddedBackup(backup: Backup | BackupInParts): {
  readonly size: number;
  readonly pieces: Generator<Uint8Array, void>;
} {
  const headerWith = (padding: number): Uint8Array =>
    framedHeader(MAGIC, PADDED, new ByteWriter(256).raw(encodeHeader(backup)).u16(padding).finish());
  const content = headerWith(0).length + snapshotFileSize(backup.meta, backup.image.length);
  const padding = (PADDED_TO - (content % PADDED_TO)) % PADDED_TO;
  return { size: content + padding + SHA256_BYTES, pieces: encode(backup, headerWith(padding), padding) };
}

function* encode(
  { meta, image }: Backup | BackupInParts,
  header: Uint8Array,
  padding: number,
): Generator<Uint8Array, void> {
  const hash = createHash('sha256');
  hash.update(header);
  yield header;
  for (const piece of encodeSnapshotFile(meta, image)) {
    hash.update(piece);
    yield piece;
  }
  const zeros = new Uint8Array(padding);
  hash.update(zeros);
  if (padding > 0) yield zeros;
  yield new Uint8Array(hash.digest());
}

/** Decodes a backup. Returns `newer` if a later version wrote it in a format that this version cannot read. */
export function decodeBackup(file: Uint8Array): BackupFile | FormatFault | 'newer' {
  const reader = new ByteReader(file);
  try {
    const read = readHeader(reader);
    if (read === 'newer') return read;
    const { header, padding } = read;
    const end = file.length - SHA256_BYTES;
    if (end < reader.at) throw new DecodeError('unexpected end of file');
    const sha256 = file.slice(end);
    if (!equalBytes(sha256, hashOf(file.subarray(0, end))))
      throw new DecodeError('SHA-256 mismatch: the file is damaged or truncated');
    const start = reader.at;
    const snapshot = decodeSnapshotFile(file.subarray(start, Math.max(start, end - padding)));
    if (snapshot instanceof FormatFault) return new FormatFault(start + snapshot.offset, snapshot.reason);
    return { ...header, meta: snapshot.meta, image: snapshot.bytes, sha256 };
  } catch (error) {
    if (error instanceof DecodeError) return new FormatFault(reader.at, error.message);
    throw error;
  }
}

function hashOf(bytes: Uint8Array): Uint8Array {
  const hash = createHash('sha256');
  for (let at = 0; at < bytes.length; at += HASHED_BYTES_MAX) hash.update(bytes.subarray(at, at + HASHED_BYTES_MAX));
  return new Uint8Array(hash.digest());
}

function encodeHeader(backup: Omit<Backup, 'image'>): Uint8Array {
  return new ByteWriter(256)
    .text(backup.takenBy)
    .u64(backup.takenAt)
    .varint(backup.term)
    .text(backup.ledBy)
    .varint(backup.uncertain)
    .text(backup.clusterName)
    .u64(backup.createdMs)
    .varint(backup.shardCount)
    .varint(backup.mapVersion)
    .finish();
}

function readHeader(
  reader: ByteReader,
): { readonly header: Omit<Backup, 'meta' | 'image'>; readonly padding: number } | 'newer' {
  if (reader.u32() !== MAGIC) throw new DecodeError('not a backup file');
  const version = reader.u32();
  if (version > PADDED) return 'newer';
  if (version !== VERSION && version !== PADDED) throw new DecodeError(`backup version ${version} is unknown`);
  const header = readFramedHeader(reader, HEADER_BYTES_MAX);
  const takenBy = parseNodeId(header.text(NAME_BYTES_MAX));
  const takenAt = header.u64();
  const term = header.varint() as Term;
  const led = header.text(NAME_BYTES_MAX);
  const ledBy = led === '' ? led : parseNodeId(led);
  const uncertain = header.varint();
  const clusterName = header.text(NAME_BYTES_MAX);
  const createdMs = header.u64();
  const shardCount = header.varint();
  const mapVersion = header.varint() as LogIndex;
  const padding = version === PADDED ? header.u16() : 0;
  header.end();
  return {
    header: { takenBy, takenAt, term, ledBy, uncertain, clusterName, createdMs, shardCount, mapVersion },
    padding,
  };
}

function parseNodeId(text: string): NodeId {
  if (!isNodeId(text)) throw new DecodeError('a node id in the header is malformed');
  return text;
}
