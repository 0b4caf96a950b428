/**
 * Determines which command runs each test file. Files in the directories listed below start processes, and belong to
 * `npm run test:real`. All other files belong to `npm test`. A file can override this with the line
 * `// Command: npm run test:proofs` (or `test:real`, or `npm test`). Files in `npm test` that take their iteration
 * counts from `test/budget.ts` are run again in full by `npm run test:proofs`.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Selection } from '../budget.ts';
import { ROOT } from './source-tree.ts';

const REAL_FOLDERS = /^test\/(?:compat|e2e|examples|install|integration|peers)\//;
const COMMAND_LINE = /^\/\/ Command: npm (?:run )?test(?::(proofs|real))?$/m;
const IMPORTS_BUDGET = /^import .* from '(?:\.\.?\/)+budget\.ts';$/m;

export interface TestFile {
  /** The path of the file, such as `test/core/raft/log.test.ts`. */
  readonly name: string;
  readonly part: 'quick' | 'proofs' | 'real';
  /** Whether `npm test` runs this quick file with smaller counts than `npm run test:proofs` does. */
  readonly isSampled: boolean;
}

export function testFiles(folder = 'test'): TestFile[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const name = `${folder}/${entry.name}`;
    if (entry.isDirectory()) return testFiles(name);
    return entry.name.endsWith('.test.ts') ? [testFile(name, readFileSync(join(ROOT, name), 'utf8'))] : [];
  });
}

export function testFile(name: string, text: string): TestFile {
  const line = COMMAND_LINE.exec(text);
  const part =
    line === null ? (REAL_FOLDERS.test(name) ? 'real' : 'quick') : ((line[1] ?? 'quick') as TestFile['part']);
  return { name, part, isSampled: part === 'quick' && IMPORTS_BUDGET.test(text) };
}

export function isSelected({ part, isSampled }: TestFile, selection: Selection): boolean {
  if (selection === 'all' || selection === 'long') return true;
  return part === selection || (selection === 'proofs' && isSampled);
}
