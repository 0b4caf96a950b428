/**
 * An exclusive lock that the kernel releases when the process exits. Node.js has no `flock`, so each platform uses its
 * own method:
 *
 * - macOS, BSD and Windows use an `open` flag (`exclusive-open.ts`).
 * - Linux uses the `flock` program, as versions 0.1.0 and 0.2.0 do (`flock-program.ts`).
 * - Linux without `flock` uses a listening Unix socket (`socket-lock.ts`).
 *
 * On Linux, the lock's path is a file for `flock` and a directory for the socket. It cannot be both, so the two methods
 * are mutually exclusive.
 */
import * as fs from 'node:fs';
import { canOpenExclusively, exclusiveHolder, openExclusively } from './exclusive-open.ts';
import { findFlock, flockHolder, lockWithFlock } from './flock-program.ts';
import { isBeingConverted, removeLockFile, settleConversion } from './lock-conversion.ts';
import { type FileLock, LockingUnavailableError, recordedPid } from './lock-file.ts';
import { isOpenForWriting } from './open-writers.ts';
import { clearSocketLock, lockWithSocket, socketHolder, socketPid } from './socket-lock.ts';

/**
 * The maximum number of attempts, after which the lock is considered held. A retry is needed only when another process
 * changes the lock concurrently.
 */
const ATTEMPTS_MAX = 100;

/**
 * Tries to acquire the lock. Returns undefined if it is already held, even by this process. Rejects with
 * `LockingUnavailableError` or the underlying system error.
 */
export async function tryFileLock(path: string): Promise<FileLock | undefined> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const result = await tryOnce(path);
    if (result !== 'retry') return result === 'held' ? undefined : result;
  }
  return undefined;
}

async function tryOnce(path: string): Promise<FileLock | 'held' | 'retry'> {
  if (isDirectory(path)) return (await clearSocketLock(path)) ? 'retry' : 'held';
  if (process.platform === 'linux' && isBeingConverted(path)) return settleConversion(path);
  const opened = canOpenExclusively() ? openExclusively(path) : 'ignored';
  if (opened !== 'ignored') return opened;
  const flock = findFlock();
  if (flock !== undefined) return lockWithFlock(flock, path);
  if (process.platform === 'linux') return fs.existsSync(path) ? removeLockFile(path) : lockWithSocket(path);
  throw new LockingUnavailableError(`this runtime cannot lock files on ${process.platform}: use Node.js`);
}

/**
 * Returns the PID of the lock's holder, as seen in the holder's own PID namespace, or undefined if the lock is free.
 */
export async function fileLockHolder(path: string): Promise<number | undefined> {
  if (!fs.existsSync(path)) return undefined;
  if (isDirectory(path)) return socketHolder(path);
  if (canOpenExclusively()) return exclusiveHolder(path);
  const flock = findFlock();
  if (flock !== undefined) return flockHolder(flock, path);
  return isOpenForWriting(path) ? recordedPid(path) : undefined;
}

/**
 * Returns the PID of the lock's last holder, which may have exited, or undefined if it cannot be read. Use it only in
 * messages.
 */
export function lastLockHolder(path: string): number | undefined {
  try {
    return isDirectory(path) ? socketPid(path) : recordedPid(path);
  } catch {
    // A read error must not replace the error that the caller is about to report.
    return undefined;
  }
}

function isDirectory(path: string): boolean {
  return fs.lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
}
