/**
 * Reads and writes whole files through `DiskPort`. After a crash, a file has either its old or its new content. See
 * raft.md 11.7.
 */
import type { DiskFile, DiskPort } from '../../model/ports/disk-port.ts';
import { DamagedLogError, DiskFailedError } from './disk-errors.ts';

const MEDIUM_ERRORS: readonly string[] = ['EIO', 'EBADMSG', 'EISDIR'];

type Allocate = (size: number) => Uint8Array;

export function readWholeFile(disk: DiskPort, path: string, allocate?: Allocate): Uint8Array {
  const file = disk.openToRead(path);
  try {
    const bytes = allocate?.(file.size()) ?? new Uint8Array(file.size());
    const count = file.read(bytes, 0);
    return count === bytes.length ? bytes : bytes.subarray(0, count);
  } finally {
    file.close();
  }
}

/** Reads a file at startup. See {@link toDamage}. */
export function readOrDamage(disk: DiskPort, path: string, allocate?: Allocate): Uint8Array | DamagedLogError {
  try {
    return readWholeFile(disk, path, allocate);
  } catch (cause) {
    return toDamage(path, cause);
  }
}

/**
 * Treats a read error from the medium as damage, because it would occur again (raft.md 11.6). Rethrows any other error,
 * such as a missing permission, because the data is intact and must not be set aside.
 */
export function toDamage(path: string, cause: unknown): DamagedLogError {
  if (!(cause instanceof DiskFailedError && MEDIUM_ERRORS.includes(cause.errno))) throw cause;
  return new DamagedLogError(path, 0, `it cannot be read (${cause.errno})`, { cause });
}

/** Writes to the log. A short write is an error, because it leaves the disk in an unknown state. */
export function writeFully(file: DiskFile, bytes: Uint8Array, at: number): void {
  const count = file.write(bytes, at);
  if (count !== bytes.length) throw shortWrite(file, bytes.length, count);
}

/**
 * Writes to a temporary file. It continues after a short write, because on a full device only the next write reports
 * the cause.
 */
export function writeDraft(file: DiskFile, bytes: Uint8Array, at: number): void {
  for (let done = 0; done < bytes.length;) {
    const count = file.write(bytes.subarray(done), at + done);
    if (count === 0) throw shortWrite(file, bytes.length, done);
    done += count;
  }
}

function shortWrite(file: DiskFile, wanted: number, count: number): DiskFailedError {
  return new DiskFailedError(`writing ${wanted} bytes (only ${count} were written)`, file.path, 'ESHORT');
}

/** Writes a temporary file, syncs it, renames it, and syncs the directory. */
export function writeFileDurably(disk: DiskPort, directory: string, name: string, bytes: Uint8Array): void {
  const draft = `${directory}/${name}.tmp`;
  const file = disk.create(draft);
  try {
    writeDraft(file, bytes, 0);
    file.sync();
  } finally {
    file.close();
  }
  disk.rename(draft, `${directory}/${name}`);
  disk.syncDirectory(directory);
}

/** Removes temporary files left behind by a crash. */
export function removeDrafts(disk: DiskPort, directory: string): void {
  for (const name of disk.list(directory)) if (name.endsWith('.tmp')) disk.remove(`${directory}/${name}`);
}
