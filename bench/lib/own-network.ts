/**
 * Runs a benchmark in its own network namespace, so that no packet leaves the machine, other programs' packets are not
 * counted, and mDNS does not discover the clusters of other benchmarks or tests. Creating a namespace requires root.
 * Without it, the benchmark uses the host's loopback interface.
 */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { print } from './report.ts';

const INSIDE = 'BENCH_OWN_NETWORK';
const SCRIPT = 'ip link set lo up && exec "$0" "$@"';

export const isOwnNetwork: boolean = process.env[INSIDE] === '1';

/**
 * Runs `bench` in its own network namespace. The process re-executes itself inside the namespace, and exits with the
 * child's exit code.
 */
export async function inOwnNetwork(bench: () => Promise<void>): Promise<void> {
  if (isOwnNetwork || process.getuid?.() !== 0) {
    if (!isOwnNetwork) print("not root: using the machine's loopback interface, which may carry other traffic");
    await bench();
    return;
  }
  const words = ['--net', 'sh', '-c', SCRIPT, process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const inside = spawn('unshare', words, { stdio: 'inherit', env: { ...process.env, [INSIDE]: '1' } });
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => inside.kill(signal));
  // An earlier signal handler may exit before these run.
  process.on('exit', () => inside.kill());
  process.exitCode = await new Promise<number>((resolve, reject) => {
    inside.once('error', reject);
    inside.once('exit', (code) => resolve(code ?? 1));
  });
}

export interface Traffic {
  readonly bytes: number;
  readonly packets: number;
}

/** Returns the total traffic on the loopback interface so far, including link-layer headers (14 bytes per packet). */
export function loopbackTraffic(): Traffic {
  const line = readFileSync('/proc/net/dev', 'latin1')
    .split('\n')
    .find((row) => row.trim().startsWith('lo:'));
  const columns = (line ?? 'lo:').trim().slice('lo:'.length).trim().split(/\s+/).map(Number);
  return { bytes: columns[8] ?? 0, packets: columns[9] ?? 0 };
}
