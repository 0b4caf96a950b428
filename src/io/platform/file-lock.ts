/**
 * An exclusive lock that the kernel releases when the process exits. Node.js has no `flock`, so each platform uses its
 * own method:
 *
 * - macOS, BSD and Windows use an `open` flag.
 * - Linux uses the `flock` program.
 * - Linux without `flock` uses a listening Unix socket (`socket-lock.ts`).
 *
 * On Linux, the lock's path is a file for `flock` and a directory for the socket. It cannot be both, so the two methods
 * are mutually exclusive.
 */
import * as fs from 'node:fs';
import { isBeingConverted, removeLockFile, settleConversion } from './lock-conversion.ts';
import { type FileLock, holdLockFile, LOCK_FILE_MODE, LockingUnavailableError, recordedPid } from './lock-file.ts';
import { isOpenForWriting } from './open-writers.ts';
import { clearSocketLock, lockWithSocket, socketHolder, socketPid } from './socket-lock.ts';
import { ignoring } from './system-error.ts';
import { spawn } from 'node:child_process';
import { delimiter, dirname, isAbsolute, join } from 'node:path';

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

// Locks a file while opening it, with libuv's `UV_FS_O_EXLOCK`. Node.js has no constant for the flag, but passes
// numeric flags through. On macOS and BSD it takes the same lock as flock(2). On Windows it opens the file without
// sharing.

/** `O_EXLOCK | O_NONBLOCK` from <fcntl.h>. */
const BSD_FLAGS: number = 0x20 | 0x4;
const FLAGS: Partial<Record<NodeJS.Platform, number>> = {
  darwin: BSD_FLAGS,
  freebsd: BSD_FLAGS,
  netbsd: BSD_FLAGS,
  openbsd: BSD_FLAGS,
  win32: 0x1000_0000,
};

function canOpenExclusively(): boolean {
  return FLAGS[process.platform] !== undefined;
}

/**
 * Opens and locks the file. Returns `ignored` if the runtime or the file system accepts the flag but does not take a
 * lock.
 */
function openExclusively(path: string): FileLock | 'held' | 'ignored' {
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

function exclusiveHolder(path: string): number | undefined {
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

// Locks a file with the `flock` program, which takes the lock on an inherited descriptor. The lock belongs to the open
// file, so it outlives the program. Only `-n` and `-x` are used, which both util-linux and BusyBox support.

/** The exit code when the lock is held. BusyBox uses the same code for usage errors, but then also prints a message. */
const CONFLICT = 1;
const STDERR_CHARS_MAX = 200;
const BIGINT = { bigint: true } as const;
/** The path that libuv searches for programs when `PATH` is not set. */
const DEFAULT_PATH = '/usr/local/bin:/bin:/usr/bin';

/** Returns the path of the `flock` program, if it is installed. */
function findFlock(): string | undefined {
  return (process.env['PATH'] ?? DEFAULT_PATH)
    .split(delimiter)
    .filter((directory) => isAbsolute(directory))
    .map((directory) => join(directory, 'flock'))
    .find((program) => fs.existsSync(program));
}

async function lockWithFlock(program: string, path: string): Promise<FileLock | 'held' | 'retry'> {
  const { O_RDWR, O_CREAT } = fs.constants;
  // These errors mean that a process without `flock` is testing, converting or taking the lock.
  const transient = fs.existsSync(dirname(path)) ? ['ETXTBSY', 'ENOENT', 'EISDIR'] : [];
  const fd = ignoring(transient, () => fs.openSync(path, O_RDWR | O_CREAT, LOCK_FILE_MODE));
  if (fd === undefined) return 'retry';
  let isLocked = false;
  try {
    if (!(await flock(program, fd))) return 'held';
    // A process without `flock` may also have removed the file.
    isLocked = fs.fstatSync(fd, BIGINT).ino === fs.statSync(path, { ...BIGINT, throwIfNoEntry: false })?.ino;
  } finally {
    if (!isLocked) fs.closeSync(fd);
  }
  return isLocked ? holdLockFile(path, fd) : 'retry';
}

/**
 * Returns the PID of the lock's holder. It tests the lock itself, because the file still contains a PID after a crash.
 */
async function flockHolder(program: string, path: string): Promise<number | undefined> {
  const fd = fs.openSync(path, 'r');
  try {
    return (await flock(program, fd)) ? undefined : recordedPid(path);
  } finally {
    fs.closeSync(fd);
  }
}

/** Runs `flock` on the descriptor. Resolves with false if the lock is already held. */
function flock(program: string, fd: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    // The other variables may contain secrets.
    const env = { PATH: process.env['PATH'] };
    const child = spawn(program, ['-n', '-x', '3'], { env, stdio: ['ignore', 'ignore', 'pipe', fd] });
    let stderr = '';
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      stderr = (stderr + text).slice(0, STDERR_CHARS_MAX);
    });
    child.once('error', (cause) => {
      reject(new LockingUnavailableError(`failed to start the program \`flock\`: ${cause.message}`, { cause }));
    });
    child.once('close', (code, signal) => {
      const [message = ''] = stderr.trim().split('\n');
      if (code === 0) resolve(true);
      else if (code === CONFLICT && message === '') resolve(false);
      else reject(new LockingUnavailableError(`\`flock\` exited with ${code ?? signal}${message && `: ${message}`}`));
    });
  });
}
