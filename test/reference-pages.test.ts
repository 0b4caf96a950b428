// Command: npm run test:real
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import { referencePages } from './tools/reference-pages.ts';

it('the generated reference is current', () => {
  for (const [path, text] of referencePages())
    assert.ok(readFileSync(path, 'utf8') === text, `${path} is outdated: run "npm run docs"`);
});
