/** Checks that the recipes in the manual match what examples/recipes.ts runs. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { ROOT } from '../tools/source-tree.ts';

const PAGES = ['guides/locks', 'guides/cron-jobs', 'guides/job-queue', 'reference/recipes'];

it('the manual quotes examples/recipes.ts', () => {
  const pages = PAGES.map((name) => readFileSync(join(ROOT, `docs/${name}.md`), 'utf8'));
  const program = plain(readFileSync(join(ROOT, 'examples/recipes.ts'), 'utf8'));
  const [, ...blocks] = [...pages.join('').matchAll(/^```ts\n([\s\S]*?)^```$/gmu)].map(([, text = '']) => plain(text));
  assert.notEqual(blocks.length, 0);
  for (const block of blocks) assert.ok(program.includes(block), `not in examples/recipes.ts:\n${block}`);
});

function plain(text: string): string {
  return text.replace(/^ +/gmu, '');
}
