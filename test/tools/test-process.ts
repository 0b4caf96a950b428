/**
 * The runner has the process of each test file load this. Its last output is the processor time that it took, with that of processes which it started and
 * waited for where the system tells it. In `npm test` fast-check draws the same cases in every run.
 */
import { readFileSync, writeSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';
import { join, relative } from 'node:path';
import { isMainThread } from 'node:worker_threads';
import { SELECTION } from '../budget.ts';
import { ROOT } from './source-tree.ts';
import { testFile } from './test-files.ts';

/** The option of Node.js that loads this file. */
export const PRELOAD: string = `--import=${import.meta.url}`;
export const PROCESSOR_TIME: RegExp = /^processor_ms (\d+)$/m;
/** The unit of `/proc`. */
const TICK_MS = 10;
const QUICK_SEED = 1;
/** Of proofs that run beside tests of real processes: these measure time and have priority. */
const NICE = 10;

function childrenMs(): number {
  try {
    const stat = readFileSync('/proc/self/stat', 'utf8');
    // Behind the name, which is in parentheses, the first field is number 3; 16 and 17 are the time of children.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return (Number(fields[13]) + Number(fields[14])) * TICK_MS;
  } catch {
    return 0; // Not Linux.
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
  // Programs that the tests start are not to load it.
  process.env['NODE_OPTIONS'] = options.replace(PRELOAD, '').trim();
  await prepare(process.argv[1] ?? '');
}
