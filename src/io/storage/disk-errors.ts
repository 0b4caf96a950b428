/** Data directory errors and their exit codes (sysexits). See raft.md 11.6, and "Exit codes" in process.md. */
import { FunkError } from '../../base/errors.ts';
import { isOutOfDescriptors } from '../../model/node/exit-codes.ts';
import { shellWord } from '../../model/text/printed-text.ts';
import { REJOIN_ADVICE } from '../../model/text/recovery-advice.ts';

/** 65 means damaged or lost data, 70 a bug, 74 a disk failure, and 78 invalid settings or a locked directory. */
export type StorageExitCode = 65 | 70 | 74 | 78;

/** The base class of the errors of a data directory. */
export abstract class StorageError extends FunkError {
  abstract readonly exitCode: StorageExitCode;
}

/** Durable data has been modified or corrupted. The node leaves the data untouched. */
export class DamagedLogError extends StorageError {
  readonly code = 'FUNK_DAMAGED_LOG';
  readonly exitCode = 65;
  readonly file: string;
  readonly offset: number;
  readonly what: string;

  constructor(file: string, offset: number, what: string, options?: ErrorOptions) {
    // Offset 0 also stands for problems with the whole file, such as a missing one.
    const problem = offset === 0 ? `cannot use ${file}` : `${file} is damaged at byte ${offset}`;
    super(`${problem}: ${what}. The data was left in place. ${REJOIN_ADVICE}.`, options);
    this.file = file;
    this.offset = offset;
    this.what = what;
  }
}

/** The directory belongs to a cluster member but its log is missing, so the member would forget its votes. */
export class DataLostError extends StorageError {
  readonly code = 'FUNK_DATA_LOST';
  readonly exitCode = 65;
  readonly directory: string;

  constructor(directory: string) {
    super(
      `${directory} belongs to a cluster member, but contains neither a log nor a snapshot. If the log is on another ` +
        `disk (--wal-dir), mount it. Otherwise, its votes and acknowledged entries have been lost. ${REJOIN_ADVICE}.`,
    );
    this.directory = directory;
  }
}

/** The error codes for a full device and for an exceeded user quota. */
const FULL: readonly string[] = ['ENOSPC', 'EDQUOT'];

/** Returns the remedy for a file in a data directory that belongs to another user. */
export function permissionAdvice(path: string): string {
  const directory = /^(.+)\/(?:(?:wal|snap)(?:\/[^/]+)?|IDENTITY|CLUSTER|LOCK)$/.exec(path)?.[1];
  return (
    "run this as the node's usual user; if the node was once started with sudo, give its files back to that user: " +
    `sudo chown -R USER ${directory === undefined ? 'DATA_DIR' : shellWord(directory)}`
  );
}

/** How fsync(2) reports that a file system does not implement it, usually only for directories. */
const CANNOT_SYNC: readonly string[] = ['EINVAL', 'ENOTSUP', 'ENOSYS'];

function explainErrno(operation: string, errno: string, path: string): string {
  if (operation.startsWith('sync') && CANNOT_SYNC.includes(errno))
    return (
      `${errno}: this file system cannot sync it, so a power cut could lose acknowledged writes; ` +
      "put the data directory on a local disk, and not in a virtual machine's shared folder"
    );
  if (errno === 'EACCES') return `${errno}: permission denied; ${permissionAdvice(path)}`;
  if (errno === 'ENOENT') return `${errno}: it does not exist, or has been deleted`;
  if (FULL.includes(errno)) return `${errno}: no space left; free disk space`;
  if (!isOutOfDescriptors(errno)) return errno;
  const remedy =
    errno === 'EMFILE'
      ? 'the process is out of file descriptors; raise ulimit -n or LimitNOFILE'
      : 'the system is out of file descriptors';
  return `${errno}: ${remedy}`;
}

/** A system call failed. The store accepts no further requests, and the node must stop. */
export class DiskFailedError extends StorageError {
  readonly code = 'FUNK_DISK_FAILED';
  readonly exitCode = 74;
  readonly operation: string;
  readonly path: string;
  /** The system error code, such as `EIO` or `ENOSPC`. */
  readonly errno: string;

  constructor(operation: string, path: string, errno: string, options?: ErrorOptions) {
    super(`${operation} of ${path} failed: ${explainErrno(operation, errno, path)}`, options);
    this.operation = operation;
    this.path = path;
    this.errno = errno;
  }
}

/**
 * Returns true if the device is full or the quota is exceeded, and the state of all data is still known. A failed sync
 * does not qualify, because it leaves the disk in an unknown state and the store cannot continue (raft.md 11.6).
 */
export function isDiskFull(error: unknown): error is DiskFailedError {
  return error instanceof DiskFailedError && FULL.includes(error.errno) && !error.operation.startsWith('sync');
}

/**
 * There is not enough space for a snapshot or a segment. Nothing was changed, and the store keeps running. Free up
 * space and try again.
 */
export class StorageFullError extends StorageError {
  readonly code = 'FUNK_STORAGE_FULL';
  readonly exitCode = 74;
  readonly path: string;

  constructor(path: string, options?: ErrorOptions) {
    super(`no space left on the device for ${path}`, options);
    this.path = path;
  }
}

/** The request was rejected without changing anything, and the store keeps running. */
export class StoreRefusedError extends StorageError {
  readonly code = 'FUNK_STORE_REFUSED';
  readonly exitCode = 70;
}

/** The store was closed before the request completed. */
export class StoreClosedError extends StorageError {
  readonly code = 'FUNK_STORE_CLOSED';
  readonly exitCode = 70;

  constructor() {
    super('the log store is closed');
  }
}

/** The thread that writes the log exited because of a bug. The store cannot continue. */
export class StoreBrokenError extends StorageError {
  readonly code = 'FUNK_STORE_BROKEN';
  readonly exitCode = 70;
}

/** The directory is locked by another running node. */
export class DirectoryLockedError extends StorageError {
  readonly code = 'FUNK_DIRECTORY_LOCKED';
  readonly exitCode = 78;
  readonly directory: string;

  constructor(directory: string, holder: string) {
    super(`data directory ${directory} is locked by another running node${holder}. Give each node its own directory.`);
    this.directory = directory;
  }
}

/** None of the locking methods works for this directory. A node never runs in a directory that it has not locked. */
export class FlockUnusableError extends StorageError {
  readonly code = 'FUNK_FLOCK_UNUSABLE';
  readonly exitCode = 78;
}

/** The directory belongs to another node, another cluster, or a newer version of the program. Nothing was changed. */
export class IdentityMismatchError extends StorageError {
  readonly code = 'FUNK_IDENTITY_MISMATCH';
  readonly exitCode = 78;
}

/** The directory cannot be created, read or written. */
export class DirectoryUnusableError extends StorageError {
  readonly code = 'FUNK_DIRECTORY_UNUSABLE';
  readonly exitCode = 78;
  readonly directory: string;

  constructor(directory: string, why: string, options?: ErrorOptions) {
    super(`data directory ${directory} cannot be used: ${why}`, options);
    this.directory = directory;
  }
}
