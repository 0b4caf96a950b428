/** Encodes the cluster's timing, for log entries and state images. */
import { ByteReader, type ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { Entry } from '../../model/cluster/log.ts';
import type { Timing, TimingCause, TimingRecord } from '../../model/cluster/timing.ts';
import { tryDecode } from '../decoded.ts';

/** The command type of a timing entry, and the first version that supports it. */
export const SET_TIMING = 67;
export const SET_TIMING_SINCE = '0.3.0';

const MILLIONTHS = 1_000_000;
const TIMING_MS_MAX = 3_600_000;
const VERSION_BYTES_MAX = 32;
/** A cause is stored as its position in this list, which is append-only. */
const CAUSES: readonly TimingCause[] = ['operator', 'instability', 'size', 'recovery'];

export function writeTiming(out: ByteWriter, { leaseMs, clockDrift, heartbeatMs, electionMs }: Timing): void {
  out
    .varint(leaseMs)
    .varint(Math.round(clockDrift * MILLIONTHS))
    .varint(heartbeatMs)
    .varint(electionMs);
}

/** Reads the timing settings. Throws {@link DecodeError} if a value is out of range. */
export function readTiming(reader: ByteReader): Timing {
  const leaseMs = reader.varint();
  const millionths = reader.varint();
  const heartbeatMs = reader.varint();
  const electionMs = reader.varint();
  const isUsable =
    Math.max(leaseMs, heartbeatMs, electionMs) <= TIMING_MS_MAX &&
    Math.min(leaseMs, heartbeatMs, electionMs) >= 1 &&
    millionths < MILLIONTHS / 2;
  if (!isUsable) throw new DecodeError('a timing setting is out of range');
  return { leaseMs, clockDrift: millionths / MILLIONTHS, heartbeatMs, electionMs };
}

export function writeTimingRecord(out: ByteWriter, record: TimingRecord): void {
  writeTiming(out, record.timing);
  out.varint(record.longestLeaseMs).varint(record.longestElectionMs);
  out.bool(record.isAdaptive).u8(CAUSES.indexOf(record.cause)).varint(record.changedMs);
}

/** Throws {@link DecodeError} if the record is malformed. */
export function readTimingRecord(reader: ByteReader): TimingRecord {
  const timing = readTiming(reader);
  const longestLeaseMs = reader.varint();
  const longestElectionMs = reader.varint();
  const isUsable =
    longestLeaseMs >= timing.leaseMs &&
    longestElectionMs >= timing.electionMs &&
    Math.max(longestLeaseMs, longestElectionMs) <= TIMING_MS_MAX;
  if (!isUsable) throw new DecodeError('a timing setting is out of range');
  const isAdaptive = reader.bool();
  const cause = CAUSES[reader.u8()];
  if (cause === undefined) throw new DecodeError('a timing change has an unknown cause');
  return { timing, longestLeaseMs, longestElectionMs, isAdaptive, cause, changedMs: reader.varint() };
}

/**
 * Returns the record in a timing entry, or undefined for any other entry. A malformed timing entry also yields
 * undefined, because it stops the node when it is applied.
 */
export function timingRecordIn({ kind, data }: Entry): TimingRecord | undefined {
  if (kind !== 'command' || data[0] !== SET_TIMING) return undefined;
  const record = tryDecode(() => {
    const reader = new ByteReader(data.subarray(1));
    reader.text(VERSION_BYTES_MAX);
    return readTimingRecord(reader);
  });
  return record instanceof DecodeError ? undefined : record;
}
