/** Determines how much memory this process may use before the kernel kills it. */
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';

const CGROUP_ROOT = '/sys/fs/cgroup';

/** Returns the lowest of the machine's memory and the limits of the process, in bytes. */
export function memoryLimit(): number {
  if (process.platform === 'linux') return Math.min(totalmem(), cgroupLimit(readText));
  // Without a limit, `constrainedMemory` returns 0, undefined or a huge number, depending on the runtime.
  return Math.min(totalmem(), process.constrainedMemory?.() || Number.POSITIVE_INFINITY);
}

/**
 * Returns the lowest memory limit of this process's cgroup and its ancestors, or Infinity if there is none.
 * `process.constrainedMemory` ignores the ancestors, such as a systemd slice or a Kubernetes pod, and includes cgroup
 * v1's soft limit, which is only a reservation.
 */
export function cgroupLimit(read: (path: string) => string): number {
  let limit = Number.POSITIVE_INFINITY;
  for (const line of read('/proc/self/cgroup').split('\n')) {
    const [, controllers, path = ''] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? [];
    const isV1 = controllers?.split(',').includes('memory') === true;
    if (!isV1 && controllers !== '') continue;
    const names = path.split('/').filter((name) => name !== '');
    // In a container, the root of the mount is usually the container's own cgroup, and the path does not exist.
    for (let depth = 0; depth <= names.length; depth++) {
      const directory = [isV1 ? `${CGROUP_ROOT}/memory` : CGROUP_ROOT, ...names.slice(0, depth)].join('/');
      for (const file of isV1 ? ['memory.limit_in_bytes'] : ['memory.max', 'memory.high'])
        limit = Math.min(limit, Number(read(`${directory}/${file}`)) || Number.POSITIVE_INFINITY);
    }
  }
  return limit;
}

function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    // A cgroup without a memory controller has no such file, and a sandbox may deny access to it.
    return '';
  }
}
