/**
 * Removes a lock file left by a process that used `flock`, so that a socket lock can take over its path. The file must
 * not be removed while a process holds it, and a process may open it at any moment. The file is therefore first
 * replaced atomically with a link that cannot be opened. It is then tested, and restored if it is in use. A second
 * socket lock ensures that only one process does this at a time.
 */
import * as fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { isOpenForWriting } from './open-writers.ts';
import { clearSocketLock, lockWithSocket } from './socket-lock.ts';
import { ignoring } from './system-error.ts';

/** The target of the symbolic link. Its directory does not exist, so `O_CREAT` fails too. */
const PLACEHOLDER = 'funknode-lock/conversion';
const WAIT_MS = 20;

export function isBeingConverted(path: string): boolean {
  return ignoring(['ENOENT', 'EINVAL'], () => fs.readlinkSync(path)) === PLACEHOLDER;
}

/**
 * Removes the lock file if it is unused. Returns `held` if a process holds the file. Otherwise, the caller must check
 * the path again.
 */
export function removeLockFile(path: string): Promise<'held' | 'retry'> {
  return exclusively(path, (saved) => {
    if (fs.lstatSync(path, { throwIfNoEntry: false })?.isDirectory() !== false) return 'retry';
    if (isOpenForWriting(path)) return 'held';
    fs.linkSync(path, saved);
    fs.symlinkSync(PLACEHOLDER, `${saved}.tmp`);
    fs.renameSync(`${saved}.tmp`, path);
    if (isOpenForWriting(saved, path)) return 'held';
    fs.unlinkSync(path);
    return 'retry';
  });
}

/** Waits briefly for a conversion in progress, or rolls back one that a killed process left unfinished. */
export function settleConversion(path: string): Promise<'retry'> {
  return exclusively(path, () => 'retry');
}

async function exclusively<T>(path: string, work: (saved: string) => T): Promise<T | 'retry'> {
  const guardPath = `${path}.guard`;
  const saved = `${path}.saved`;
  const guard = (await clearSocketLock(guardPath)) ? await lockWithSocket(guardPath) : 'retry';
  if (guard === 'retry') return sleep(WAIT_MS, guard);
  const restore = (): void => {
    if (isBeingConverted(path)) {
      // A copy of the directory may contain the link but not the saved file.
      if (fs.existsSync(saved)) fs.renameSync(saved, path);
      else fs.unlinkSync(path);
    }
    for (const leftover of [saved, `${saved}.tmp`]) ignoring(['ENOENT'], () => fs.unlinkSync(leftover));
  };
  try {
    restore();
    try {
      return work(saved);
    } finally {
      restore();
    }
  } finally {
    guard.release();
  }
}
