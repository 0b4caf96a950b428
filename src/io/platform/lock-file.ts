/** Code shared by the locking methods in `file-lock.ts`: the lock handle, and the PID recorded in a lock file. */
import * as fs from 'node:fs';
import { ignoring } from './system-error.ts';

export const LOCK_FILE_MODE = 0o600;

export interface FileLock {
  /** Releases the lock. It must be called only once. */
  release(): void;
}

/**
 * Thrown when none of the locking methods works in this environment. The message explains the cause and how to fix it.
 */
export class LockingUnavailableError extends Error {}

/**
 * Takes ownership of a descriptor that holds the lock, and records the PID. The PID is only informational, because the
 * kernel manages the lock.
 */
export function holdLockFile(path: string, fd: number): FileLock {
  try {
    fs.ftruncateSync(fd, 0);
    fs.writeSync(fd, `${process.pid}\n`, 0);
    if (pidFile(path) !== path) fs.writeFileSync(pidFile(path), `${process.pid}\n`);
  } catch (error) {
    fs.closeSync(fd);
    throw error;
  }
  return { release: () => fs.closeSync(fd) };
}

export function recordedPid(path: string): number | undefined {
  const text = ignoring(['ENOENT', 'EISDIR'], () => fs.readFileSync(pidFile(path), 'latin1')) ?? '';
  const pid = Number.parseInt(text.slice(0, 16), 10);
  return Number.isSafeInteger(pid) ? pid : undefined;
}

/**
 * Returns the path of the file that stores the PID. Windows needs a separate file, because other processes cannot read
 * a locked file.
 */
function pidFile(path: string): string {
  return process.platform === 'win32' ? `${path}.pid` : path;
}
