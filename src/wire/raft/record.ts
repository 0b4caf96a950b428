/**
 * Encodes the records that make up the batches of the write-ahead log. See raft.md 11.3. Integers are big-endian. Type
 * numbers are append-only, because new versions must read old logs.
 *
 * ```
 * record = bodySize u32 | type u8 | flags u8 | reserved u16 | body
 * ```
 */
import { assert } from '../../base/assert.ts';
import { ByteReader, ByteWriter, EMPTY_BYTES } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { isMemberId } from '../../model/ids.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import type { Entry, HardState, LogId, PersistBatch } from '../../model/cluster/log.ts';
import { entrySize, readEntry, readLogId, writeEntry, writeLogId } from './entry.ts';
import { FormatFault, catchFormatFault } from './format-fault.ts';

/** A reference to a snapshot, which replaces the log entries up to its index. */
export interface SnapshotReference {
  readonly lastLog: LogId;
  readonly sha256: Uint8Array;
}

/**
 * The data that is retained from this point on. Some or all of the older entries and segments may already have been
 * deleted.
 */
export interface Retention {
  /** One or two snapshots, newest first. */
  readonly snapshots: readonly SnapshotReference[];
  /** The first entry that is kept. */
  readonly keepFrom: LogIndex;
  /** The first segment that is kept. Any older segments that still exist must be deleted. */
  readonly oldestSegment: number;
}

export type LogRecord =
  | { readonly kind: 'entry'; readonly entry: Entry }
  | { readonly kind: 'hardState'; readonly hardState: HardState }
  | { readonly kind: 'commit'; readonly index: LogIndex }
  | { readonly kind: 'truncate'; readonly from: LogIndex }
  | { readonly kind: 'snapshot'; readonly retention: Retention }
  /** Proves that the preceding batch was durable. */
  | { readonly kind: 'seal' }
  /** The log continues in the next segment. */
  | { readonly kind: 'segmentEnd' };

/** These numbers are append-only and never change their meaning. */
const TYPE_NUMBERS: Readonly<Record<LogRecord['kind'], number>> = {
  entry: 1,
  hardState: 2,
  commit: 3,
  truncate: 4,
  snapshot: 5,
  seal: 6,
  segmentEnd: 7,
};
const MEMBER_ID_BYTES_MAX = 81;
const SHA256_BYTES = 32;
const SNAPSHOTS_MAX = 2;

/**
 * Converts a persist batch to records, in the order that raft.md 11.3 specifies: hard state, truncate, entries, commit.
 */
export function toLogRecords(batch: PersistBatch): LogRecord[] {
  const records: LogRecord[] = [];
  if (batch.hardState !== undefined) records.push({ kind: 'hardState', hardState: batch.hardState });
  if (batch.truncateFrom !== undefined) records.push({ kind: 'truncate', from: batch.truncateFrom });
  for (const entry of batch.entries ?? []) records.push({ kind: 'entry', entry });
  if (batch.commitHint !== undefined) records.push({ kind: 'commit', index: batch.commitHint });
  return records;
}

export function encodeRecords(records: readonly LogRecord[], memory?: Uint8Array): Uint8Array {
  let sizeHint = 0;
  for (const record of records) sizeHint += record.kind === 'entry' ? entrySize(record.entry) + 32 : 192;
  const writer = new ByteWriter(memory !== undefined && sizeHint <= memory.length ? memory : sizeHint);
  for (const record of records) {
    if (record.kind === 'entry') writeEntryRecord(writer, record.entry);
    else writeRecord(writer, TYPE_NUMBERS[record.kind], encodeBody(record));
  }
  return writer.take();
}

/** Decodes a payload that must contain exactly `count` records. Each entry's data is a view into `payload`. */
export function decodeRecords(payload: Uint8Array, count: number): LogRecord[] | FormatFault {
  const reader = new ByteReader(payload);
  const records: LogRecord[] = [];
  for (let i = 0; i < count; i++) {
    const record = catchFormatFault(reader.at, () => readRecord(reader));
    if (record instanceof FormatFault) return record;
    records.push(record);
  }
  if (reader.left !== 0)
    return new FormatFault(reader.at, `${reader.left} unexpected bytes after the last of ${count} records`);
  return records;
}

export function writeHardState(writer: ByteWriter, hardState: HardState): void {
  writer.varint(hardState.term).bool(hardState.vote !== null);
  if (hardState.vote !== null) writer.text(hardState.vote);
}

export function readHardState(reader: ByteReader): HardState {
  const term = reader.varint() as Term;
  if (!reader.bool()) return { term, vote: null };
  const vote = reader.text(MEMBER_ID_BYTES_MAX);
  if (!isMemberId(vote)) throw new DecodeError('a vote contains a malformed member id');
  return { term, vote };
}

export function writeRetention(writer: ByteWriter, retention: Retention): void {
  assert(retention.snapshots.length <= SNAPSHOTS_MAX, 'at most two snapshots may be retained');
  writer.u8(retention.snapshots.length);
  for (const { lastLog, sha256 } of retention.snapshots) {
    assert(sha256.length === SHA256_BYTES, 'a snapshot must be identified by its SHA-256');
    writeLogId(writer, lastLog);
    writer.raw(sha256);
  }
  writer.varint(retention.keepFrom).varint(retention.oldestSegment);
}

export function readRetention(reader: ByteReader): Retention {
  const count = reader.u8();
  if (count > SNAPSHOTS_MAX) throw new DecodeError(`${count} snapshots are referenced, but at most two are retained`);
  const snapshots: SnapshotReference[] = [];
  for (let i = 0; i < count; i++) {
    const lastLog = readLogId(reader);
    snapshots.push({ lastLog, sha256: reader.raw(SHA256_BYTES).slice() });
  }
  return { snapshots, keepFrom: reader.varint() as LogIndex, oldestSegment: reader.varint() };
}

function writeRecord(writer: ByteWriter, type: number, body: Uint8Array): void {
  writer.u32(body.length).u8(type).u8(0).u16(0).raw(body);
}

/**
 * Writes an entry record. Entries make up most of a batch, so they are written directly into the payload, which
 * requires computing their size first.
 */
function writeEntryRecord(writer: ByteWriter, entry: Entry): void {
  const size = varintSize(entry.index) + varintSize(entry.term) + 1 + varintSize(entry.data.length) + entry.data.length;
  writer.u32(size).u8(TYPE_NUMBERS.entry).u8(0).u16(0);
  const start = writer.size;
  writeEntry(writer, entry);
  assert(writer.size - start === size, 'an entry must have its declared size');
}

function varintSize(value: number): number {
  let size = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) size += 1;
  return size;
}

function encodeBody(record: Exclude<LogRecord, { kind: 'entry' }>): Uint8Array {
  const writer = new ByteWriter(64);
  switch (record.kind) {
    case 'hardState':
      writeHardState(writer, record.hardState);
      break;
    case 'commit':
      writer.varint(record.index);
      break;
    case 'truncate':
      writer.varint(record.from);
      break;
    case 'snapshot':
      writeRetention(writer, record.retention);
      break;
    case 'seal':
    case 'segmentEnd':
      return EMPTY_BYTES;
  }
  return writer.finish();
}

function readRecord(reader: ByteReader): LogRecord {
  const size = reader.u32();
  const type = reader.u8();
  if (reader.u8() !== 0 || reader.u16() !== 0)
    throw new DecodeError('the flags and reserved bits in a record header must be 0');
  if (reader.left < size) throw new DecodeError(`a ${size}-byte record extends past the end of its batch`);
  const body = new ByteReader(reader.raw(size));
  const record = readBody(type, body);
  body.end();
  return record;
}

function readBody(type: number, body: ByteReader): LogRecord {
  switch (type) {
    case TYPE_NUMBERS.entry:
      return { kind: 'entry', entry: readEntry(body) };
    case TYPE_NUMBERS.hardState:
      return { kind: 'hardState', hardState: readHardState(body) };
    case TYPE_NUMBERS.commit:
      return { kind: 'commit', index: body.varint() as LogIndex };
    case TYPE_NUMBERS.truncate:
      return { kind: 'truncate', from: body.varint() as LogIndex };
    case TYPE_NUMBERS.snapshot:
      return { kind: 'snapshot', retention: readRetention(body) };
    case TYPE_NUMBERS.seal:
      return { kind: 'seal' };
    case TYPE_NUMBERS.segmentEnd:
      return { kind: 'segmentEnd' };
    default:
      throw new DecodeError(`record type ${type} is unknown`);
  }
}
