/** Declares the rolling upgrade tests, which two test files share. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { IS_SOAK } from '../budget.ts';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { type Release, releasedBuildOrSkip } from './released-build.ts';
import { checkRollingUpgrade, UPGRADES } from './rolling-upgrade.ts';

/** The gate upgrades only the secured cluster, which takes the same steps as the plain one. */
const CASES: typeof UPGRADES = UPGRADES.filter(([, security]) => IS_SOAK || security === 'secured');

export function testUpgradesFrom(isIncluded: (release: Release) => boolean): void {
  for (const [release, security] of CASES.filter(([from]) => isIncluded(from)))
    it(`upgrades a ${security} ${release} cluster node by node, and downgrades one node along the way`, async (t) => {
      const released = releasedBuildOrSkip(t, release);
      if (released === undefined) return;
      const { lines, checked } = await checkRollingUpgrade(openBuild(ROOT), released, security);
      assert.deepEqual(lines, []);
      assert.ok(checked > 100, `${checked} checks`);
    });
}
