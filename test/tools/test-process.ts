/**
 * The runner preloads this module in the process of each test file. The process's last output is its CPU time, which
 * includes child processes that it waited for if the system reports them. The module also gives the file its own log
 * directory, marks its processes for `leftovers.ts`, and passes the run's seed to fast-check.
 */
import { readFileSync, writeFileSync, writeSync } from 'node:fs';
import { join, relative } from 'node:path';
import { isMainThread } from 'node:worker_threads';
import { TEST_SEED } from '../budget.ts';
import { markProcess } from './leftovers.ts';
import { ROOT } from './source-tree.ts';

/** The Node.js option that loads this file. */
export const PRELOAD: string = `--import=${import.meta.url}`;
export const CPU_TIME: RegExp = /^cpu_ms (\d+)$/m;
/** The duration of a clock tick, which is the unit of times in `/proc`. */
const TICK_MS = 10;
/** Names the directory in which tests save the output of the processes that they start. */
export const LOGS_VARIABLE = 'FUNK_TEST_LOGS';
/** The file in the log directory that holds the ID of the test file's process. */
export const PID_FILE = 'pid';
/** The title of the test that follows each file in a shared process, and reports the CPU time so far. */
export const END_OF_FILE = 'the end of the file';

const logs: string | undefined = process.env[LOGS_VARIABLE];

/** Returns the log directory for a source or compiled test file, such as `test/e2e/recovery/backup.test.ts`. */
export function logDirectoryOf(parent: string, name: string): string {
  return join(parent, name.replace(/^test.|\.test\.[jt]s$/g, '').replace(/[\\/]/g, '.'));
}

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

export function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return Math.round((user + system) / 1_000) + childrenMs();
}

/** Called before a compiled test file is loaded. */
export async function prepareFile(file: string): Promise<void> {
  if (logs !== undefined) {
    const directory = logDirectoryOf(logs, relative(join(ROOT, 'dist'), file));
    process.env[LOGS_VARIABLE] = directory;
    // By default, npm keeps only the last ten logs of all processes.
    process.env['npm_config_logs_dir'] = join(directory, 'npm');
    process.env['npm_config_logs_max'] = '1000';
    writeFileSync(join(directory, PID_FILE), String(process.pid));
  }
  if (!readFileSync(file, 'utf8').includes("from 'fast-check'")) return;
  const fc = await import('fast-check');
  fc.configureGlobal({ seed: TEST_SEED });
}

const options: string = process.env['NODE_OPTIONS'] ?? '';
if (isMainThread && options.includes(PRELOAD)) {
  // Programs that the tests start must not load this module.
  process.env['NODE_OPTIONS'] = options.replace(PRELOAD, '').trim();
  process.once('exit', () => writeSync(process.stdout.fd, `cpu_ms ${cpuMs()}\n`));
  markProcess(process.pid);
  if (process.argv[1]?.endsWith('.test.js')) await prepareFile(process.argv[1]);
}
