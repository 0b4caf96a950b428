/**
 * A batch is one write to the write-ahead log. It consists of a 128-byte header, the records, and zero padding up to
 * the next 4,096-byte boundary. See raft.md 11.3.
 *
 * ```
 *  0 magic u32        4 headerCrc u32 (of 8..128)     8 sequence u64       16 segment u64
 * 24 payloadSize u32 28 payloadCrc u32               32 prevChain u32     36 chain u32
 * 40 tailTerm u64    48 tailIndex u64                56 truncatedTo u64   64 recordCount u32
 * 68 flags u32       72 reserved
 * ```
 *
 * `chain` is a checksum over all batches so far, across segments. It detects blocks that the disk has misdirected,
 * duplicated or replaced, even if their own checksum is correct.
 */
import { assert } from '../../base/assert.ts';
import { crc32c } from '../../base/crc32c.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import type { LogId } from '../../model/cluster/log.ts';
import { FormatFault } from './format-fault.ts';

/**
 * Every batch starts at a multiple of this size, so that a torn write cannot damage an older batch in the same sector.
 */
export const ALIGN_BYTES = 4096;
export const BATCH_HEADER_BYTES = 128;
/**
 * The maximum payload size. It is twice the amount of uncommitted data that the core allows (raft.md 15), and larger
 * than any merged write.
 */
const BATCH_PAYLOAD_BYTES_MAX: number = 64 * 1024 * 1024;

const MAGIC = 0x464e4254; // FNBT
const TWO_32 = 0x1_0000_0000;

export interface BatchHeader {
  /** A counter that increases by one with every batch written to the data directory. */
  readonly sequence: number;
  readonly segment: number;
  readonly payloadSize: number;
  readonly payloadCrc: number;
  readonly prevChain: number;
  readonly chain: number;
  /**
   * The term and index of the last log entry after this batch. They show what a torn batch was supposed to contain
   * (raft.md 11.4).
   */
  readonly tail: LogId;
  /** The lowest index from which the batch truncated the log, or 0 if it did not truncate. */
  readonly truncatedFrom: LogIndex;
  readonly recordCount: number;
}

/** The header fields that the caller provides. The others are computed. */
export type BatchFields = Pick<
  BatchHeader,
  'sequence' | 'segment' | 'prevChain' | 'tail' | 'truncatedFrom' | 'recordCount'
>;

/** Returns the size of a batch in a segment, including padding. */
export function batchSize(payloadSize: number): number {
  return Math.ceil((BATCH_HEADER_BYTES + payloadSize) / ALIGN_BYTES) * ALIGN_BYTES;
}

/**
 * Writes the header, payload and padding to `into`, whose length must be exactly {@link batchSize}. Returns the chain
 * checksum.
 */
export function encodeBatch(into: Uint8Array, fields: BatchFields, payloads: readonly Uint8Array[]): number {
  let at = BATCH_HEADER_BYTES;
  for (const payload of payloads) {
    into.set(payload, at);
    at += payload.length;
  }
  const payloadSize = at - BATCH_HEADER_BYTES;
  assert(payloadSize <= BATCH_PAYLOAD_BYTES_MAX, 'a batch must not exceed its size limit');
  assert(into.length === batchSize(payloadSize), 'a batch must fill the space allocated for it');
  into.fill(0, at);
  into.fill(0, 0, BATCH_HEADER_BYTES);
  const view = new DataView(into.buffer, into.byteOffset, BATCH_HEADER_BYTES);
  view.setUint32(0, MAGIC);
  putU64(view, 8, fields.sequence);
  putU64(view, 16, fields.segment);
  view.setUint32(24, payloadSize);
  view.setUint32(28, crc32c(into.subarray(BATCH_HEADER_BYTES, at)));
  view.setUint32(32, fields.prevChain);
  putU64(view, 40, fields.tail.term);
  putU64(view, 48, fields.tail.index);
  putU64(view, 56, fields.truncatedFrom);
  view.setUint32(64, fields.recordCount);
  const chain = computeChain(into);
  view.setUint32(36, chain);
  view.setUint32(4, crc32c(into.subarray(8, BATCH_HEADER_BYTES)));
  return chain;
}

/** Reads the header at `at` and verifies its checksum. The payload is not checked. */
export function readBatchHeader(bytes: Uint8Array, at: number): BatchHeader | FormatFault {
  if (at + BATCH_HEADER_BYTES > bytes.length) return new FormatFault(at, 'the file ends inside a batch header');
  const header = bytes.subarray(at, at + BATCH_HEADER_BYTES);
  const view = new DataView(header.buffer, header.byteOffset, BATCH_HEADER_BYTES);
  if (view.getUint32(0) !== MAGIC) return new FormatFault(at, 'expected a batch header');
  if (view.getUint32(4) !== crc32c(header.subarray(8))) return new FormatFault(at, 'batch header checksum mismatch');
  if (view.getUint32(36) !== computeChain(header))
    return new FormatFault(at, "a batch's chain value does not match its header");
  const numbers = [8, 16, 40, 48, 56].map((offset) => getU64(view, offset));
  if (!numbers.every(Number.isSafeInteger)) return new FormatFault(at, 'a number in a batch header exceeds 2^53 - 1');
  const [sequence, segment, tailTerm, tailIndex, truncatedFrom] = numbers as [number, number, number, number, number];
  return {
    sequence,
    segment,
    payloadSize: view.getUint32(24),
    payloadCrc: view.getUint32(28),
    prevChain: view.getUint32(32),
    chain: view.getUint32(36),
    tail: { term: tailTerm as Term, index: tailIndex as LogIndex },
    truncatedFrom: truncatedFrom as LogIndex,
    recordCount: view.getUint32(64),
  };
}

/** Returns the payload of the batch at `at`, or a fault if the payload or its padding is corrupt. */
export function readBatchPayload(bytes: Uint8Array, at: number, header: BatchHeader): Uint8Array | FormatFault {
  const end = at + batchSize(header.payloadSize);
  if (end > bytes.length) return new FormatFault(at, 'a batch is longer than its segment');
  const start = at + BATCH_HEADER_BYTES;
  const payload = bytes.subarray(start, start + header.payloadSize);
  if (crc32c(payload) !== header.payloadCrc) return new FormatFault(at, 'batch checksum mismatch');
  if (!isZero(bytes, start + header.payloadSize, end)) return new FormatFault(at, 'batch padding must be zero');
  return payload;
}

export function isZero(bytes: Uint8Array, from: number, to: number): boolean {
  const end = Math.min(to, bytes.length);
  for (let i = from; i < end; i++) if (bytes[i] !== 0) return false;
  return true;
}

function computeChain(header: Uint8Array): number {
  return crc32c(header.subarray(40, BATCH_HEADER_BYTES), crc32c(header.subarray(8, 36)));
}

function putU64(view: DataView, at: number, value: number): void {
  assert(Number.isSafeInteger(value) && value >= 0, 'a batch header must contain only non-negative safe integers');
  view.setUint32(at, Math.floor(value / TWO_32));
  view.setUint32(at + 4, value >>> 0);
}

function getU64(view: DataView, at: number): number {
  return view.getUint32(at) * TWO_32 + view.getUint32(at + 4);
}
