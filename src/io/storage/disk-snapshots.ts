/** Writes, finds, verifies and removes the snapshot files in a data directory. See raft.md 10.2. */
import { equalBytes } from '../../base/bytes.ts';
import type { ClusterId } from '../../model/ids.ts';
import type { LogId, SnapshotMeta } from '../../model/log.ts';
import type { DiskPort } from '../../model/ports/disk-port.ts';
import { FormatFault } from '../../wire/raft/format-fault.ts';
import type { SnapshotReference } from '../../wire/raft/record.ts';
import {
  decodeSnapshotFile,
  encodeSnapshotFile,
  parseSnapshotFileName,
  snapshotFileName,
} from '../../wire/raft/snapshot-file.ts';
import type { SnapshotFile } from '../../wire/raft/snapshot-file.ts';
import {
  DamagedLogError,
  IdentityMismatchError,
  isDiskFull,
  withStorageFullError,
  StorageFullError,
} from './disk-errors.ts';
import { readOrDamage, writeDraft } from './disk-files.ts';

/** The number of 64 KiB pieces per slice. A slice takes a few milliseconds, during which no batch can be written. */
const SLICE_PIECES = 4;
/** Syncing periodically keeps the final sync short, which matters because a batch may be waiting. */
const SLICES_PER_SYNC = 4;

/**
 * Writes a snapshot file, yielding between slices. When the generator returns, the file is durable under its final
 * name. If the disk is full, it removes the temporary file and throws {@link StorageFullError}.
 */
export function* writeSnapshot(
  disk: DiskPort,
  folder: string,
  meta: SnapshotMeta,
  bytes: Uint8Array,
): Generator<void, SnapshotReference> {
  const name = snapshotFileName(meta.lastLog);
  const draft = `${folder}/${name}.tmp`;
  const file = withStorageFullError(() => disk.create(draft));
  const pieces = encodeSnapshotFile(meta, bytes);
  let at = 0;
  let written = 0;
  let piece = pieces.next();
  try {
    for (; piece.done !== true; piece = pieces.next()) {
      writeDraft(file, piece.value, at);
      at += piece.value.length;
      written += 1;
      if (written % (SLICE_PIECES * SLICES_PER_SYNC) === 0) file.sync();
      if (written % SLICE_PIECES === 0) yield;
    }
    file.sync();
  } catch (error) {
    file.close();
    if (disk.exists(draft)) disk.remove(draft);
    throw isDiskFull(error) ? new StorageFullError(draft, { cause: error }) : error;
  }
  file.close();
  disk.rename(draft, `${folder}/${name}`);
  disk.syncFolder(folder);
  return { lastLog: meta.lastLog, sha256: piece.value };
}

export interface ChosenSnapshot {
  readonly meta: SnapshotMeta;
  readonly bytes: Uint8Array;
  /** References to the newest snapshot and to older ones. */
  readonly usable: readonly SnapshotReference[];
}

/**
 * Returns the newest valid snapshot that is compatible with a log starting at `first`. An older snapshot is used if the
 * log still contains all entries after it. If none is usable, the error for the newest snapshot is returned. Returns
 * undefined if there are no references.
 */
export function chooseSnapshot(
  disk: DiskPort,
  place: { readonly snapFolder: string; readonly clusterId: ClusterId | undefined },
  references: readonly SnapshotReference[],
  first: number,
): ChosenSnapshot | DamagedLogError | undefined {
  let firstError: DamagedLogError | undefined;
  for (const [i, reference] of references.entries()) {
    const path = `${place.snapFolder}/${snapshotFileName(reference.lastLog)}`;
    const found = readSnapshot(disk, path, reference);
    if (found instanceof DamagedLogError) firstError ??= found;
    else if (found.meta.clusterId !== place.clusterId) {
      throw new IdentityMismatchError(
        `${path} belongs to cluster ${found.meta.clusterId}, but the directory belongs to ${place.clusterId ?? 'none'}`,
      );
    } else if (first > reference.lastLog.index + 1) {
      firstError ??= new DamagedLogError(
        path,
        0,
        `it ends at entry ${reference.lastLog.index}, but the log starts at ${first}`,
      );
    } else return { meta: found.meta, bytes: found.bytes, usable: references.slice(i) };
  }
  return firstError;
}

/** Lists all snapshot files, whether or not they are valid. */
export function listSnapshots(disk: DiskPort, folder: string): { readonly name: string; readonly lastLog: LogId }[] {
  return disk.list(folder).flatMap((name) => {
    const lastLog = parseSnapshotFileName(name);
    return lastLog === undefined ? [] : [{ name, lastLog }];
  });
}

function readSnapshot(disk: DiskPort, path: string, reference: SnapshotReference): SnapshotFile | DamagedLogError {
  if (!disk.exists(path)) return new DamagedLogError(path, 0, 'the file is missing');
  const bytes = readOrDamage(disk, path);
  if (bytes instanceof DamagedLogError) return bytes;
  const file = decodeSnapshotFile(bytes);
  if (file instanceof FormatFault) return new DamagedLogError(path, file.offset, file.reason);
  const { term, index } = file.meta.lastLog;
  const hashMatches = equalBytes(file.sha256, reference.sha256);
  if (!hashMatches || term !== reference.lastLog.term || index !== reference.lastLog.index) {
    return new DamagedLogError(path, 0, 'the log refers to a different snapshot with this name');
  }
  return file;
}
