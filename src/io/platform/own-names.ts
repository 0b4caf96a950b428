/**
 * Finds the names of this machine that resolve to loopback here, and to its network address everywhere else. Debian,
 * Ubuntu and Raspberry Pi OS map the host name to 127.0.1.1. It reads `/etc/hosts`, because a DNS lookup of the host
 * name can take seconds, and cannot be canceled.
 */
import { hostname } from 'node:os';
import { isLoopback } from '../../model/endpoint.ts';
import { readKernelFile } from './kernel-files.ts';

export interface OwnNames {
  /** The host name, and its short or qualified form, in lower case. It is empty unless they resolve to loopback. */
  readonly names: readonly string[];
  /** The loopback address that they resolve to. */
  readonly address?: string;
}

export function ownNames(hosts: string = readKernelFile('/etc/hosts'), own: string = hostname()): OwnNames {
  const [label] = own.toLowerCase().split('.');
  for (const line of hosts.toLowerCase().split('\n')) {
    const [address = '', ...names] = line.replace(/#.*/, '').trim().split(/\s+/);
    if (!names.includes(own.toLowerCase())) continue;
    if (!isLoopback(address) || label === 'localhost') break;
    return { names: names.filter((name) => name.split('.')[0] === label), address };
  }
  return { names: [] };
}

export function isOwnName(host: string): boolean {
  return ownNames().names.includes(host.toLowerCase());
}
