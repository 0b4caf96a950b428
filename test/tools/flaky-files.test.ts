/** Runs the test runner itself on a small project whose test files fail a given number of times. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT } from './source-tree.ts';

const scratch: string = tempDir('runner');

interface Outcome {
  readonly status: number | null;
  readonly output: string;
  /** The number of times that each test file ran. */
  readonly runs: Readonly<Record<string, number>>;
}

/** Runs a sample project. `failures` specifies how many times each `test/e2e/NAME.test.ts` fails before it passes. */
function runProject(flakyList: string, failures: Readonly<Record<string, number>>): Outcome {
  const root = tempDir('project', scratch);
  for (const path of ['run.js', 'budget.js', 'support', 'tools'])
    cpSync(join(ROOT, 'dist/test', path), join(root, 'dist/test', path), { recursive: true });
  cpSync(join(ROOT, 'test/tools/isolated-node.sh'), join(root, 'test/tools/isolated-node.sh'));
  for (const folder of ['test/e2e', 'dist/test/e2e']) mkdirSync(join(root, folder), { recursive: true });
  writeFileSync(join(root, 'package.json'), '{ "type": "module" }');
  writeFileSync(join(root, 'tsconfig.json'), '{}');
  writeFileSync(join(root, 'test/flaky.txt'), flakyList);
  for (const [name, count] of Object.entries(failures)) {
    const program = `
      import { appendFileSync, statSync } from 'node:fs';
      import { it } from 'node:test';
      it('${name}', () => {
        appendFileSync('${name}.runs', 'x');
        const run = statSync('${name}.runs').size;
        if (run <= ${count}) throw new Error('failure ' + run + ' of ${name}');
      });`;
    writeFileSync(join(root, `test/e2e/${name}.test.ts`), program);
    writeFileSync(join(root, `dist/test/e2e/${name}.test.js`), program);
  }
  const { status, stdout, stderr } = spawnSync(process.execPath, ['dist/test/run.js'], {
    cwd: root,
    env: { FUNKNODE_TESTS: 'all', PATH: process.env['PATH'] },
    encoding: 'utf8',
  });
  const countRuns = (file: string): number => (existsSync(file) ? readFileSync(file).length : 0);
  const runs = Object.keys(failures).map((name) => [name, countRuns(join(root, `${name}.runs`))] as const);
  return { status, output: stdout + stderr, runs: Object.fromEntries(runs) };
}

describe("the test runner's retry logic", () => {
  const LISTED = '# A comment.\n\ntest/e2e/listed.test.ts # a port may be taken\n';

  it('fails the run when an unlisted file fails once', () => {
    const { status, runs, output } = runProject(LISTED, { listed: 0, other: 1 });
    assert.deepEqual({ status, runs }, { status: 1, runs: { listed: 1, other: 1 } }, output);
  });

  it('retries a listed file, and prints its first failure and the suspected cause', () => {
    const { status, runs, output } = runProject(LISTED, { listed: 1 });
    assert.deepEqual({ status, runs }, { status: 0, runs: { listed: 2 } }, output);
    assert.match(output, /failure 1 of listed/);
    assert.match(output, /suspected cause: a port may be taken/);
  });

  it('retries a listed file only once', () => {
    const { status, runs, output } = runProject(LISTED, { listed: 2 });
    assert.deepEqual({ status, runs }, { status: 1, runs: { listed: 2 } }, output);
  });

  for (const [list, message] of [
    ['test/e2e/listed.test.ts #\n', 'flaky.txt:1: test/e2e/listed.test.ts has no suspected cause'],
    ['test/e2e/ # all of them\n', 'flaky.txt:1: test/e2e/ is not a test file'],
    [LISTED + LISTED, 'flaky.txt:6: test/e2e/listed.test.ts is listed twice'],
  ] as const)
    it(`runs nothing if ${message}`, () => {
      const { status, runs, output } = runProject(list, { listed: 0 });
      assert.deepEqual({ status, runs }, { status: 1, runs: { listed: 0 } }, output);
      assert.ok(output.includes(message), output);
    });
});
