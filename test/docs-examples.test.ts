/**
 * Checks that every example in the manual is either run by `test/examples/matrix.test.ts` or excluded with a reason.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { CELLS, type Cell, SOAK_CELLS } from './examples/cells.ts';
import { readPrograms } from './examples/example-programs.ts';
import { type Block, parseBlocks, readBlocks } from './examples/manual-blocks.ts';
import { EXCLUDED_BLOCKS, EXCLUDED_FILES, findBlocks, SESSIONS } from './examples/sessions.ts';
import { ROOT, trackedPaths } from './tools/source-tree.ts';

const blocks: readonly Block[] = readBlocks(ROOT);
const programs = readPrograms(ROOT);
const selectors = [...SESSIONS.flatMap(({ steps }) => steps), ...EXCLUDED_BLOCKS];

const unindented = (text: string): string => text.replace(/^ +/gmu, '');

/** Returns a message with instructions for each block that no test runs. */
function findUnaccounted(all: readonly Block[]): string[] {
  const named = new Set(selectors.flatMap((selector) => findBlocks(all, selector)));
  return all.flatMap((block) => {
    const { kind, name, text } = block;
    if (named.has(block) || kind === 'output' || kind === 'yaml') return [];
    if (kind === 'program')
      return text.includes('console.log') && !text.includes('// prints: ')
        ? [`${name}: add a comment "// prints: …"`]
        : [];
    if (kind !== 'fragment') return [`${name}: add a step or an exclusion to test/examples/sessions.ts`];
    const isQuoted = programs.some((program) => unindented(program.text).includes(unindented(text)));
    return isQuoted ? [] : [`${name}: add its imports, or quote it from a program in examples/`];
  });
}

describe('the examples in the manual', () => {
  it('are all run or excluded', () => {
    assert.deepEqual(findUnaccounted(blocks), []);
    assert.ok(programs.length >= 15, `${programs.length} programs`);
  });

  it('include every file in examples/', () => {
    const folders = programs.map(({ file }) => file.replace(/[^/]+$/u, '')).filter((folder) => folder !== 'examples/');
    const covered = [...programs.map(({ file }) => file), ...folders, ...Object.keys(EXCLUDED_FILES)];
    const files = trackedPaths().filter((path) => path.startsWith('examples/'));
    assert.deepEqual(
      files.filter((path) => !covered.some((start) => path.startsWith(start))),
      [],
    );
  });

  it('have no step or exclusion for a block that does not exist', () => {
    const stale = selectors.filter((selector) => findBlocks(blocks, selector).length === 0);
    assert.deepEqual(
      stale.map(({ page, block }) => `${page}: ${block}`),
      [],
    );
  });

  it('report a new block that nothing would run', () => {
    const added = [
      '```sh\nls\n```',
      '```\n$ ls\n```',
      '1. Run:\n\n   ```\n   funkctl new\n   ```',
      '```ts\nnew Thing();\n```',
      '~~~python\npass\n~~~',
    ];
    for (const markdown of added)
      assert.equal(findUnaccounted(parseBlocks('docs/new.md', markdown)).length, 1, markdown);
  });

  it('run in the soak on every Node.js release, and with every combination of security and placement', () => {
    const aspects = ({ node, security, placement }: Cell): string[] => [node, `${security} ${placement}`];
    assert.deepEqual(new Set(SOAK_CELLS.flatMap(aspects)), new Set(CELLS.flatMap(aspects)));
  });
});
