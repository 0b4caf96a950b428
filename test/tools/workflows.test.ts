/** Checks that the workflows cover the whole soak and every supported version of Node.js. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { isInPart, parsePart } from './soak-parts.ts';
import { readTracked } from './source-tree.ts';
import { testFiles } from './test-files.ts';

/** Returns the numbers and fractions in the text that `pattern` matches. */
function listIn(path: string, pattern: RegExp): string[] {
  const list = pattern.exec(readTracked(path).text)?.[0].match(/[\d/]+/g);
  return list ?? assert.fail(`${path} does not match ${pattern}`);
}

it('the nightly workflow runs every test file in exactly one part', () => {
  const parts = listIn('.github/workflows/soak.yml', /part: \[.*\]/).map(parsePart);
  for (const { name } of testFiles()) assert.equal(parts.filter((part) => isInPart(name, part)).length, 1, name);
});

it('the workflow runs npm test on the versions of Node.js that the README supports', () => {
  assert.deepEqual(
    listIn('.github/workflows/ci.yml', /node: \[.*\]/),
    listIn('README.md', /(?:\d+, )+\d+ and \d+ are supported/),
  );
});
