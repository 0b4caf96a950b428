/** Checks the list of unreached code against the sources. Only the soak runs it, so a rename cannot fail the gate. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { trackedPaths } from '../../tools/source-tree.ts';
import { functionNames, LIST, parseList, readSource } from './holes.ts';

it(`${LIST} names only existing functions, each once`, () => {
  const list = parseList(readSource(LIST));
  const files = new Set(trackedPaths());
  const stale = list.filter(
    ({ file, name }) => !files.has(file) || (name !== '*' && !functionNames(readSource(file)).includes(name)),
  );
  assert.deepEqual(stale, []);
  const keys = list.map(({ file, name }) => `${file} | ${name}`);
  assert.deepEqual(
    keys.filter((key, index) => keys.indexOf(key) !== index),
    [],
  );
});
