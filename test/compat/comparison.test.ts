/** Runs `npm run compare` as part of the soak. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { skipWithout } from '../peers/peer.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { ROOT } from '../tools/source-tree.ts';
import { LATEST_RELEASE, releasedBuildOrSkip } from './released-build.ts';

const TIMEOUT_MS = 55 * 60_000;
const skip =
  process.getuid?.() === 0 ? skipWithout('etcd') || skipWithout('nginx') || skipWithout('haproxy') : 'needs root';

it(`programs under load have no errors or hangs that they did not have in ${LATEST_RELEASE}`, {
  skip,
}, async (test) => {
  if (releasedBuildOrSkip(test, LATEST_RELEASE) === undefined) return;
  const main = join(ROOT, 'dist/bench/compare/main.js');
  await using comparison = new SpawnedProcess(process.execPath, [main], { name: 'compare', detached: true });
  const code = await comparison.exitCode(TIMEOUT_MS);
  writeFileSync(join(ROOT, 'dist/comparison.txt'), comparison.output);
  const summary = comparison.out.slice(Math.max(0, comparison.out.indexOf('## Against')));
  assert.equal(code, 0, summary + comparison.err);
  test.diagnostic(summary);
});
