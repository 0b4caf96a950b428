/** Checks that the code in docs/recipes.md matches what examples/recipes.ts runs. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { ROOT } from '../tools/source-tree.ts';

it('docs/recipes.md quotes its example, and has a section of at most twenty lines for each recipe', () => {
  const page = readFileSync(join(ROOT, 'docs/recipes.md'), 'utf8');
  const program = plain(readFileSync(join(ROOT, 'examples/recipes.ts'), 'utf8'));
  const [, ...blocks] = [...page.matchAll(/^```ts\n([\s\S]*?)^```$/gmu)].map(([, text = '']) => plain(text));
  assert.equal(blocks.length, 19);
  for (const block of blocks) assert.ok(program.includes(block), `not in examples/recipes.ts:\n${block}`);
  for (const section of page.split(/^## /mu).slice(2))
    assert.ok(section.trimEnd().split('\n').length <= 20, section.slice(0, 40));
});

function plain(text: string): string {
  return text.replace(/^ +/gmu, '');
}
