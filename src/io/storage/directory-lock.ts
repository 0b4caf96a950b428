/**
 * The lock on a data directory, which is released when the process exits. A PID file is not sufficient, because two
 * processes could both decide that it is stale. See raft.md 11.1.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { checkCall, text } from '../../base/arguments.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { fileLockHolder, lastLockHolder, tryFileLock } from '../platform/file-lock.ts';
import { type FileLock, LockingUnavailableError } from '../platform/lock-file.ts';
import { DirectoryUnusableError, FlockUnusableError, permissionAdvice } from './disk-errors.ts';

const RETRY_MS = 100;

export class DirectoryLock {
  readonly path: string;
  #lock: FileLock | undefined;

  /**
   * Acquires the lock. Returns undefined if another process holds it for longer than `waitSeconds`. If `waitSeconds` is
   * 0, it does not wait.
   */
  static async take(path: string, waitSeconds = 0): Promise<DirectoryLock | undefined> {
    const until = performance.now() + waitSeconds * 1_000;
    for (;;) {
      const lock = await tryFileLock(path).catch((cause: unknown) => {
        if (cause instanceof LockingUnavailableError) throw toFlockUnusable(cause);
        const advice = (cause as NodeJS.ErrnoException).code === 'EACCES' ? `; ${permissionAdvice(path)}` : '';
        throw new DirectoryUnusableError(path, `its lock file cannot be opened: ${errorMessage(cause)}${advice}`, {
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

/** Returns a suffix for messages, such as ` (process 123)`, or an empty string if the holder is unknown. */
export function lockHolder(path: string): string {
  const pid = lastLockHolder(path);
  return pid === undefined ? '' : ` (process ${pid})`;
}

/**
 * Returns the PID of the process that has locked this data directory, as seen in that process's own PID namespace.
 * Returns undefined if the directory is not locked.
 * @throws {StorageError} if this machine cannot lock files.
 */
export async function runningProcess(directory: string): Promise<number | undefined> {
  checkCall({ directory: text }, directory);
  return fileLockHolder(`${directory}/LOCK`).catch((cause: unknown) => {
    throw cause instanceof LockingUnavailableError ? toFlockUnusable(cause) : cause;
  });
}

function toFlockUnusable(cause: LockingUnavailableError): FlockUnusableError {
  return new FlockUnusableError(`failed to lock the data directory: ${cause.message}`, { cause });
}
