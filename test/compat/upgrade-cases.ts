/** Declares the rolling upgrade tests, which two test files share. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { type Release, releasedBuildOrSkip } from './released-build.ts';
import { checkRollingUpgrade, UPGRADES } from './rolling-upgrade.ts';

export function testUpgradesFrom(isIncluded: (release: Release) => boolean): void {
  for (const [release, security] of UPGRADES.filter(([from]) => isIncluded(from)))
    it(`upgrades a ${security} ${release} cluster node by node, and downgrades one node along the way`, async (t) => {
      const released = releasedBuildOrSkip(t, release);
      if (released === undefined) return;
      const { lines, checked } = await checkRollingUpgrade(openBuild(ROOT), released, security);
      assert.deepEqual(lines, []);
      assert.ok(checked > 100, `${checked} checks`);
    });
}
