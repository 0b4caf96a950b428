/** Writes, finds, verifies and removes the snapshot files in a data directory. See raft.md 10.2. */
import { assert } from '../../base/assert.ts';
import { ByteWriter, EMPTY_BYTES, equalBytes } from '../../base/bytes.ts';
import type { ClusterId } from '../../model/ids.ts';
import type { LogId, SnapshotMeta } from '../../model/cluster/log.ts';
import type { DiskFile, DiskPort } from '../../model/ports/disk-port.ts';
import { type ImageInParts, PART_BYTES, WHOLE_PARTS_MAX } from '../../model/cluster/snapshot-parts.ts';
import { FormatFault } from '../../wire/raft/format-fault.ts';
import type { SnapshotReference } from '../../wire/raft/record.ts';
import {
  SnapshotEncoder,
  scanSnapshotFile,
  parseSnapshotFileName,
  snapshotFileName,
} from '../../wire/raft/snapshot-file.ts';
import type { SnapshotFile } from '../../wire/raft/snapshot-file.ts';
import { DamagedLogError, IdentityMismatchError, isDiskFull, StorageFullError } from './disk-errors.ts';
import { toDamage, writeDraft } from './disk-files.ts';

/** Syncing periodically keeps the final sync short, which matters because a batch may be waiting. */
const SYNC_BYTES: number = 1024 * 1024;

/** A snapshot file that is being written under a temporary name. */
export class SnapshotDraft {
  /** The size of the snapshot's content. */
  readonly length: number;
  readonly #disk: DiskPort;
  readonly #directory: string;
  readonly #path: string;
  readonly #meta: SnapshotMeta;
  readonly #encoder: SnapshotEncoder;
  /** Undefined once the file has been finished or removed. */
  #file: DiskFile | undefined;
  #full: StorageFullError | undefined;
  #at = 0;
  #syncedAt = 0;

  constructor(disk: DiskPort, directory: string, name: string, meta: SnapshotMeta, length: number) {
    this.length = length;
    this.#disk = disk;
    this.#directory = directory;
    this.#path = `${directory}/${name}`;
    this.#meta = meta;
    this.#encoder = new SnapshotEncoder(meta, length);
    this.#attempt(() => {
      this.#file = disk.create(this.#path);
      this.#append(this.#encoder.header);
    });
  }

  /** Whether the disk is full. The file has then been removed, and {@link finish} throws. */
  get isFull(): boolean {
    return this.#full !== undefined;
  }

  write(bytes: Uint8Array): void {
    this.#attempt(() => {
      for (const block of this.#encoder.push(bytes)) this.#append(block);
      if (this.#at - this.#syncedAt < SYNC_BYTES) return;
      this.#syncedAt = this.#at;
      this.#file?.sync();
    });
  }

  /** Makes the file durable under its final name. Throws {@link StorageFullError} if it did not fit. */
  finish(): SnapshotReference {
    this.#attempt(() => {
      this.#append(this.#encoder.finish());
      this.#file?.sync();
    });
    if (this.#full !== undefined) throw this.#full;
    this.#file?.close();
    this.#file = undefined;
    const { lastLog } = this.#meta;
    this.#disk.rename(this.#path, `${this.#directory}/${snapshotFileName(lastLog)}`);
    this.#disk.syncDirectory(this.#directory);
    return { lastLog, sha256: this.#encoder.sha256 };
  }

  /** Removes the file, unless it has been finished. */
  discard(): void {
    const file = this.#file;
    if (file === undefined) return;
    this.#file = undefined;
    file.close();
    if (this.#disk.exists(this.#path)) this.#disk.remove(this.#path);
  }

  #append(bytes: Uint8Array): void {
    assert(this.#file !== undefined, 'a draft must not be written after it has been closed');
    writeDraft(this.#file, bytes, this.#at);
    this.#at += bytes.length;
  }

  #attempt(work: () => void): void {
    if (this.#full !== undefined) return;
    try {
      work();
    } catch (error) {
      this.discard();
      if (!isDiskFull(error)) throw error;
      this.#full = new StorageFullError(this.#path, { cause: error });
    }
  }
}

/**
 * Writes a snapshot file, yielding between slices, or finishes a draft. When the generator returns, the file is durable
 * under its final name. If the disk is full, it removes the temporary file and throws {@link StorageFullError}.
 */
export function* writeSnapshot(
  disk: DiskPort,
  directory: string,
  meta: SnapshotMeta,
  bytes: Uint8Array | SnapshotDraft,
): Generator<void, SnapshotReference> {
  if (bytes instanceof SnapshotDraft) return bytes.finish();
  const draft = new SnapshotDraft(disk, directory, `${snapshotFileName(meta.lastLog)}.tmp`, meta, bytes.length);
  for (let at = 0; at < bytes.length && !draft.isFull; at += PART_BYTES) {
    if (at > 0) yield;
    draft.write(bytes.subarray(at, at + PART_BYTES));
  }
  return draft.finish();
}

/** Writes an image that is not in memory as a whole. {@link writeSnapshot} finishes the draft. */
export function draftFromParts(
  disk: DiskPort,
  directory: string,
  meta: SnapshotMeta,
  image: ImageInParts,
): SnapshotDraft {
  const draft = new SnapshotDraft(disk, directory, `${snapshotFileName(meta.lastLog)}.tmp`, meta, image.length);
  try {
    for (const part of image.parts) {
      if (draft.isFull) break;
      draft.write(part);
    }
  } catch (error) {
    draft.discard();
    throw error;
  }
  return draft;
}

/** Yields the content of a snapshot file whose SHA-256 is known to match. The block checksums are verified again. */
export function* readSnapshotParts(disk: DiskPort, path: string): Generator<Uint8Array, void> {
  let last: Uint8Array;
  const file = disk.openToRead(path);
  try {
    const blocks = scanSnapshotFile(windowsOf(file), { verifiesHash: false });
    let part = new ByteWriter(PART_BYTES);
    let next = blocks.next();
    for (; next.done !== true; next = blocks.next()) {
      if (part.size + next.value.length > PART_BYTES) {
        yield part.take();
        part = new ByteWriter(PART_BYTES);
      }
      part.raw(next.value);
    }
    if (next.value instanceof FormatFault) throw new DamagedLogError(path, next.value.offset, next.value.reason);
    last = part.take();
  } finally {
    file.close();
  }
  yield last;
}

/** Returns a function that reads from the file into one reused buffer. */
export function windowsOf(file: DiskFile): (at: number, count: number) => Uint8Array {
  let buffer = EMPTY_BYTES;
  return (at, count) => {
    if (buffer.length < count) buffer = new Uint8Array(count);
    return buffer.subarray(0, file.read(buffer.subarray(0, count), at));
  };
}

export interface ChosenSnapshot {
  readonly meta: SnapshotMeta;
  readonly bytes: Uint8Array;
  /** Set if `bytes` is only the beginning of the snapshot. */
  readonly size?: number | undefined;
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
  place: { readonly snapDirectory: string; readonly clusterId: ClusterId | undefined; readonly readsInParts?: boolean },
  references: readonly SnapshotReference[],
  first: number,
): ChosenSnapshot | DamagedLogError | undefined {
  let firstError: DamagedLogError | undefined;
  for (const [i, reference] of references.entries()) {
    const path = `${place.snapDirectory}/${snapshotFileName(reference.lastLog)}`;
    const found = readSnapshot(disk, path, reference, place.readsInParts === true);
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
    } else return { meta: found.meta, bytes: found.bytes, size: found.size, usable: references.slice(i) };
  }
  return firstError;
}

/** Lists all snapshot files, whether or not they are valid. */
export function listSnapshots(disk: DiskPort, directory: string): { readonly name: string; readonly lastLog: LogId }[] {
  return disk.list(directory).flatMap((name) => {
    const lastLog = parseSnapshotFileName(name);
    return lastLog === undefined ? [] : [{ name, lastLog }];
  });
}

type ReadSnapshot = SnapshotFile & Pick<ChosenSnapshot, 'size'>;

/** Verifies a whole file. With `inParts`, only the beginning of a large file is kept. */
function readFile(disk: DiskPort, path: string, inParts: boolean): ReadSnapshot | FormatFault {
  const file = disk.openToRead(path);
  try {
    const isPartial = inParts && file.size() > WHOLE_PARTS_MAX * PART_BYTES;
    const content = new ByteWriter(isPartial ? PART_BYTES : file.size());
    const blocks = scanSnapshotFile(windowsOf(file), { verifiesHash: true });
    let next = blocks.next();
    for (; next.done !== true; next = blocks.next())
      if (!isPartial || content.size < PART_BYTES) content.raw(next.value);
    if (next.value instanceof FormatFault) return next.value;
    return { ...next.value, bytes: content.take(), size: isPartial ? next.value.size : undefined };
  } finally {
    file.close();
  }
}

function readSnapshot(
  disk: DiskPort,
  path: string,
  reference: SnapshotReference,
  inParts: boolean,
): ReadSnapshot | DamagedLogError {
  if (!disk.exists(path)) return new DamagedLogError(path, 0, 'the file is missing');
  let file: ReadSnapshot | FormatFault;
  try {
    file = readFile(disk, path, inParts);
  } catch (cause) {
    return toDamage(path, cause);
  }
  if (file instanceof FormatFault) return new DamagedLogError(path, file.offset, file.reason);
  const { term, index } = file.meta.lastLog;
  const hashMatches = equalBytes(file.sha256, reference.sha256);
  if (!hashMatches || term !== reference.lastLog.term || index !== reference.lastLog.index) {
    return new DamagedLogError(path, 0, 'the log refers to a different snapshot with this name');
  }
  return file;
}
