/** Checks that the workflows cover the whole soak and the oldest supported Node.js. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { OLDEST_NODE } from './node-releases.ts';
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

it('the workflow and the tests use the oldest Node.js that the package supports', () => {
  const { engines } = JSON.parse(readTracked('package.json').text) as { engines: { node: string } };
  assert.equal(`${engines.node}.0.0`, `>=${OLDEST_NODE}`);
  assert.ok(readTracked('.github/workflows/ci.yml').text.includes(`node: ['${OLDEST_NODE}', `));
});
