/** File operations that behave differently on Windows. All functions throw the underlying system error. */
import * as fs from 'node:fs';
import { rename } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasCode } from './system-error.ts';

/** On Windows, a rename fails with these codes while another program, such as a virus scanner, has the target open. */
const IN_USE: readonly string[] = ['EPERM', 'EACCES', 'EBUSY'];
const RENAME_BACKOFF_MS: readonly number[] = [5, 10, 20, 40, 80, 160, 320, 640];

/** Windows flushes a directory only through a handle with write access; POSIX cannot open a directory for writing. */
export function directorySyncFlags(): 'r' | 'r+' {
  return process.platform === 'win32' ? 'r+' : 'r';
}

/**
 * Returns true if the error means that Windows cannot flush this directory at all, for example because it is on a
 * network share or is read-only for the user.
 */
export function isDirectorySyncUnsupported(error: unknown): boolean {
  return process.platform === 'win32' && hasCode(error, ['EPERM', 'EISDIR', 'EINVAL', 'ENOTSUP']);
}

export function renameSync(from: string, to: string): void {
  for (let attempt = 0; ; attempt++) {
    try {
      fs.renameSync(from, to);
      return;
    } catch (error) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, renameBackoffMs(error, attempt));
    }
  }
}

/** Works like {@link renameSync}, but does not block the event loop. */
export async function renameAsync(from: string, to: string): Promise<void> {
  for (let attempt = 0; ; attempt++) {
    try {
      return await rename(from, to);
    } catch (error) {
      await sleep(renameBackoffMs(error, attempt));
    }
  }
}

/** Returns the delay before the next attempt, or rethrows the error if the rename must not be retried. */
function renameBackoffMs(error: unknown, attempt: number): number {
  const backoffMs = RENAME_BACKOFF_MS[attempt];
  if (process.platform !== 'win32' || !hasCode(error, IN_USE) || backoffMs === undefined) throw error;
  return backoffMs;
}

/**
 * Creates a link to a directory. `target` must be absolute. On Windows, the link is a junction, because creating
 * symbolic links requires special privileges.
 */
export function linkDirectory(target: string, link: string): void {
  fs.symlinkSync(target, link, process.platform === 'win32' ? 'junction' : 'dir');
}

/**
 * Returns whether other users can access the file. Always returns false on Windows, where ACLs control access and every
 * writable file has mode 0666.
 */
export function isAccessibleToOthers(path: string): boolean {
  return process.platform !== 'win32' && (fs.statSync(path).mode & 0o077) !== 0;
}

/**
 * Returns whether the file is shared only with a group of this Kubernetes pod. Whenever the kubelet mounts a volume
 * for a pod with `fsGroup`, it lets that group read and write every file, and adds the pod's processes to the group.
 */
export function isSharedWithPodGroup(path: string): boolean {
  if (process.env['KUBERNETES_SERVICE_HOST'] === undefined) return false;
  const { mode, gid } = fs.statSync(path);
  return (mode & 0o007) === 0 && process.getgroups?.().includes(gid) === true;
}

/** Returns true if a regular file's mode lets all users read it. It is always false on Windows. */
export function isReadableByAll(path: string): boolean {
  const stats = process.platform === 'win32' ? undefined : fs.statSync(path, { throwIfNoEntry: false });
  return stats?.isFile() === true && (stats.mode & 0o004) !== 0;
}
