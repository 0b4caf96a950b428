/**
 * Reads a segment, and distinguishes a torn final write from damage (raft.md 11.4). Batch n is written only after batch
 * n-1 has been synced, so a valid batch n proves that everything before it was durable.
 */
import type { LogId } from '../../model/cluster/log.ts';
import { ALIGN_BYTES, batchSize, isZero, readBatchHeader, readBatchPayload } from '../../wire/raft/batch.ts';
import type { BatchHeader } from '../../wire/raft/batch.ts';
import { FormatFault } from '../../wire/raft/format-fault.ts';
import { decodeRecords } from '../../wire/raft/record.ts';
import type { LogRecord } from '../../wire/raft/record.ts';
import { SEGMENT_HEADER_BYTES } from '../../wire/raft/segment.ts';
import type { SegmentHeader } from '../../wire/raft/segment.ts';
import { DamagedLogError } from './disk-errors.ts';

export interface ScannedBatch {
  readonly offset: number;
  readonly header: BatchHeader;
  readonly records: readonly LogRecord[];
}

export interface SegmentScan {
  readonly batches: readonly ScannedBatch[];
  /** The offset of the next batch. */
  readonly end: number;
  /** Whether the last batch points to the next segment. */
  readonly ended: boolean;
  readonly nextSequence: number;
  readonly chain: number;
  /**
   * Set if a torn write was found at `end`. `claim` is the last entry according to the write's header, if the header is
   * readable.
   */
  readonly torn: { readonly claim: LogId | undefined } | undefined;
}

/**
 * Scans a segment, and throws {@link DamagedLogError} if it is damaged. The caller must have checked the segment
 * header. A torn tail is allowed only in the last segment.
 */
export function scanSegment(
  path: string,
  bytes: Uint8Array,
  header: SegmentHeader,
  place: 'last' | 'inner',
): SegmentScan {
  const batches: ScannedBatch[] = [];
  let offset = SEGMENT_HEADER_BYTES;
  let sequence = header.firstSequence;
  let chain = header.prevChain;
  let ended = false;
  let torn: SegmentScan['torn'];
  while (!ended && offset < bytes.length) {
    const batch = readBatch(path, bytes, offset, { segment: header.segment, sequence, chain });
    if (batch === 'none' || 'claim' in batch) {
      torn = batch === 'none' ? undefined : batch;
      break;
    }
    batches.push(batch);
    offset += batchSize(batch.header.payloadSize);
    sequence += 1;
    chain = batch.header.chain;
    ended = batch.records.some((record) => record.kind === 'segmentEnd');
  }
  if (place === 'inner' && !ended)
    throw new DamagedLogError(path, offset, 'the segment ends here, but the log continues in a later segment');
  return { batches, end: offset, ended, nextSequence: sequence, chain, torn };
}

interface Expected {
  readonly segment: number;
  readonly sequence: number;
  readonly chain: number;
}

/**
 * Returns the batch at offset `at`, or `none` at the end of the log. For a torn batch, it returns the last entry that
 * the batch claims to contain.
 */
function readBatch(
  path: string,
  bytes: Uint8Array,
  at: number,
  expected: Expected,
): ScannedBatch | 'none' | { readonly claim: LogId | undefined } {
  const header = readBatchHeader(bytes, at);
  if (header instanceof FormatFault) return classifyUnreadable(path, bytes, at, expected, header);
  if (
    header.segment !== expected.segment ||
    header.sequence !== expected.sequence ||
    header.prevChain !== expected.chain
  ) {
    throw new DamagedLogError(
      path,
      at,
      'a batch does not follow the one before it: it is misdirected, duplicated or stale',
    );
  }
  const payload = readBatchPayload(bytes, at, header);
  if (payload instanceof FormatFault) {
    checkNoLaterBatch(path, bytes, at, at + batchSize(header.payloadSize), expected, payload.reason);
    return { claim: header.tail };
  }
  const records = decodeRecords(payload, header.recordCount);
  if (records instanceof FormatFault) {
    throw new DamagedLogError(
      path,
      at,
      `a batch has a valid checksum, but its records cannot be read: ${records.reason}`,
    );
  }
  return { offset: at, header, records };
}

function classifyUnreadable(
  path: string,
  bytes: Uint8Array,
  at: number,
  expected: Expected,
  fault: FormatFault,
): 'none' | { readonly claim: undefined } {
  checkNoLaterBatch(path, bytes, at, at + ALIGN_BYTES, expected, fault.reason);
  const sectorIsZero = isZero(bytes, at, at + 512);
  if (sectorIsZero && isZero(bytes, at, bytes.length)) return 'none';
  // The first sector was not written but later ones were, so this is a torn write without a header.
  if (sectorIsZero) return { claim: undefined };
  // The first sector holds neither the old nor the new content. If any data follows, the batch was longer and its
  // content is unknown.
  if (isZero(bytes, at + ALIGN_BYTES, at + 2 * ALIGN_BYTES)) return { claim: undefined };
  throw new DamagedLogError(path, at, fault.reason);
}

/** Throws if the segment contains a later valid batch, which proves that the bad batch was durable. */
function checkNoLaterBatch(
  path: string,
  bytes: Uint8Array,
  bad: number,
  from: number,
  expected: Expected,
  reason: string,
): void {
  for (let at = from; at < bytes.length; at += ALIGN_BYTES) {
    const header = readBatchHeader(bytes, at);
    if (header instanceof FormatFault || header.segment !== expected.segment || header.sequence <= expected.sequence)
      continue;
    throw new DamagedLogError(
      path,
      bad,
      `${reason}, and a later batch at byte ${at} shows that this data had already been synced`,
    );
  }
}
