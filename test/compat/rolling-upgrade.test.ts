import assert from 'node:assert/strict';
import { it } from 'node:test';
import { budget } from '../budget.ts';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { releasedBuildOrSkip } from './released-build.ts';
import { checkRollingUpgrade, UPGRADES } from './rolling-upgrade.ts';

/**
 * Each upgrade takes over a minute of CPU time, so only the long run tests both plain and secured clusters for the same
 * release.
 */
const CHECKED: typeof UPGRADES = budget({
  full: UPGRADES.filter(([release, security]) => release !== '0.2.0' || security === 'secured'),
  long: UPGRADES,
});

for (const [release, security] of CHECKED)
  it(`upgrades a ${security} ${release} cluster node by node, and downgrades one node along the way`, async (t) => {
    const released = releasedBuildOrSkip(t, release);
    if (released === undefined) return;
    const { lines, checked } = await checkRollingUpgrade(openBuild(ROOT), released, security);
    assert.deepEqual(lines, []);
    assert.ok(checked > 100, `${checked} checks`);
  });
