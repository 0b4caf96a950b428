/**
 * Detects the holder of a lock file on Linux without the program `flock`. The holder has the file open for writing, and execve(2) fails with
 * ETXTBSY on such a file, whichever container the holder runs in. /proc would not do: it hides other containers' processes and their locks.
 */
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { resolve } from 'node:path';
import { LOCK_FILE_MODE, LockingUnavailableError } from './lock-file.ts';
import { hasCode, ignoring } from './system-error.ts';

const EXECUTABLE_MODE = 0o700;

/** `name` is the lock file for messages, if `path` is another link to it. Throws `LockingUnavailableError` if the test does not work here. */
export function isOpenForWriting(path: string, name: string = path): boolean {
  const stats = fs.statSync(path, { throwIfNoEntry: false });
  const content = ignoring(['ENOENT', 'EISDIR'], () => fs.readFileSync(path, 'latin1'));
  if (stats === undefined || content === undefined) return false;
  // The C library passes a file that is not a program to the shell, so it must be this user's file and contain only a pid.
  if (stats.uid !== process.geteuid?.() || !/^\d*\n?$/.test(content) || !detectsWriters(path))
    throw new LockingUnavailableError(
      `without the program \`flock\`, this node cannot tell whether another node still holds ${name}: delete that file if no other node runs on the directory, or install util-linux`,
    );
  ignoring(['ENOENT'], () => fs.chmodSync(path, EXECUTABLE_MODE));
  const error = execute(path);
  if (error === undefined || hasCode(error, ['ENOEXEC', 'ENOENT'])) return false;
  // EACCES: another process has just found a writer and reset the mode, or has replaced the file with its own lock.
  if (!hasCode(error, ['ETXTBSY', 'EACCES'])) throw error;
  if (hasCode(error, ['ETXTBSY'])) ignoring(['ENOENT'], () => fs.chmodSync(path, LOCK_FILE_MODE));
  return true;
}

/** False on a `noexec` mount and on the few kernels without ETXTBSY. */
function detectsWriters(path: string): boolean {
  const sample = `${path}.${randomBytes(6).toString('hex')}`;
  const fd = fs.openSync(sample, 'wx', EXECUTABLE_MODE);
  try {
    return hasCode(execute(sample), ['ETXTBSY']);
  } finally {
    fs.closeSync(fd);
    fs.unlinkSync(sample);
  }
}

function execute(path: string): Error | undefined {
  return spawnSync(resolve(path), { stdio: 'ignore', env: { PATH: '/dev/null' } }).error ?? undefined;
}
