/**
 * Reads a log batch by batch, and reports whether a node could start from it. The offline commands use
 * this, and it never modifies the log.
 */
import { checkCall, text } from '../../base/arguments.ts';
import type { RecoveredLog } from '../../model/cluster/log.ts';
import { batchSize, readBatchHeader, readBatchPayload } from '../../wire/raft/batch.ts';
import type { BatchHeader } from '../../wire/raft/batch.ts';
import { FormatFault } from '../../wire/raft/format-fault.ts';
import { decodeRecords } from '../../wire/raft/record.ts';
import type { LogRecord } from '../../wire/raft/record.ts';
import { decodeSegmentHeader, parseSegmentFileName, SEGMENT_HEADER_BYTES } from '../../wire/raft/segment.ts';
import type { SegmentHeader } from '../../wire/raft/segment.ts';
import { recoverDirectory } from '../storage/data-directory.ts';
import { StorageError } from '../storage/disk-errors.ts';
import { readWholeFile } from '../storage/disk-files.ts';
import { SystemDisk } from '../storage/system-disk.ts';

export interface WalDump {
  readonly segments: readonly SegmentDump[];
  /** The recovered log, or the error if recovery fails. */
  readonly verdict: RecoveredLog | StorageError;
}

export interface SegmentDump {
  readonly file: string;
  readonly size: number;
  readonly header: SegmentHeader | FormatFault | 'newer';
  /** The batches up to the first unreadable one. */
  readonly batches: readonly BatchDump[];
}

export interface BatchDump {
  readonly offset: number;
  readonly header: BatchHeader;
  readonly records: readonly LogRecord[] | FormatFault;
}

/**
 * Reads a data directory's log batch by batch, and reports whether a node could start from it.
 * @throws {StorageError} if a file cannot be read.
 */
export function walDump(directory: string): WalDump {
  checkCall({ directory: text }, directory);
  const disk = new SystemDisk();
  const files = disk.exists(`${directory}/wal`) ? disk.list(`${directory}/wal`) : [];
  const segments = files.filter((name) => parseSegmentFileName(name) !== undefined);
  return {
    segments: segments.map((name) => dumpSegment(disk, `${directory}/wal/${name}`)),
    verdict: tryRecover(directory),
  };
}

function tryRecover(directory: string): WalDump['verdict'] {
  try {
    return recoverDirectory(directory);
  } catch (error) {
    if (error instanceof StorageError) return error;
    throw error;
  }
}

function dumpSegment(disk: SystemDisk, file: string): SegmentDump {
  const bytes = readWholeFile(disk, file);
  const batches: BatchDump[] = [];
  for (let offset = SEGMENT_HEADER_BYTES; offset < bytes.length;) {
    const header = readBatchHeader(bytes, offset);
    if (header instanceof FormatFault) break;
    const payload = readBatchPayload(bytes, offset, header);
    const records = payload instanceof FormatFault ? payload : decodeRecords(payload, header.recordCount);
    batches.push({ offset, header, records });
    offset += batchSize(header.payloadSize);
  }
  return { file, size: bytes.length, header: decodeSegmentHeader(bytes), batches };
}
