/**
 * Identifies this process, so that another process on the same machine can determine with certainty that it has exited.
 */
import { hash } from 'node:crypto';
import { readFileSync, readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { hasCode } from './system-error.ts';

export interface LocalProcesses {
  /** Returns this process's ID, or an empty string if the process cannot be identified. */
  ownId(): string;
  /** Returns true only if `id` identifies a process on this machine and its PID is not currently in use. */
  hasEnded(id: string): boolean;
}

/**
 * Creates a `LocalProcesses`. `address` returns the local node's gossip address, which helps to identify the machine.
 * Host names need not be unique, and a cloned machine may duplicate every other identifier, but two machines in the
 * same cluster cannot share a gossip address.
 */
export function localProcesses(address: () => string | undefined): LocalProcesses {
  const pidSpace = readPidSpace();
  const prefix = (): string | undefined => {
    const host = address();
    if (pidSpace === undefined || host === undefined) return undefined;
    return `${hash('sha256', `${pidSpace} ${hostname()} ${host}`, 'hex').slice(0, 16)}:`;
  };
  return {
    ownId: () => prefix()?.concat(String(process.pid)) ?? '',
    hasEnded: (id) => {
      const [, machine, pid] = /^(\w+:)([1-9]\d{0,8})$/.exec(id) ?? [];
      return machine !== undefined && machine === prefix() && isUnusedPid(Number(pid));
    },
  };
}

/**
 * Returns an identifier for this process's PID namespace. Returns undefined if it cannot be determined, as in BSD jails
 * and on Linux without /proc.
 */
function readPidSpace(): string | undefined {
  if (process.platform === 'darwin' || process.platform === 'win32') return process.platform;
  if (process.platform !== 'linux') return undefined;
  try {
    return `${readFileSync('/proc/sys/kernel/random/boot_id', 'latin1')} ${readlinkSync('/proc/self/ns/pid')}`;
  } catch {
    return undefined;
  }
}

function isUnusedPid(pid: number): boolean {
  try {
    // Signal 0 only checks whether the process exists. This works on Windows too.
    process.kill(pid, 0);
    return false;
  } catch (error) {
    return hasCode(error, ['ESRCH']);
  }
}
