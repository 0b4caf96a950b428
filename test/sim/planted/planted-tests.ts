/** Runs tests against a copy of the built code that contains a planted bug, to see which tests detect it. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';

/** Runs the tests whose names start with `pattern` in a separate process, and returns the names of those that fail. */
export async function findFailingTests(folder: string, tests: readonly string[], pattern: string): Promise<string[]> {
  const files = tests.map((name) => pathToFileURL(join(folder, `test/${name}.test.js`)).href);
  const program = files.map((url) => `await import(${JSON.stringify(url)});`).join('');
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  const args = ['--test-reporter=tap', `--test-name-pattern=^${pattern}`, '--input-type=module', '--eval', program];
  const run = spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'inherit'] });
  const [output] = await Promise.all([text(run.stdout), once(run, 'close')]);
  assert.match(output, /^# pass \d+$/m, output);
  return [...output.matchAll(/^ +not ok \d+ - (.*)$/gm)].map(([, name]) => name ?? '');
}
