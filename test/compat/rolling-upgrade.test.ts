import assert from 'node:assert/strict';
import { it } from 'node:test';
import { IS_SOAK } from '../budget.ts';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { OLDEST_PEER, releasedBuildOrSkip } from './released-build.ts';
import { checkRollingUpgrade, UPGRADES } from './rolling-upgrade.ts';

for (const [release, security] of UPGRADES)
  it(`upgrades a ${security} ${release} cluster node by node, and downgrades one node along the way`, {
    skip: (release !== OLDEST_PEER || security === 'plain') && !IS_SOAK && 'runs in the soak',
  }, async (t) => {
    const released = releasedBuildOrSkip(t, release);
    if (released === undefined) return;
    const { lines, checked } = await checkRollingUpgrade(openBuild(ROOT), released, security);
    assert.deepEqual(lines, []);
    assert.ok(checked > 100, `${checked} checks`);
  });
