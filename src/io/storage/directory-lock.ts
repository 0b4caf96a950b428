/** The lock of a data directory. It ends with the process; a pid file would not do, since two processes could both judge it stale. raft.md 11.1. */
import { setTimeout as delay } from 'node:timers/promises';
import { checkCall, text } from '../../base/arguments.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { fileLockHolder, lastLockHolder, tryFileLock } from '../platform/file-lock.ts';
import { type FileLock, LockingUnavailableError } from '../platform/lock-file.ts';
import { DirectoryUnusableError, FlockUnusableError } from './disk-errors.ts';

const RETRY_MS = 100;

export class DirectoryLock {
  readonly path: string;
  #lock: FileLock | undefined;

  /** Undefined when another process holds the lock for longer than `waitSeconds` (0: do not wait). */
  static async take(path: string, waitSeconds = 0): Promise<DirectoryLock | undefined> {
    const until = performance.now() + waitSeconds * 1_000;
    for (;;) {
      const lock = await tryFileLock(path).catch((cause: unknown) => {
        if (cause instanceof LockingUnavailableError) throw toFlockUnusable(cause);
        throw new DirectoryUnusableError(path, `its lock file cannot be opened: ${errorMessage(cause)}`, {
          cause,
        });
      });
      if (lock !== undefined) return new DirectoryLock(path, lock);
      if (performance.now() >= until) return undefined;
      await delay(RETRY_MS);
    }
  }

  private constructor(path: string, lock: FileLock) {
    this.path = path;
    this.#lock = lock;
  }

  release(): void {
    const lock = this.#lock;
    this.#lock = undefined;
    lock?.release();
  }
}

/** ` (process 123)`, or empty when unknown. */
export function lockHolder(path: string): string {
  const pid = lastLockHolder(path);
  return pid === undefined ? '' : ` (process ${pid})`;
}

/** The pid of the process that holds this data directory, as that process's own PID namespace numbers it; undefined when none does. */
export async function runningProcess(folder: string): Promise<number | undefined> {
  checkCall({ folder: text }, folder);
  return fileLockHolder(`${folder}/LOCK`).catch((cause: unknown) => {
    throw cause instanceof LockingUnavailableError ? toFlockUnusable(cause) : cause;
  });
}

function toFlockUnusable(cause: LockingUnavailableError): FlockUnusableError {
  return new FlockUnusableError(`failed to lock the data directory: ${cause.message}`, { cause });
}
