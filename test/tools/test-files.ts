/**
 * Determines which files each command runs. Files in the directories listed below start processes, and belong to
 * `npm run test:real`. All other files belong to `npm test`. A file can override this with the line
 * `// Command: npm run test:proofs` (or `test:real`, or `npm test`). The gate consists of `npm test` and the files in
 * `test/gate.ts`, and the soak runs every file.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Selection } from '../budget.ts';
import { GATE_PROCESSES, GATE_SIMULATIONS, GATE_SLOW_TESTS } from '../gate.ts';
import { ROOT } from './source-tree.ts';

const REAL_DIRECTORIES = /^test\/(?:compat|e2e|examples|install|integration|peers)\//;
const COMMAND_LINE = /^\/\/ Command: npm (?:run )?test(?::(proofs|real))?$/m;
const IMPORTS_BUDGET = /^import .* from '(?:\.\.?\/)+budget\.ts';$/m;
/** These files start first in their stage, so that shorter ones fill the remaining time. */
const SLOW = /^test\/(?:sim\/(?:many-seeds|planted-bugs)|examples\/matrix|smoke)/;
/** These files run alone, because they saturate the machine, or what they check does not hold on a saturated one. */
const NEEDS_IDLE_MACHINE =
  /^test\/(?:e2e\/\w+\/(?:many-clients|slow-links|task-applications|(?:postgres-)?entity-deploys|order-deploys)|compat\/comparison)\./;
const OWN_PROCESS_LINE = /^\/\/ Runs in its own process, because /m;
/** In `npm test`, files share the process of the first pattern that they match. They use mostly the same modules. */
const SHARED_PROCESSES: readonly RegExp[] = [
  /^test\/(?:base|core|model|sim|wire)\//,
  /^test\/(?:api|client|io\/grpc|io\/transport|routing|servers)\//,
  /^test\//,
];

export interface TestFile {
  /** The path of the file, such as `test/core/raft/log.test.ts`. */
  readonly name: string;
  readonly part: 'quick' | 'proofs' | 'real';
  /** Whether `npm test` runs this quick file with smaller counts than the other commands do. */
  readonly isSampled: boolean;
  readonly needsOwnProcess: boolean;
}

/** Stages run one after another, so that simulations never take CPU time away from real processes. */
export interface Stage {
  readonly title: string;
  readonly concurrency: number;
  readonly files: readonly string[];
  /** Files with the same number share a process. A file without a number has its own. */
  readonly groupOf?: (name: string) => number | undefined;
}

export function testFiles(directory = 'test'): TestFile[] {
  return readdirSync(join(ROOT, directory), { withFileTypes: true }).flatMap((entry) => {
    const name = `${directory}/${entry.name}`;
    if (entry.isDirectory()) return testFiles(name);
    return entry.name.endsWith('.test.ts') ? [testFile(name, readFileSync(join(ROOT, name), 'utf8'))] : [];
  });
}

function testFile(name: string, text: string): TestFile {
  const line = COMMAND_LINE.exec(text);
  const part =
    line === null ? (REAL_DIRECTORIES.test(name) ? 'real' : 'quick') : ((line[1] ?? 'quick') as TestFile['part']);
  return {
    name,
    part,
    isSampled: part === 'quick' && IMPORTS_BUDGET.test(text),
    needsOwnProcess: OWN_PROCESS_LINE.test(text),
  };
}

/**
 * Returns the stages of a selection. If there are `filters`, a file's path must contain one of them, and `npm test`
 * also runs the matching files that it otherwise leaves to the gate.
 */
export function stagesOf(selection: Selection, filters: readonly string[] = []): Stage[] {
  const parts = filters.map((filter) => filter.replaceAll('\\', '/').replace(/\.js$/, '.ts'));
  const matches = (name: string): boolean => parts.length === 0 || parts.some((part) => name.includes(part));
  return unfilteredStages(selection, parts.length > 0)
    .map((stage) => ({ ...stage, files: stage.files.filter(matches) }))
    .filter(({ files }) => files.length > 0);
}

function unfilteredStages(selection: Selection, includesSlowTests: boolean): Stage[] {
  const all = testFiles();
  const where = (isWanted: (file: TestFile) => boolean): string[] =>
    all
      .filter(isWanted)
      .map(({ name }) => name)
      .sort((a, b) => Number(SLOW.test(b)) - Number(SLOW.test(a)) || (a < b ? -1 : 1));
  const paths = (names: readonly string[]): string[] => names.map((name) => `test/${name}.test.ts`);
  const quick = { title: 'quick tests', concurrency: 3, files: where(({ part }) => part === 'quick') };
  const simulations = { title: 'simulations', concurrency: 2, files: where(({ part }) => part === 'proofs') };
  const processes = { title: 'real processes', concurrency: 3, files: where(({ part }) => part === 'real') };
  const real = [
    { ...processes, files: processes.files.filter((name) => !NEEDS_IDLE_MACHINE.test(name)) },
    { ...processes, concurrency: 1, files: processes.files.filter((name) => NEEDS_IDLE_MACHINE.test(name)) },
  ];
  const slow = paths(GATE_SLOW_TESTS);
  const alone = [...slow, ...where(({ needsOwnProcess }) => needsOwnProcess)];
  const groupOf = (name: string): number | undefined =>
    alone.includes(name) ? undefined : SHARED_PROCESSES.findIndex((pattern) => pattern.test(name));
  switch (selection) {
    case 'quick':
      return [{ ...quick, groupOf, files: quick.files.filter((name) => includesSlowTests || !slow.includes(name)) }];
    case 'gate':
      return [
        {
          ...simulations,
          title: 'simulations and slow tests',
          concurrency: 3,
          files: [...paths(GATE_SIMULATIONS), ...slow],
        },
        { ...processes, files: paths(GATE_PROCESSES) },
      ];
    case 'proofs':
      return [simulations, { ...quick, files: where(({ isSampled }) => isSampled) }];
    case 'real':
      return real;
    case 'all':
    case 'long':
      return [simulations, ...real, quick];
  }
}
