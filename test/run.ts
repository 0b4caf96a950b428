/**
 * Runs the compiled test files, a few processes at a time. It prints a line for each file as it finishes, followed by
 * the slowest files, the full failures, and a summary in the format of the Node.js test runner.
 *
 * `--tests=` or `FUNKNODE_TESTS` selects the files and their budget (`test/budget.ts`). If path fragments are given as
 * arguments, it runs only the matching files and prints each test. A failed file fails the run, unless it is listed in
 * `test/flaky.txt` and passes a single retry.
 */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { run } from 'node:test';
import { spec } from 'node:test/reporters';
import { PATH_ARGUMENTS } from './tools/select-tests.ts';
import { SELECTION } from './budget.ts';
import { parseFlakyFiles } from './tools/flaky-files.ts';
import { isolateTestFiles } from './tools/network-isolation.ts';
import { PRELOAD, PROCESSOR_TIME } from './tools/test-process.ts';
import { ROOT } from './tools/source-tree.ts';
import { isSelected, type TestFile, testFiles } from './tools/test-files.ts';

const filters: readonly string[] = PATH_ARGUMENTS.map((part) => part.replaceAll('\\', '/').replace(/\.js$/, '.ts'));
/**
 * Whether proofs run alongside the real-process tests, which mostly wait. If so, only one proof runs at a time, at a
 * lower priority (`test/tools/test-process.ts`).
 */
const IS_MIXED: boolean = SELECTION === 'all' || SELECTION === 'long';
const CONCURRENCY: number = IS_MIXED ? 4 : 3;
/** Matches the file that runs alongside all others, in low-priority processes. */
const BACKGROUND_FILES = /^test\/sim\/many-seeds/;
/**
 * The timeout after which a hung file fails. Most files take a minute or two, but the many-seeds file runs at a low
 * priority and takes as long as the whole run.
 */
const FILE_TIMEOUT_MS: number = (SELECTION === 'long' ? 180 : 24) * 60_000;
/**
 * A failed test may leave processes behind that keep its file from exiting. The file is aborted after it has reported
 * nothing for this long.
 */
const SILENCE_AFTER_FAILURE_MS = 120_000;
/**
 * The CPU time budget for a file in `npm test`, which should finish within two minutes on two cores. Exceeding the
 * budget is reported, and using three times as much fails the run.
 */
const QUICK_FILE_SECONDS = 10;
const QUICK_FILE_SECONDS_MAX = 3 * QUICK_FILE_SECONDS;
const SLOWEST = 10;
/**
 * Slow files start first, so that short ones fill the remaining time. The order is proofs, real-process tests, and then
 * the `npm test` files that `SLOW` matches.
 */
const ORDER: readonly TestFile['part'][] = ['proofs', 'real', 'quick'];
const SLOW = /^test\/(?:sim\/fixed-seeds|core\/cluster\/identity\/|io\/transport\/etcd-link)/;

/** The fields of Node.js test runner events that this script uses. */
interface RunnerEvent {
  readonly type: string;
  readonly data: { readonly message?: string; readonly skip?: string | boolean };
}

const COUNTS = ['tests', 'suites', 'pass', 'fail', 'cancelled', 'skipped', 'todo'] as const;
type Counts = Record<(typeof COUNTS)[number], number>;

interface FileResult {
  readonly file: TestFile;
  readonly processorSeconds: number;
  readonly events: readonly RunnerEvent[];
  readonly counts: Counts;
}

async function runFile(file: TestFile): Promise<FileResult> {
  const begun = performance.now();
  const counts: Counts = { tests: 0, suites: 0, pass: 0, fail: 0, cancelled: 0, skipped: 0, todo: 0 };
  const events: RunnerEvent[] = [];
  const files = [join(ROOT, 'dist', file.name.replace(/\.ts$/, '.js'))];
  let processorSeconds = 0;
  const abort = new AbortController();
  let silence: NodeJS.Timeout | undefined;
  const reported = run({ files, timeout: FILE_TIMEOUT_MS, signal: abort.signal }) as AsyncIterable<RunnerEvent>;
  for await (const event of reported) {
    if (event.type === 'test:fail') silence ??= setTimeout(() => abort.abort(), SILENCE_AFTER_FAILURE_MS);
    silence?.refresh();
    const processorMs = event.type === 'test:stdout' ? PROCESSOR_TIME.exec(event.data.message ?? '')?.[1] : undefined;
    if (processorMs !== undefined) {
      processorSeconds = Number(processorMs) / 1_000;
      continue;
    }
    const [, what, count] = /^([a-z]+) (\d+)$/u.exec(event.data.message ?? '') ?? [];
    const counted = event.type === 'test:diagnostic' ? COUNTS.find((each) => each === what) : undefined;
    if (counted !== undefined) counts[counted] = Number(count);
    else if (!event.data.message?.startsWith('duration_ms ')) events.push(event);
  }
  clearTimeout(silence);
  const result = { file, processorSeconds, events, counts };
  if (filters.length > 0) process.stdout.write((await report(events)).tests);
  const seconds = ((performance.now() - begun) / 1_000).toFixed(1);
  console.log(`${hasFailed(result) ? '✖' : '✔'} ${file.name}  ${formatSummary(result)}  ${seconds} s`);
  return result;
}

/** Returns a file's rank. Files with a lower rank start first. */
function rankOf({ part, name }: TestFile): number {
  return 2 * ORDER.indexOf(part) - (SLOW.test(name) ? 1 : 0);
}

function hasFailed({ counts, events }: FileResult): boolean {
  return counts.fail + counts.cancelled > 0 || events.some(({ type }) => type === 'test:fail');
}

function isTooSlow({ file, processorSeconds }: FileResult): boolean {
  return SELECTION === 'quick' && file.part === 'quick' && processorSeconds > QUICK_FILE_SECONDS;
}

/** Formats a summary such as `17 pass, 1 skipped (serf is not installed)`. */
function formatSummary({ counts, events }: FileResult): string {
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
async function report(events: readonly RunnerEvent[]): Promise<{ readonly tests: string; readonly failures: string }> {
  const reporter = new spec();
  const texts = { tests: '', failures: '' };
  let part: keyof typeof texts = 'tests';
  reporter.on('data', (piece: Buffer | string) => {
    texts[part] += piece.toString();
  });
  // In later versions of Node.js, a summary event makes the reporter print the failures and then discard them.
  for (const event of events) if (event.type !== 'test:summary') reporter.write(event);
  await new Promise(setImmediate);
  part = 'failures';
  reporter.end();
  await once(reporter, 'end');
  return texts;
}

async function printFailures({ file, events }: FileResult): Promise<void> {
  const printed = events.filter(({ type }) => type === 'test:stderr').map(({ data }) => data.message);
  console.log(`\n✖ ${file.name}\n${printed.join('')}${(await report(events)).failures}`);
}

const allFiles: readonly TestFile[] = testFiles();
const flakyFiles: ReadonlyMap<string, string> = parseFlakyFiles(
  readFileSync(join(ROOT, 'test', 'flaky.txt'), 'utf8'),
  allFiles.map(({ name }) => name),
);
const matching: readonly TestFile[] = allFiles.filter(
  ({ name }) => filters.length === 0 || filters.some((part) => name.includes(part)),
);
const files: readonly TestFile[] = matching
  .filter((file) => isSelected(file, SELECTION))
  .sort((a, b) => rankOf(a) - rankOf(b) || (a.name < b.name ? -1 : 1));
if (matching.length === 0) console.error(`no test file has ${filters.join(' or ')} in its path`);
const begun: number = performance.now();
const results: FileResult[] = [];
const beside: readonly TestFile[] = files.filter(({ name }) => BACKGROUND_FILES.test(name));
const queue: TestFile[] = files.filter(({ name }) => !BACKGROUND_FILES.test(name));

/** Takes the next file from the queue. In a mixed run, only the first slot takes proofs until nothing else is left. */
function takeNext(place: number): TestFile | undefined {
  const at = IS_MIXED && place > 0 ? queue.findIndex(({ part }) => part !== 'proofs') : 0;
  return queue.splice(Math.max(0, at), 1)[0];
}

async function runNext(place: number): Promise<void> {
  for (let file = takeNext(place); file !== undefined; file = takeNext(place)) results.push(await runFile(file));
}

// Each file's run adds listeners to the process.
process.setMaxListeners(0);
process.env['NODE_OPTIONS'] = `${process.env['NODE_OPTIONS'] ?? ''} ${PRELOAD}`;
// Isolate the tests from the credentials and data of the user who runs them, in both directions.
const home: string = mkdtempSync(join(tmpdir(), 'funknode-tests-'));
process.once('exit', () => rmSync(home, { recursive: true, force: true }));
process.env['XDG_CONFIG_HOME'] = join(home, 'config');
process.env['XDG_STATE_HOME'] = join(home, 'state');
isolateTestFiles();
const besides: Promise<FileResult>[] = beside.map(runFile);
await Promise.all(Array.from({ length: CONCURRENCY }, (_, place) => runNext(place)));
results.push(...(await Promise.all(besides)));
const slowest: readonly FileResult[] = results
  .toSorted((a, b) => b.processorSeconds - a.processorSeconds)
  .slice(0, SLOWEST);
if (slowest.length > 1) {
  console.log('\nmost CPU time:');
  for (const { file, processorSeconds } of slowest)
    console.log(`${processorSeconds.toFixed(1).padStart(7)} s  ${file.name}`);
}
for (const [index, first] of results.entries()) {
  const cause = flakyFiles.get(first.file.name);
  if (cause === undefined || !hasFailed(first)) continue;
  await printFailures(first);
  console.log(`\n! retrying ${first.file.name}, which test/flaky.txt lists; suspected cause: ${cause}`);
  results[index] = await runFile(first.file);
}
for (const result of results.filter(hasFailed)) await printFailures(result);
for (const { file, processorSeconds } of results.filter(isTooSlow))
  console.log(
    `\n! ${file.name} took ${processorSeconds.toFixed(1)} s of CPU time, but \`npm test\` allows ${QUICK_FILE_SECONDS} s on an idle machine: reduce its sizes for \`quick\` (test/budget.ts)`,
  );
if (filters.length > 0)
  for (const part of ['proofs', 'real'] as const)
    if (matching.some((file) => file.part === part && !files.includes(file)))
      console.log(`\nto run the other matching files: npm run test:${part} -- ${filters.join(' ')}`);
console.log('');
for (const what of COUNTS) console.log(`ℹ ${what} ${results.reduce((sum, { counts }) => sum + counts[what], 0)}`);
console.log(`ℹ duration_ms ${(performance.now() - begun).toFixed(0)}`);
process.exitCode =
  files.length === 0 ||
  results.some((result) => hasFailed(result) || (isTooSlow(result) && result.processorSeconds > QUICK_FILE_SECONDS_MAX))
    ? 1
    : 0;
