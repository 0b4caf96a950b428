/**
 * Runs the soak: every test file, with a new seed and the cases that are too slow for the gate (testing.md 1).
 *
 * - `--seed S` sets the seed of the first pass, which is random by default.
 * - `--minutes N` runs passes with consecutive seeds, and starts no file after N minutes. The default is one pass.
 * - `--long` selects the largest budget.
 * - `--resume` continues the previous soak with the files that it has not finished.
 * - Other arguments select the files whose path contains one of them.
 */
import { randomInt } from 'node:crypto';
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { parseSeed, SEED_MAX } from './budget.ts';
import type { FileResult } from './tools/file-run.ts';
import { ROOT } from './tools/source-tree.ts';
import { type Stage, stagesOf } from './tools/test-files.ts';
import { type Failure, parseOrExit, prepareEnvironment, printSummary, runStages } from './tools/test-run.ts';

const PROGRESS_FILE: string = join(ROOT, '.soak.json');

interface Progress {
  readonly selection: 'all' | 'long';
  readonly filters: readonly string[];
  /** The seed of the current pass. */
  seed: number;
  /** The files that have passed or failed in the current pass. */
  finished: string[];
  /** The failures of all passes. */
  readonly failures: Failure[];
}

function parseCommandLine(): { readonly progress: Progress; readonly minutes: number | undefined } {
  const { values, positionals: filters } = parseArgs({
    allowPositionals: true,
    options: {
      seed: { type: 'string' },
      minutes: { type: 'string' },
      long: { type: 'boolean' },
      resume: { type: 'boolean' },
    },
  });
  const minutes = values.minutes === undefined ? undefined : Number(values.minutes);
  if (minutes !== undefined && !(Number.isFinite(minutes) && minutes > 0))
    throw new Error(`--minutes must be a positive number, but is "${values.minutes}"`);
  if (values.resume && (values.seed !== undefined || values.long || filters.length > 0))
    throw new Error('--resume keeps the seed and the files of the previous soak, so it accepts only --minutes');
  const seed = values.seed === undefined ? randomInt(SEED_MAX) : parseSeed(values.seed);
  const progress: Progress = values.resume
    ? loadProgress()
    : { selection: values.long ? 'long' : 'all', filters, seed, finished: [], failures: [] };
  if (stagesOf(progress.selection, progress.filters).length === 0)
    throw new Error(`no test file has ${progress.filters.join(' or ')} in its path`);
  return { progress, minutes };
}

function loadProgress(): Progress {
  if (!existsSync(PROGRESS_FILE)) throw new Error(`there is no soak to resume: ${PROGRESS_FILE} does not exist`);
  return JSON.parse(readFileSync(PROGRESS_FILE, 'utf8')) as Progress;
}

function saveProgress(progress: Progress): void {
  writeFileSync(`${PROGRESS_FILE}.new`, JSON.stringify(progress));
  renameSync(`${PROGRESS_FILE}.new`, PROGRESS_FILE);
}

function remainingStages({ selection, filters, finished }: Progress): Stage[] {
  return stagesOf(selection, filters)
    .map((stage) => ({ ...stage, files: stage.files.filter((name) => !finished.includes(name)) }))
    .filter(({ files }) => files.length > 0);
}

async function soak(progress: Progress, minutes: number | undefined): Promise<FileResult[]> {
  const endsAt = performance.now() + (minutes ?? Number.POSITIVE_INFINITY) * 60_000;
  const isOver = (): boolean => performance.now() >= endsAt;
  const onResult = ({ name }: FileResult, failure: Failure | undefined): void => {
    progress.finished.push(name);
    if (failure !== undefined) {
      progress.failures.push(failure);
      console.log(`  replay: ${failure.replay}`);
    }
    saveProgress(progress);
  };
  const results: FileResult[] = [];
  for (;;) {
    saveProgress(progress);
    const { selection, seed } = progress;
    results.push(...(await runStages(remainingStages(progress), { selection, seed, isOver, onResult })));
    if (minutes === undefined || isOver()) return results;
    progress.seed = (seed + 1) % SEED_MAX;
    progress.finished = [];
  }
}

const { progress, minutes } = parseOrExit(parseCommandLine);
prepareEnvironment();
await printSummary(await soak(progress, minutes), progress.failures);
const remaining: number = remainingStages(progress).flatMap(({ files }) => files).length;
console.log(
  remaining === 0
    ? `\nthe pass with seed ${progress.seed} is complete`
    : `\n${remaining} files have not run with seed ${progress.seed}; to continue: npm run soak -- --resume`,
);
process.exitCode = progress.failures.length > 0 ? 1 : 0;
