/**
 * Builds the last commit and runs all of `npm test` with Node.js for Windows under Wine. This is too slow for CI, so
 * run it with `.ci/soak --long wine-suite`.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { it } from 'node:test';
import { budget } from '../budget.ts';
import { tempDir } from '../support/temp-dir.ts';
import { npmOnline } from '../tools/network-isolation.ts';
import { ROOT } from '../tools/source-tree.ts';
import { skipWithoutWine, Wine } from './wine.ts';

const TIMEOUT_MS = 120 * 60_000;
const PRELOAD = '--import=./dist/test/install/programs/wine-preload.js';

const skip = budget<string | false>({ full: 'runs in the long soak', long: false }) || skipWithoutWine();

it('the build and `npm test` pass under Wine', { skip }, async (t) => {
  const directory = tempDir('wine');
  let wine: Wine | undefined;
  t.after(async () => {
    await wine?.close();
  });
  wine = await Wine.create(directory);
  // Wine has no network, so the Windows packages are installed from outside.
  const checkout = join(directory, 'checkout');
  execFileSync('git', ['clone', '--quiet', ROOT, checkout]);
  execFileSync(...npmOnline(['ci', '--os=win32', '--cpu=x64', '--ignore-scripts', '--no-audit']), { cwd: checkout });
  await wine.run(['node', 'scripts/build.mjs'], checkout);
  // The filter adds the slow files that `npm test` leaves to the gate.
  const runner = wine.start(['node', '--enable-source-maps', PRELOAD, 'dist/test/run.js', 'test/'], checkout);
  assert.equal(await runner.exits(TIMEOUT_MS), 0, runner.output);
  assert.match(runner.output, /^ℹ pass [1-9]/m);
  for (const line of runner.output.match(/(?<=^ℹ ).*|(?<=^✔ ).* skipped .*/gm) ?? []) t.diagnostic(line);
});
