/**
 * The runner preloads this module in the process of each test file. The process's last output is its CPU time, which
 * includes child processes that it waited for if the system reports them. In `npm test`, the module also makes
 * fast-check generate the same cases in every run.
 */
import { readFileSync, writeSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';
import { join, relative } from 'node:path';
import { isMainThread } from 'node:worker_threads';
import { SELECTION } from '../budget.ts';
import { ROOT } from './source-tree.ts';
import { testFile } from './test-files.ts';

/** The Node.js option that loads this file. */
export const PRELOAD: string = `--import=${import.meta.url}`;
export const PROCESSOR_TIME: RegExp = /^processor_ms (\d+)$/m;
/** The duration of a clock tick, which is the unit of times in `/proc`. */
const TICK_MS = 10;
const QUICK_SEED = 1;
/** The nice value for proofs that run alongside real-process tests, which are timing-sensitive and have priority. */
const NICE = 10;

function childrenMs(): number {
  try {
    const stat = readFileSync('/proc/self/stat', 'utf8');
    // The first field after the parenthesized name is field 3. Fields 16 and 17 hold the CPU time of child processes.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return (Number(fields[13]) + Number(fields[14])) * TICK_MS;
  } catch {
    return 0; // `/proc` exists only on Linux.
  }
}

async function prepare(file: string): Promise<void> {
  process.once('exit', () => {
    const { user, system } = process.cpuUsage();
    writeSync(process.stdout.fd, `processor_ms ${Math.round((user + system) / 1_000) + childrenMs()}\n`);
  });
  if (SELECTION === 'all' || SELECTION === 'long') {
    const name = relative(ROOT, file)
      .replaceAll('\\', '/')
      .replace(/^dist\/(.*)\.js$/, '$1.ts');
    if (testFile(name, readFileSync(join(ROOT, name), 'utf8')).part === 'proofs')
      setPriority(Math.max(NICE, getPriority()));
  }
  if (SELECTION !== 'quick' || !readFileSync(file, 'utf8').includes("from 'fast-check'")) return;
  const { default: fc } = await import('fast-check');
  fc.configureGlobal({ seed: QUICK_SEED });
}

const options: string = process.env['NODE_OPTIONS'] ?? '';
if (isMainThread && options.includes(PRELOAD)) {
  // Programs that the tests start must not load this module.
  process.env['NODE_OPTIONS'] = options.replace(PRELOAD, '').trim();
  await prepare(process.argv[1] ?? '');
}
