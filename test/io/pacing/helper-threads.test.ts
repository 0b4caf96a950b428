/** Tests which threads get a lower priority. The helpers are recognized by their work during garbage collections. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { getPriority } from 'node:os';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { ThreadReport } from './crowded-process.ts';

const PROGRAM = fileURLToPath(new URL('./crowded-process.js', import.meta.url));
const skip = process.platform === 'linux' && getPriority() < 19 ? false : 'needs Linux, and a priority to lower';

/** Runs the program on one core, and returns its threads, of which the main thread is the first. */
async function threadsAfter(connections: number, ...nodeArgs: string[]): Promise<ThreadReport[]> {
  const [, core = '0'] = /^Cpus_allowed_list:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1')) ?? [];
  const args = ['--cpu-list', core, process.execPath, '--expose-gc', ...nodeArgs, PROGRAM, String(connections)];
  const { stdout } = await promisify(execFile)('taskset', args, { timeout: 60_000 });
  return (JSON.parse(stdout) as { threads: ThreadReport[] }).threads;
}

it("lowers the priority of exactly V8's helpers when a port has 1,000 connections", { skip }, async () => {
  const [main, ...others] = await threadsAfter(1_000);
  const report = JSON.stringify(others);
  assert.equal(main?.nice, 0);
  assert.equal(others.filter(({ nice }) => nice > 0).length, 4, report);
  const working = others.filter(({ cpuMs }) => cpuMs > 3);
  assert.ok(working.length > 0 && working.every(({ nice }) => nice > 0), report);
});

it('changes no priority with fewer connections, or if the process has chosen its pool size', { skip }, async () => {
  const threads = [...(await threadsAfter(999)), ...(await threadsAfter(1_000, '--v8-pool-size=1'))];
  assert.deepEqual(new Set(threads.map(({ nice }) => nice)), new Set([0]));
});
