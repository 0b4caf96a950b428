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
import { ByteReader, ByteWriter, concatBytes, equalBytes } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { Backup, BackupInParts } from '../../model/cluster/backup.ts';
import { isNodeId } from '../../model/ids.ts';
import type { LogIndex, NodeId, Term } from '../../model/ids.ts';
import type { ImageInParts } from '../../model/cluster/snapshot-parts.ts';
import { FormatFault } from './format-fault.ts';
import {
  encodeSnapshotFile,
  framedHeader,
  readFramedHeader,
  scanSnapshotFile,
  snapshotFileSize,
} from './snapshot-file.ts';

const MAGIC = 0x464e424b; // FNBK
const VERSION = 1;
const PADDED = 2;
const PADDED_TO = 512;
const HEADER_BYTES_MAX = 4096;
const NAME_BYTES_MAX = 256;
const SHA256_BYTES = 32;
/** The size of one read, which is enough for the largest header. */
const WINDOW_BYTES: number = 1024 * 1024;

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
  const backup = scanBackup((at, count) => file.subarray(at, at + count), file.length);
  if (backup === 'newer' || backup instanceof FormatFault) return backup;
  return { ...backup, image: concatBytes([...backup.image.parts]) };
}

/** A backup whose image stays in its file. A part of the image is valid only until the next one is requested. */
export interface ScannedBackup extends Omit<BackupFile, 'image'> {
  readonly image: ImageInParts;
}

/** Verifies all checksums of a backup of `size` bytes. `read` returns the bytes at an offset, and may reuse a buffer. */
export function scanBackup(
  read: (at: number, count: number) => Uint8Array,
  size: number,
): ScannedBackup | FormatFault | 'newer' {
  const reader = new ByteReader(read(0, WINDOW_BYTES));
  try {
    const found = readHeader(reader);
    if (found === 'newer') return found;
    const { header, padding } = found;
    const start = reader.at;
    const end = size - SHA256_BYTES;
    if (end < start) throw new DecodeError('unexpected end of file');
    const hash = createHash('sha256');
    for (let at = 0; at < end; at += WINDOW_BYTES) hash.update(read(at, Math.min(WINDOW_BYTES, end - at)));
    const sha256 = new Uint8Array(read(end, SHA256_BYTES));
    if (!equalBytes(sha256, hash.digest())) throw new DecodeError('SHA-256 mismatch: the file is damaged or truncated');
    const readSnapshot = (at: number, count: number): Uint8Array =>
      read(start + at, Math.max(0, Math.min(count, end - padding - start - at)));
    const scan = scanSnapshotFile(readSnapshot, { verifiesHash: true });
    let next = scan.next();
    while (next.done !== true) next = scan.next();
    const snapshot = next.value;
    if (snapshot instanceof FormatFault) return new FormatFault(start + snapshot.offset, snapshot.reason);
    const parts = { [Symbol.iterator]: () => scanSnapshotFile(readSnapshot, { verifiesHash: false }) };
    return { ...header, meta: snapshot.meta, image: { length: snapshot.size, parts }, sha256 };
  } catch (error) {
    if (error instanceof DecodeError) return new FormatFault(reader.at, error.message);
    throw error;
  }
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
