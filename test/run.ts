/**
 * Runs the compiled test files. `--tests=` or `FUNKNODE_TESTS` selects the files and their budget (`test/budget.ts`),
 * and `--seed=` replaces the fixed seed. If path fragments are given as arguments, it runs only the matching files and
 * prints each test.
 */
import { parseArgs } from 'node:util';
import { FIXED_SEED, parseSeed, parseSelection, SELECTION } from './budget.ts';
import type { FileResult } from './tools/file-run.ts';
import { type Stage, stagesOf } from './tools/test-files.ts';
import { type Failure, parseOrExit, prepareEnvironment, printSummary, runStages } from './tools/test-run.ts';

/** A file that uses more CPU time than this in `npm test` causes a warning. */
const QUICK_FILE_SECONDS = 10;

const { selection, seed, filters } = parseOrExit(() => {
  const options = { tests: { type: 'string' }, seed: { type: 'string' } } as const;
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  return {
    selection: parseSelection(values.tests ?? SELECTION),
    seed: values.seed === undefined ? FIXED_SEED : parseSeed(values.seed),
    filters: positionals,
  };
});
const failures: Failure[] = [];

function onResult({ name, cpuSeconds }: FileResult, failure: Failure | undefined): void {
  if (failure !== undefined) failures.push(failure);
  if (selection === 'quick' && filters.length === 0 && cpuSeconds > QUICK_FILE_SECONDS)
    console.log(`! ${name} used over ${QUICK_FILE_SECONDS} s of CPU time: consider moving it to test/gate.ts`);
}

prepareEnvironment();
const stages: readonly Stage[] = stagesOf(selection, filters);
const results: FileResult[] = await runStages(stages, { selection, seed, isVerbose: filters.length > 0, onResult });
if (filters.length > 0) {
  const matching = stagesOf('all', filters).flatMap(({ files }) => files).length;
  if (matching === 0) console.error(`no test file has ${filters.join(' or ')} in its path`);
  if (matching > results.length)
    console.log(`\nto run all matching files: npm test -- --tests=all ${filters.join(' ')}`);
}
await printSummary(results, failures);
process.exitCode = results.length === 0 || failures.length > 0 ? 1 : 0;
