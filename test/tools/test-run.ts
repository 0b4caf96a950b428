/** Runs stages of test files, a few processes at a time, and prints their results. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { SEED_VARIABLE, type Selection } from '../budget.ts';
import { tempDir } from '../support/temp-dir.ts';
import { COUNTS, type FileResult, formatCounts, formatEvents, runFiles, skippedTests } from './file-run.ts';
import { removeLeftoversOf, startCleanup } from './leftovers.ts';
import { isolateTestFiles } from './network-isolation.ts';
import type { Stage } from './test-files.ts';
import { LOGS_VARIABLE, logDirectoryOf, PID_FILE, PRELOAD } from './test-process.ts';

const SLOWEST_COUNT = 10;

/** The time limit of a test process. The soak's longest files take about half an hour on two 2 GHz cores. */
const LIMIT_MINUTES: Readonly<Record<Selection, number>> = {
  quick: 30,
  gate: 30,
  proofs: 60,
  real: 60,
  all: 60,
  long: 180,
};

export interface TestRunOptions {
  readonly selection: Selection;
  readonly seed: number;
  /** Whether to print every test, and not only a line for each file. */
  readonly isVerbose?: boolean;
  /** Returns true when no more files should be started. */
  readonly isOver?: () => boolean;
  readonly onResult?: (result: FileResult, failure: Failure | undefined) => void;
}

export interface Failure {
  readonly file: string;
  readonly replay: string;
  /** The directory with the file's report and the output of the processes that it started. */
  readonly logs: string;
}

/** Prepares the environment that the test files inherit. Call it once, before `runStages`. */
export function prepareEnvironment(): void {
  // Each file's run adds listeners to the process.
  process.setMaxListeners(0);
  // Exiting, unlike dying from the signal, aborts the running files and removes the temporary directories.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.once(signal, () => process.exit(128 + constants.signals[signal]));
  startCleanup();
  process.env['NODE_OPTIONS'] = `${process.env['NODE_OPTIONS'] ?? ''} ${PRELOAD}`;
  isolateTestFiles();
}

/** Runs the files, and continues after failures. A failed file is never retried. */
export async function runStages(stages: readonly Stage[], options: TestRunOptions): Promise<FileResult[]> {
  // Isolate the tests from the credentials and data of the user who runs them, in both directions.
  const home = tempDir('tests');
  const logs = mkdtempSync(join(tmpdir(), 'funknode-test-logs-'));
  Object.assign(process.env, {
    XDG_CONFIG_HOME: join(home, 'config'),
    XDG_STATE_HOME: join(home, 'state'),
    FUNKNODE_TESTS: options.selection,
    [SEED_VARIABLE]: String(options.seed),
    [LOGS_VARIABLE]: logs,
  });
  const results: FileResult[] = [];
  for (const { title, concurrency, files, groupOf } of stages) {
    if (options.isOver?.()) break;
    console.log(`\n${title}: ${files.length} files, seed ${options.seed}`);
    const startedAt = performance.now();
    const queue = groupFiles(files, groupOf);
    const work = async (): Promise<void> => {
      for (let group = queue.shift(); group !== undefined && !options.isOver?.(); group = queue.shift()) {
        const finished = await runGroup(group, logs, options);
        results.push(...finished);
        if (finished.length < group.length) queue.unshift(group.slice(finished.length));
      }
    };
    await Promise.all(Array.from({ length: concurrency }, work));
    console.log(`${title} took ${((performance.now() - startedAt) / 1_000).toFixed(0)} s`);
  }
  if (!results.some(({ hasFailed }) => hasFailed)) removeLogs(logs);
  return results;
}

/** Returns the files of each process. Shared processes take longest, so they come first. */
function groupFiles(files: readonly string[], groupOf: Stage['groupOf']): string[][] {
  const groups = new Map<string | number, string[]>();
  for (const name of files) {
    const key = groupOf?.(name) ?? name;
    groups.set(key, [...(groups.get(key) ?? []), name]);
  }
  return [...groups.values()].sort((a, b) => b.length - a.length);
}

/** Runs files in one process. Returns fewer results than there are files if the process exits early. */
async function runGroup(names: readonly string[], logs: string, options: TestRunOptions): Promise<FileResult[]> {
  for (const name of names) mkdirSync(logDirectoryOf(logs, name), { recursive: true });
  const results: FileResult[] = [];
  for await (const result of runFiles(names, LIMIT_MINUTES[options.selection] * 60_000)) {
    const directory = logDirectoryOf(logs, result.name);
    const pidFile = join(directory, PID_FILE);
    const pid = existsSync(pidFile) ? Number(readFileSync(pidFile, 'utf8')) : 0;
    results.push(result);
    // After an early exit, the periodic sweep removes the leftovers.
    if (pid > 0 && results.length === names.length) await removeLeftoversOf(pid);
    await report(result, directory, options);
  }
  return results;
}

async function report(result: FileResult, logs: string, options: TestRunOptions): Promise<void> {
  const { selection, seed, isVerbose, onResult } = options;
  const { name } = result;
  if (isVerbose) process.stdout.write((await formatEvents(result)).tests);
  const times = `${result.seconds.toFixed(1)} s (CPU ${result.cpuSeconds.toFixed(1)} s)`;
  console.log(`${result.hasFailed ? '✖' : '✔'} ${name}  ${formatCounts(result)}  ${times}`);
  if (result.hasFailed) {
    const { tests, failures } = await formatEvents(result);
    writeFileSync(join(logs, 'report.txt'), tests + failures);
    onResult?.(result, { file: name, replay: `npm test -- --tests=${selection} --seed=${seed} ${name}`, logs });
  } else {
    removeLogs(logs);
    onResult?.(result, undefined);
  }
}

function removeLogs(directory: string): void {
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
}

/** Prints the slowest files, the skipped tests, the failures, and totals in the format of the Node.js test runner. */
export async function printSummary(
  results: readonly FileResult[],
  failures: readonly Failure[],
  skipped: readonly string[] = results.flatMap(skippedTests),
): Promise<void> {
  if (results.length > 1) {
    console.log('\nmost CPU time:');
    for (const { name, cpuSeconds } of results.toSorted((a, b) => b.cpuSeconds - a.cpuSeconds).slice(0, SLOWEST_COUNT))
      console.log(`${cpuSeconds.toFixed(1).padStart(7)} s  ${name}`);
  }
  if (skipped.length > 0) console.log(`\nskipped:\n  ${skipped.toSorted().join('\n  ')}`);
  for (const result of results.filter(({ hasFailed }) => hasFailed))
    console.log(`\n✖ ${result.name}\n${(await formatEvents(result)).failures}`);
  for (const { file, replay, logs } of failures) console.log(`\n✖ ${file}\n  replay: ${replay}\n  logs:   ${logs}`);
  console.log('');
  for (const what of COUNTS) console.log(`ℹ ${what} ${results.reduce((sum, { counts }) => sum + counts[what], 0)}`);
  console.log(`ℹ duration_ms ${performance.now().toFixed(0)}`);
}

/** Returns the result of `parse`. If it throws, prints the message and exits with code 2. */
export function parseOrExit<T>(parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    process.exit(2);
  }
}
