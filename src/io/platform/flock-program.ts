/**
 * Locks a file with the `flock` program, which takes the lock on an inherited descriptor. The lock belongs to the open
 * file, so it outlives the program. Only `-n` and `-x` are used, which both util-linux and BusyBox support.
 */
import { spawn } from 'node:child_process';
import * as fs from 'node:fs';
import { delimiter, dirname, isAbsolute, join } from 'node:path';
import { type FileLock, holdLockFile, LOCK_FILE_MODE, LockingUnavailableError, recordedPid } from './lock-file.ts';
import { ignoring } from './system-error.ts';

/** The exit code when the lock is held. BusyBox uses the same code for usage errors, but then also prints a message. */
const CONFLICT = 1;
const STDERR_CHARS_MAX = 200;
const BIGINT = { bigint: true } as const;
/** The path that libuv searches for programs when `PATH` is not set. */
const DEFAULT_PATH = '/usr/local/bin:/bin:/usr/bin';

/** Returns the path of the `flock` program, if it is installed. */
export function findFlock(): string | undefined {
  return (process.env['PATH'] ?? DEFAULT_PATH)
    .split(delimiter)
    .filter((directory) => isAbsolute(directory))
    .map((directory) => join(directory, 'flock'))
    .find((program) => fs.existsSync(program));
}

export async function lockWithFlock(program: string, path: string): Promise<FileLock | 'held' | 'retry'> {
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
export async function flockHolder(program: string, path: string): Promise<number | undefined> {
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
    const child = spawn(program, ['-n', '-x', '3'], { stdio: ['ignore', 'ignore', 'pipe', fd] });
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
