/**
 * Locks a file while opening it, with libuv's `UV_FS_O_EXLOCK`. Node.js has no constant for the flag, but passes
 * numeric flags through. On macOS and BSD it takes the same lock as flock(2). On Windows it opens the file without
 * sharing.
 */
import * as fs from 'node:fs';
import { type FileLock, holdLockFile, LOCK_FILE_MODE, recordedPid } from './lock-file.ts';
import { ignoring } from './system-error.ts';

/** `O_EXLOCK | O_NONBLOCK` from <fcntl.h>. */
const BSD_FLAGS: number = 0x20 | 0x4;
const FLAGS: Partial<Record<NodeJS.Platform, number>> = {
  darwin: BSD_FLAGS,
  freebsd: BSD_FLAGS,
  netbsd: BSD_FLAGS,
  openbsd: BSD_FLAGS,
  win32: 0x1000_0000,
};

export function canOpenExclusively(): boolean {
  return FLAGS[process.platform] !== undefined;
}

/**
 * Opens and locks the file. Returns `ignored` if the runtime or the file system accepts the flag but does not take a
 * lock.
 */
export function openExclusively(path: string): FileLock | 'held' | 'ignored' {
  const fd = tryOpen(path, fs.constants.O_RDWR | fs.constants.O_CREAT);
  if (fd === undefined) return 'held';
  let isEffective = false;
  try {
    isEffective = isLocked(path);
  } finally {
    if (!isEffective) fs.closeSync(fd);
  }
  return isEffective ? holdLockFile(path, fd) : 'ignored';
}

export function exclusiveHolder(path: string): number | undefined {
  return isLocked(path) ? recordedPid(path) : undefined;
}

function isLocked(path: string): boolean {
  const fd = tryOpen(path, fs.constants.O_RDONLY);
  if (fd !== undefined) fs.closeSync(fd);
  return fd === undefined;
}

function tryOpen(path: string, access: number): number | undefined {
  return ignoring(['EAGAIN', 'EBUSY'], () =>
    fs.openSync(path, access | (FLAGS[process.platform] ?? 0), LOCK_FILE_MODE),
  );
}
