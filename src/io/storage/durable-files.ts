/**
 * Creates, replaces and removes files and directories so that the change survives a power failure. A file's content is
 * durable after an fsync of the file, and its name after an fsync of its directory. The `flush` option of `writeFile`
 * does only the former.
 *
 * All functions throw the underlying system error. The write-ahead log follows the same steps through `DiskPort`, which
 * tests can simulate.
 */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { open, rm } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { directorySyncFlags, isDirectorySyncUnsupported, renameAsync, renameSync } from '../platform/files.ts';
import { hasCode } from '../platform/system-error.ts';

const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;
/**
 * A directory without read permission (mode 0711) cannot be opened, and some file systems cannot sync a directory.
 * Nothing more can be done in either case, so neither is an error.
 */
const CANNOT_SYNC: readonly string[] = ['EACCES', 'EINVAL'];

export interface DurableWriteOptions {
  /** Whether other processes may write the file concurrently. If so, the temporary file gets a unique name. */
  readonly isShared?: boolean;
}

/** Replaces the file atomically, so that after a crash it has either the old or the new content. */
export function writeDurablySync(path: string, content: string | Uint8Array, options: DurableWriteOptions = {}): void {
  const temporary = temporaryPath(path, options);
  // The mode applies only to a new file, and `wx` does not follow a symbolic link.
  fs.rmSync(temporary, { force: true });
  const fd = fs.openSync(temporary, 'wx', FILE_MODE);
  try {
    try {
      fs.writeFileSync(fd, content);
      fs.fsyncSync(fd);
    } finally {
      fs.closeSync(fd);
    }
    renameSync(temporary, path);
  } catch (error) {
    fs.rmSync(temporary, { force: true });
    throw error;
  }
  syncDirectorySync(dirname(path));
}

/** Works like {@link writeDurablySync}, but does not block the event loop. */
export async function writeDurably(
  path: string,
  content: string | Uint8Array,
  options: DurableWriteOptions = {},
): Promise<void> {
  const temporary = temporaryPath(path, options);
  await rm(temporary, { force: true });
  const file = await open(temporary, 'wx', FILE_MODE);
  try {
    try {
      await file.writeFile(content);
      await file.sync();
    } finally {
      await file.close();
    }
    await renameAsync(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
  await syncDirectory(dirname(path));
}

/** Removes a file or a directory tree, if it exists. */
export function removeDurablySync(path: string): void {
  if (fs.lstatSync(path, { throwIfNoEntry: false }) === undefined) return;
  fs.rmSync(path, { recursive: true, force: true });
  syncDirectorySync(dirname(path));
}

/** Removes a file, if it exists, without blocking the event loop. */
export async function removeDurably(path: string): Promise<void> {
  await rm(path, { force: true });
  await syncDirectory(dirname(path));
}

/** Creates the directory and any missing parent directories. */
export function makeDirectoryDurablySync(path: string, mode: number = DIRECTORY_MODE): void {
  const directory = resolve(path);
  const parent = dirname(directory);
  if (fs.statSync(directory, { throwIfNoEntry: false })?.isDirectory() === true) return;
  if (!fs.existsSync(parent)) makeDirectoryDurablySync(parent, mode);
  try {
    fs.mkdirSync(directory, { mode });
  } catch (error) {
    // Another node may create the same directory at the same time.
    if (fs.statSync(directory, { throwIfNoEntry: false })?.isDirectory() !== true) throw error;
  }
  syncDirectorySync(parent);
}

/** Syncs a directory, so that file creations, renames and removals in it are durable. */
export function syncDirectorySync(path: string): void {
  try {
    const fd = fs.openSync(path, directorySyncFlags());
    try {
      fs.fsyncSync(fd);
    } finally {
      fs.closeSync(fd);
    }
  } catch (error) {
    if (!hasCode(error, CANNOT_SYNC) && !isDirectorySyncUnsupported(error)) throw error;
  }
}

/** Works like {@link syncDirectorySync}, but does not block the event loop. */
export async function syncDirectory(path: string): Promise<void> {
  try {
    const directory = await open(path, directorySyncFlags());
    try {
      await directory.sync();
    } finally {
      await directory.close();
    }
  } catch (error) {
    if (!hasCode(error, CANNOT_SYNC) && !isDirectorySyncUnsupported(error)) throw error;
  }
}

function temporaryPath(path: string, { isShared }: DurableWriteOptions): string {
  return isShared === true ? `${path}.${randomBytes(6).toString('hex')}.tmp` : `${path}.tmp`;
}
