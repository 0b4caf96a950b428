/**
 * Detects whether a lock file is held, on Linux systems without the `flock` program. The holder has the file open for
 * writing, and execve(2) fails with ETXTBSY on such a file regardless of which container the holder runs in. /proc is
 * not sufficient, because it hides the processes and locks of other containers.
 */
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { resolve } from 'node:path';
import { LOCK_FILE_MODE, LockingUnavailableError } from './lock-file.ts';
import { hasCode, ignoring } from './system-error.ts';

const EXECUTABLE_MODE = 0o700;

/**
 * Returns whether any process has the file open for writing. If `path` is another link to the lock file, `name` is the
 * path to show in messages. Throws `LockingUnavailableError` if the test does not work in this environment.
 */
export function isOpenForWriting(path: string, name: string = path): boolean {
  const stats = fs.statSync(path, { throwIfNoEntry: false });
  const content = ignoring(['ENOENT', 'EISDIR'], () => fs.readFileSync(path, 'latin1'));
  if (stats === undefined || content === undefined) return false;
  // If the file is not a binary, the C library runs it as a shell script. The file must therefore belong to this user
  // and contain only a PID.
  if (stats.uid !== process.geteuid?.() || !/^\d*\n?$/.test(content) || !detectsWriters(path))
    throw new LockingUnavailableError(
      `without the program \`flock\`, this node cannot tell whether another node still holds ${name}: delete that file if no other node is using the directory, or install util-linux`,
    );
  ignoring(['ENOENT'], () => fs.chmodSync(path, EXECUTABLE_MODE));
  const error = execute(path);
  if (error === undefined || hasCode(error, ['ENOEXEC', 'ENOENT'])) return false;
  // EACCES means that another process has just found a writer and reset the mode, or has replaced the file with its own
  // lock.
  if (!hasCode(error, ['ETXTBSY', 'EACCES'])) throw error;
  if (hasCode(error, ['ETXTBSY'])) ignoring(['ENOENT'], () => fs.chmodSync(path, LOCK_FILE_MODE));
  return true;
}

/** Returns false on a `noexec` mount and on the few kernels that do not report ETXTBSY. */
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
