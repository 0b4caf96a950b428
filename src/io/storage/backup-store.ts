/**
 * Writes backups to files. A backup is written under a temporary name, read back for verification, and then renamed.
 * See raft.md 14, R-5.
 */
import { type Check, checkCall, kind, text } from '../../base/arguments.ts';
import { randomBytes } from 'node:crypto';
import { link, open, stat, unlink } from 'node:fs/promises';
import { existsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { DecodeError, FunkError } from '../../base/errors.ts';
import { logOfCopy, recoveredState, shardMapVersionOf } from '../../core/cluster/cluster.ts';
import { type BackupFile, decodeBackup, type ScannedBackup, scanBackup } from '../../wire/raft/backup-file.ts';
import { FormatFault } from '../../wire/raft/format-fault.ts';
import { DiskFailedError } from './disk-errors.ts';
import { windowsOf } from './disk-snapshots.ts';
import { syncDirectory } from './durable-files.ts';
import { SystemDisk } from './system-disk.ts';
import { renameAsync } from '../platform/files.ts';
import { errnoOf } from '../platform/system-error.ts';

/** The file is not a complete backup, or has an unknown format. */
export class BadBackupError extends FunkError {
  readonly code = 'FUNK_BAD_BACKUP';
  readonly exitCode = 65;
}

/** The backup file already exists. Nothing was written. */
export class BackupExistsError extends FunkError {
  readonly code = 'FUNK_BACKUP_EXISTS';
  readonly exitCode = 1;
  constructor(path: string) {
    super(`${path} already exists, and a backup never overwrites a file: choose another name`);
  }
}

const READ_BYTES_MAX: number = 2 ** 30;

const PIECES: Check = kind(
  'an iterable of byte chunks',
  (value) => typeof value === 'object' && value !== null && (Symbol.iterator in value || Symbol.asyncIterator in value),
);

/**
 * Verifies all checksums of a backup file, and checks that a cluster can be created from it. Rejects with
 * `BadBackupError` or `DiskFailedError`.
 */
export async function verifyBackup(path: string): Promise<BackupFile> {
  checkCall({ path: text }, path);
  const bytes = await attempt('reading', path, () => readLargeFile(path));
  return requireUsable(path, decodeBackup(bytes), (backup) => recoveredState(logOfCopy(backup)).shardMapVersion);
}

/** A backup's description, with only the size of its image. */
export interface BackupSummary extends Omit<BackupFile, 'image'> {
  readonly image: { readonly length: number };
}

/**
 * Like {@link verifyBackup}, but never has the file in memory. Without `keepsKeys`, it needs no memory for the store
 * either: it decodes every key, but does not compare the result with the store's digest.
 */
export function verifyInParts(path: string, { keepsKeys }: { readonly keepsKeys: boolean }): BackupSummary {
  const file = new SystemDisk().openToRead(path);
  try {
    const backup = scanBackup(windowsOf(file), file.size());
    return requireUsable(path, backup, ({ image }) => shardMapVersionOf(image, keepsKeys));
  } finally {
    file.close();
  }
}

/**
 * Verifies a backup, and passes it to `use`, which reads the image from the file. Decoding that image checks the store's
 * digest, so the store is loaded only once. Rejects like {@link verifyBackup}, or with the error of `use`.
 */
export async function withBackupInParts<T>(
  path: string,
  use: (backup: BackupFile | ScannedBackup) => Promise<T>,
): Promise<T> {
  // A pipe can be read only once.
  if (!(await attempt('reading', path, () => stat(path))).isFile()) return await use(await verifyBackup(path));
  const file = new SystemDisk().openToRead(path);
  try {
    const scanned = scanBackup(windowsOf(file), file.size());
    return await use(requireUsable(path, scanned, ({ image }) => shardMapVersionOf(image, false)));
  } catch (cause) {
    throw cause instanceof DecodeError ? unusableState(path, cause) : cause;
  } finally {
    file.close();
  }
}

function unusableState(path: string, cause: DecodeError): BadBackupError {
  return new BadBackupError(`the state in ${path} cannot be used: ${cause.message}`, { cause });
}

function requireUsable<T extends BackupSummary>(
  path: string,
  backup: T | FormatFault | 'newer',
  readMapVersion: (backup: T) => number,
): T {
  if (backup === 'newer') throw new BadBackupError(`${path} was written by a newer version of funknode`);
  if (backup instanceof FormatFault)
    throw new BadBackupError(`${path} is not a valid backup (error at byte ${backup.offset}): ${backup.reason}`);
  try {
    const version = readMapVersion(backup);
    if (version !== backup.mapVersion)
      throw new DecodeError(`its header specifies shard map ${backup.mapVersion}, but it contains map ${version}`);
  } catch (cause) {
    if (!(cause instanceof DecodeError)) throw cause;
    throw unusableState(path, cause);
  }
  return backup;
}

/** A backup of up to this size can be loaded beside a running node, even on a small machine. */
const LOADED_BYTES_MAX: number = 16 * 1024 * 1024;

/** Like {@link storeBackup}, but skips the digest of a large store, so that it fits beside a running node. */
export function storeInParts(
  path: string,
  pieces: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
): Promise<BackupSummary> {
  return storeVerified(path, pieces, (draft) =>
    verifyInParts(draft, { keepsKeys: statSync(draft).size <= LOADED_BYTES_MAX }),
  );
}

/**
 * Writes a backup file and verifies it. Rejects with `BackupExistsError`, `BadBackupError`, `DiskFailedError`, or the
 * error thrown by `pieces`. No file is left behind on failure.
 */
export async function storeBackup(
  path: string,
  pieces: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
): Promise<BackupFile> {
  checkCall({ path: text, pieces: PIECES }, path, pieces);
  return await storeVerified(path, pieces, verifyBackup);
}

/** Writes a file that gets its name only after `verify` has accepted it. Rejects like {@link storeBackup}. */
export async function storeVerified<T>(
  path: string,
  pieces: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  verify: (draft: string) => T | Promise<T>,
): Promise<T> {
  if (existsSync(path)) throw new BackupExistsError(path);
  const draft = `${path}.${randomBytes(4).toString('hex')}.part`;
  const file = await attempt('creating', draft, () => open(draft, 'wx', 0o600));
  try {
    try {
      for await (const piece of pieces) await attempt('writing', draft, () => file.writeFile(piece));
      await attempt('syncing', draft, () => file.sync());
    } finally {
      await file.close();
    }
    const verified = await verify(draft);
    await publish(draft, path);
    return verified;
  } finally {
    await unlink(draft).catch(() => undefined);
  }
}

/**
 * Prefers a hard link, which fails atomically if the name exists. Falls back to a rename, because not every file system
 * supports links.
 */
async function publish(draft: string, path: string): Promise<void> {
  try {
    await link(draft, path);
  } catch (error) {
    if (errnoOf(error) === 'EEXIST' || existsSync(path)) throw new BackupExistsError(path);
    await attempt('renaming', draft, () => renameAsync(draft, path));
  }
  await attempt('syncing', path, () => syncDirectory(dirname(path)));
}

/** Works like `readFile`, which rejects files of 2 GiB or more. */
async function readLargeFile(path: string): Promise<Uint8Array> {
  const file = await open(path);
  try {
    const { size } = await file.stat();
    if (size <= READ_BYTES_MAX) return await file.readFile();
    const bytes = new Uint8Array(size);
    let at = 0;
    for (let count = 1; count > 0 && at < size; at += count)
      count = (await file.read(bytes.subarray(at, at + READ_BYTES_MAX))).bytesRead;
    return bytes.subarray(0, at);
  } finally {
    await file.close();
  }
}

async function attempt<T>(operation: string, path: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    throw new DiskFailedError(operation, path, errnoOf(cause), { cause });
  }
}
