/** Runs compiled test files in a child process, and formats their results. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { run } from 'node:test';
import { spec } from 'node:test/reporters';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT } from './source-tree.ts';
import { CPU_TIME, END_OF_FILE } from './test-process.ts';

/**
 * A failed test may leave processes behind that keep its file from exiting. The file is aborted after it has reported
 * nothing for this long.
 */
const SILENCE_AFTER_FAILURE_MS = 120_000;

/** The fields of Node.js test runner events that this script uses. */
interface RunnerEvent {
  readonly type: string;
  readonly data: {
    readonly name?: string;
    readonly file?: string;
    readonly message?: string;
    readonly skip?: string | boolean;
    readonly todo?: string | boolean;
    readonly details?: { readonly type?: string; readonly error?: Error & { readonly failureType?: string } };
  };
}

export const COUNTS = ['tests', 'suites', 'pass', 'fail', 'cancelled', 'skipped', 'todo'] as const;
type Counts = Record<(typeof COUNTS)[number], number>;

export interface FileResult {
  readonly name: string;
  readonly hasFailed: boolean;
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly events: readonly RunnerEvent[];
  readonly counts: Counts;
}

const SUMMARY_LINE = new RegExp(`^(?:${COUNTS.join('|')}|duration_ms) [\\d.]+$`);
const CANCELLATIONS: readonly unknown[] = ['cancelledByParent', 'testAborted', 'testTimeoutFailure'];

/**
 * Runs the files in one process, and yields their results in order. If the process exits early, the file that was
 * running fails, and the later ones have no result.
 */
export async function* runFiles(names: readonly string[], timeoutMs: number): AsyncGenerator<FileResult> {
  const isShared = names.length > 1;
  const waiting = [...names];
  let events: RunnerEvent[] = [];
  let cpuMs = 0;
  let start = { ms: performance.now(), cpuMs };
  let hasEnded = !isShared;
  const takeResult = (): FileResult => {
    const name = waiting.shift() as string;
    if (!hasEnded)
      events.push({ type: 'test:stderr', data: { message: 'the process exited before the file ended\n' } });
    const result = {
      name,
      hasFailed: !hasEnded || events.some(({ type }) => type === 'test:fail'),
      seconds: (performance.now() - start.ms) / 1_000,
      cpuSeconds: (cpuMs - start.cpuMs) / 1_000,
      events,
      counts: countTests(events, compiledPath(name)),
    };
    events = [];
    start = { ms: performance.now(), cpuMs };
    hasEnded = false;
    return result;
  };
  for await (const event of runProcess(names.map(compiledPath), timeoutMs)) {
    const { name, message = '' } = event.data;
    const cpuTime = CPU_TIME.exec(message);
    if (cpuTime === null) {
      if (name !== END_OF_FILE && !SUMMARY_LINE.test(message)) events.push(event);
      continue;
    }
    cpuMs = Number(cpuTime[1]);
    hasEnded ||= event.type === 'test:diagnostic';
    // The last file's result includes the exit of the process.
    if (hasEnded && waiting.length > 1) yield takeResult();
  }
  yield takeResult();
}

function compiledPath(name: string): string {
  return join(ROOT, 'dist', name.replace(/\.ts$/, '.js'));
}

async function* runProcess(paths: readonly string[], timeoutMs: number): AsyncGenerator<RunnerEvent> {
  const files = paths.length > 1 ? [writeSharedProgram(paths)] : paths;
  const abort = new AbortController();
  const onExit = (): void => abort.abort();
  process.once('exit', onExit);
  let silence: NodeJS.Timeout | undefined;
  for await (const event of run({ files, timeout: timeoutMs, signal: abort.signal }) as AsyncIterable<RunnerEvent>) {
    if (event.type === 'test:fail') silence ??= setTimeout(() => abort.abort(), SILENCE_AFTER_FAILURE_MS);
    silence?.refresh();
    yield event;
  }
  clearTimeout(silence);
  process.off('exit', onExit);
}

/** Writes a program that runs the files in turn, which `run()` treats as one test file. Returns its path. */
function writeSharedProgram(paths: readonly string[]): string {
  const program = join(tempDir('shared'), 'shared-process.mjs');
  const url = JSON.stringify(new URL('shared-process.js', import.meta.url));
  writeFileSync(program, `await (await import(${url})).runInTurn(${JSON.stringify(paths)});`);
  return program;
}

/** Counts as the Node.js test runner does, but without the suite that stands for the file in a shared process. */
function countTests(events: readonly RunnerEvent[], path: string): Counts {
  const counts: Counts = { tests: 0, suites: 0, pass: 0, fail: 0, cancelled: 0, skipped: 0, todo: 0 };
  for (const { type, data } of events) {
    if (type !== 'test:pass' && type !== 'test:fail') continue;
    if (data.details?.type === 'suite') {
      if (data.name !== path) counts.suites += 1;
      continue;
    }
    counts.tests += 1;
    if (data.skip !== undefined) counts.skipped += 1;
    else if (data.todo !== undefined) counts.todo += 1;
    else if (type === 'test:pass') counts.pass += 1;
    else counts[CANCELLATIONS.includes(data.details?.error?.failureType) ? 'cancelled' : 'fail'] += 1;
  }
  return counts;
}

/** Returns a line for each skipped test or suite, with its file and the reason. */
export function skippedTests({ name, events }: FileResult): string[] {
  return events
    .filter(({ type, data }) => type === 'test:pass' && data.skip !== undefined)
    .map(({ data }) => `${name}: ${data.name}${typeof data.skip === 'string' ? ` (${data.skip})` : ''}`);
}

/** Formats a summary such as `17 pass, 1 skipped (serf is not installed)`. */
export function formatCounts({ counts, events }: FileResult): string {
  const counted = (['pass', 'fail', 'cancelled', 'todo'] as const).filter((what) => counts[what] > 0);
  const reasons = new Set(events.map(({ data }) => data.skip).filter((skip) => typeof skip === 'string'));
  const skipped = counts.skipped > 0 || reasons.size > 0 ? [`${counts.skipped || 'all'} skipped`] : [];
  const why = reasons.size > 0 ? ` (${[...reasons].join('; ')})` : '';
  return [...counted.map((what) => `${counts[what]} ${what}`), ...skipped].join(', ') + why;
}

/**
 * Formats events with the test runner's own reporter, which lists every test and then repeats the failures in full
 * detail.
 */
export async function formatEvents({
  events,
}: FileResult): Promise<{ readonly tests: string; readonly failures: string }> {
  const reporter = new spec();
  const stderr = events.filter(({ type }) => type === 'test:stderr').map(({ data }) => data.message);
  const texts = { tests: '', failures: stderr.join('') };
  let part: keyof typeof texts = 'tests';
  reporter.on('data', (piece: Buffer | string) => {
    texts[part] += piece.toString();
  });
  // A summary event makes the reporter print the failures and then discard them.
  for (const event of events) if (event.type !== 'test:summary') reporter.write(event);
  await new Promise(setImmediate);
  part = 'failures';
  reporter.end();
  await once(reporter, 'end');
  return texts;
}
