/** Finds the names under which other machines know this one, without a DNS lookup, which can take seconds. */
import { hostname } from 'node:os';
import { readKernelFile } from './kernel-files.ts';

/** Returns the host name, its aliases in `/etc/hosts`, and its qualified forms in the search domains, in lowercase. */
export function machineNames(
  own: string = hostname(),
  hosts: string = readKernelFile('/etc/hosts'),
  resolver: string = readKernelFile('/etc/resolv.conf'),
): string[] {
  const name = own.toLowerCase();
  const aliases = linesOf(hosts).flatMap(([, ...names]) => (names.includes(name) ? names : []));
  const domains = linesOf(resolver).flatMap(([key, ...values]) => (key === 'search' || key === 'domain' ? values : []));
  return [...new Set([name, ...aliases, ...domains.map((domain) => `${name}.${domain}`.replace(/\.+$/, ''))])];
}

function linesOf(file: string): string[][] {
  return file
    .toLowerCase()
    .split('\n')
    .map((line) => line.replace(/#.*/, '').trim().split(/\s+/));
}
