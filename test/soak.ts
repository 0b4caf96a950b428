/**
 * Runs the soak: every test file, with a new seed and the cases that are too slow for the gate (testing.md 1). It
 * passes only if all the selected files have run and passed.
 *
 * - `--seed S` sets the seed, which is random by default.
 * - `--part K/N` selects one of N parts of the files.
 * - `--minutes N` starts no file after N minutes.
 * - `--long` selects the largest budget.
 * - `--resume` continues the previous soak that had the same part and filters.
 * - Other arguments select the files whose path contains one of them.
 */
import { spawnSync } from 'node:child_process';
import { createHash, randomInt } from 'node:crypto';
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { parseSeed, SEED_MAX } from './budget.ts';
import { type FileResult, skippedTests } from './tools/file-run.ts';
import { isInPart, type Part, parsePart } from './tools/soak-parts.ts';
import { ROOT } from './tools/source-tree.ts';
import { type Stage, stagesOf, testFiles } from './tools/test-files.ts';
import { type Failure, parseOrExit, prepareEnvironment, printSummary, runStages } from './tools/test-run.ts';

const LISTED_FILES_MAX = 20;

interface Progress {
  readonly selection: 'all' | 'long';
  readonly filters: readonly string[];
  readonly part: Part;
  readonly seed: number;
  /** The files that have passed or failed. */
  readonly finished: string[];
  readonly failures: Failure[];
  readonly skipped: string[];
  /** The number of finished files for each commit, which can change before a soak is resumed. */
  readonly commits: Record<string, number>;
}

function parseCommandLine(): { readonly progress: Progress; readonly minutes: number } {
  const { values, positionals: filters } = parseArgs({
    allowPositionals: true,
    options: {
      seed: { type: 'string' },
      part: { type: 'string', default: '1/1' },
      minutes: { type: 'string', default: 'Infinity' },
      long: { type: 'boolean' },
      resume: { type: 'boolean' },
    },
  });
  const minutes = Number(values.minutes);
  if (!(minutes > 0)) throw new Error(`--minutes must be a positive number, but is "${values.minutes}"`);
  const part = parsePart(values.part);
  if (values.resume && (values.seed !== undefined || values.long))
    throw new Error('--resume keeps the seed and the budget, so it accepts only --minutes, --part and filters');
  if (values.resume) return { progress: loadProgress(progressPath({ part, filters })), minutes };

  const seed = values.seed === undefined ? randomInt(SEED_MAX) : parseSeed(values.seed);
  const selection = values.long ? 'long' : 'all';
  for (const filter of filters)
    if (stagesOf(selection, [filter]).length === 0) throw new Error(`no test file has ${filter} in its path`);
  const progress: Progress = { selection, filters, part, seed, finished: [], failures: [], skipped: [], commits: {} };
  if (remainingStages(progress).length === 0) throw new Error(`part ${values.part} has none of the selected files`);
  return { progress, minutes };
}

/** Each selection has its own file, so that checking a fix does not erase the progress of the whole soak. */
function progressPath({ part, filters }: Pick<Progress, 'part' | 'filters'>): string {
  const digest = createHash('sha256').update(filters.join(' ')).digest('hex').slice(0, 8);
  return join(ROOT, `.soak-${part.number}-of-${part.count}-${digest}.json`);
}

function currentCommit(): string {
  const { status, stdout } = spawnSync('git', ['describe', '--always', '--dirty'], { cwd: ROOT, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : 'an unknown commit';
}

function loadProgress(path: string): Progress {
  if (!existsSync(path)) throw new Error(`there is no soak to resume: ${path} does not exist`);
  return JSON.parse(readFileSync(path, 'utf8')) as Progress;
}

function saveProgress(progress: Progress): void {
  const path = progressPath(progress);
  writeFileSync(`${path}.new`, JSON.stringify(progress));
  renameSync(`${path}.new`, path);
}

function remainingStages({ selection, filters, part, finished }: Progress): Stage[] {
  const isRemaining = (name: string): boolean => isInPart(name, part) && !finished.includes(name);
  return stagesOf(selection, filters)
    .map((stage) => ({ ...stage, files: stage.files.filter(isRemaining) }))
    .filter(({ files }) => files.length > 0);
}

function soak(progress: Progress, minutes: number): Promise<FileResult[]> {
  const endsAt = performance.now() + minutes * 60_000;
  const isOver = (): boolean => performance.now() >= endsAt;
  const commit = currentCommit();
  const onResult = (result: FileResult, failure: Failure | undefined): void => {
    progress.finished.push(result.name);
    progress.commits[commit] = (progress.commits[commit] ?? 0) + 1;
    progress.skipped.push(...skippedTests(result));
    if (failure !== undefined) {
      progress.failures.push(failure);
      console.log(`  replay: ${failure.replay}`);
    }
    saveProgress(progress);
  };
  saveProgress(progress);
  const { selection, seed } = progress;
  return runStages(remainingStages(progress), { selection, seed, isOver, onResult });
}

function printVerdict(progress: Progress): void {
  const { part, filters, seed, finished, failures, commits } = progress;
  const remaining = remainingStages(progress).flatMap(({ files }) => files);
  const selected = finished.length + remaining.length;
  const total = testFiles().length;
  console.log('');
  for (const [commit, count] of Object.entries(commits)) console.log(`files tested on ${commit}: ${count}`);
  if (selected < total) console.log(`this is not the whole soak: the arguments select ${selected} of ${total} files`);
  if (remaining.length > 0) {
    console.log('these files have not finished:');
    for (const name of remaining.slice(0, LISTED_FILES_MAX)) console.log(`  ${name}`);
    if (remaining.length > LISTED_FILES_MAX) console.log(`  and ${remaining.length - LISTED_FILES_MAX} more`);
    const parts = part.count > 1 ? ['--part', `${part.number}/${part.count}`] : [];
    console.log(`to continue: npm run soak -- ${['--resume', ...parts, ...filters].join(' ')}`);
  }
  const verdict = failures.length > 0 ? 'FAILED' : remaining.length > 0 ? 'INCOMPLETE' : 'PASSED';
  console.log(
    `${verdict}: ${finished.length} of ${selected} files ran with seed ${seed}, and ${failures.length} failed`,
  );
}

const { progress, minutes } = parseOrExit(parseCommandLine);
prepareEnvironment();
// A soak that a signal interrupts also reports what it has left out.
process.once('exit', () => printVerdict(progress));
await printSummary(await soak(progress, minutes), progress.failures, progress.skipped);
process.exitCode = progress.failures.length > 0 || remainingStages(progress).length > 0 ? 1 : 0;
