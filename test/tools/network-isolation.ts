/**
 * Gives each test file its own network namespace where the machine allows it (Linux, as root). In a shared network,
 * one file can take a port that another is about to bind, and a node that redials a failed member's address can join
 * another file's cluster.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { ROOT } from './source-tree.ts';

/** The path of the runner's network namespace. It is set only if test files are isolated. */
export const HOST_NETWORK = 'ISOLATION_HOST_NETWORK';

/** Called by the runner. `run()` of node:test starts each file with `process.execPath`, which this replaces. */
export function isolateTestFiles(): void {
  if (process.platform !== 'linux') return;
  const hostNetwork = `/proc/${process.pid}/ns/net`;
  const probe = ['--net', 'sh', '-c', `ip link set lo up && nsenter --net=${hostNetwork} true`];
  if (spawnSync('unshare', probe, { stdio: 'ignore' }).status !== 0) return;
  process.env[HOST_NETWORK] = hostNetwork;
  process.env['ISOLATION_NODE'] = process.execPath;
  process.execPath = join(ROOT, 'test', 'tools', 'isolated-node.sh');
}

/** Returns the program and arguments that run npm where it can reach the package registry. */
export function npmOnline(args: readonly string[]): [program: string, args: string[]] {
  const hostNetwork = process.env[HOST_NETWORK];
  return hostNetwork === undefined ? ['npm', [...args]] : ['nsenter', [`--net=${hostNetwork}`, 'npm', ...args]];
}
