/** Checks that the recipes in the manual match what examples/recipes.ts runs. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { ROOT } from '../tools/source-tree.ts';

const PAGES = ['guides/locks', 'guides/cron-jobs', 'guides/job-queue', 'reference/recipes'];

it('the manual quotes examples/recipes.ts, and has a section of at most twenty lines for each recipe', () => {
  const pages = PAGES.map((name) => readFileSync(join(ROOT, `docs/${name}.md`), 'utf8'));
  const program = plain(readFileSync(join(ROOT, 'examples/recipes.ts'), 'utf8'));
  const [, ...blocks] = [...pages.join('').matchAll(/^```ts\n([\s\S]*?)^```$/gmu)].map(([, text = '']) => plain(text));
  assert.equal(blocks.length, 19);
  for (const block of blocks) assert.ok(program.includes(block), `not in examples/recipes.ts:\n${block}`);
  for (const section of pages.flatMap((page) => page.split(/^## /mu).slice(1)))
    assert.ok(section.trimEnd().split('\n').length <= 20, section.slice(0, 40));
});

function plain(text: string): string {
  return text.replace(/^ +/gmu, '');
}
