/** Checks that no test is left out of both the gate and the soak, and that the gate's cases are repeatable. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Selection } from '../budget.ts';
import { readTracked, trackedPaths } from './source-tree.ts';
import { stagesOf, testFiles } from './test-files.ts';

const paths: readonly string[] = trackedPaths();
const sources = paths.filter((path) => /^test\/.*\.ts$/.test(path)).map(readTracked);

function filesOf(selection: Selection): string[] {
  return stagesOf(selection).flatMap(({ files }) => files);
}

function pathsMatching(pattern: RegExp): string[] {
  return sources.filter(({ text }) => pattern.test(text)).map(({ path }) => path);
}

describe('the gate and the soak', () => {
  it('together run every test file in the repository', () => {
    const selected = new Set([...filesOf('quick'), ...filesOf('gate'), ...filesOf('all')]);
    // e2e/deployments/order-deploys runs the example's own test.
    selected.add('examples/orders/orders.test.ts');
    assert.deepEqual(
      [...selected].sort(),
      paths.filter((path) => /\.(?:test|spec)\.[cm]?[jt]sx?$/.test(path)),
    );
  });

  it('miss no tests because of the name of their file', () => {
    const withTests = pathsMatching(/^(?:describe|it|test)\(/m);
    assert.deepEqual(
      withTests.filter((path) => !path.endsWith('.test.ts')),
      // table.test.ts runs this one.
      ['test/habits/programs/run-cases.ts'],
    );
  });

  it('run each of their files once, and keep real processes apart from simulations', () => {
    const real = new Set(testFiles().flatMap(({ name, part }) => (part === 'real' ? [name] : [])));
    for (const selection of ['gate', 'all'] as const) {
      assert.deepEqual(filesOf(selection), [...new Set(filesOf(selection))]);
      for (const { title, files } of stagesOf(selection))
        for (const name of files) assert.equal(real.has(name), title === 'real processes', name);
    }
  });

  it('take no random choices from the commit, the clock or an unseeded generator', () => {
    assert.deepEqual(pathsMatching(/Math\.random\(|'rev-parse',.*'HEAD'\]|\bseed\b.*Date\.now\(/i), []);
  });
});
