import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { checkExpiringData } from './expiring-data.ts';
import { releasedBuildOrSkip } from './released-build.ts';

for (const security of ['plain', 'secured'] as const)
  it(`opens the users, leases, history and pauses that 0.2.0 wrote in a ${security} cluster`, async (t) => {
    const released = releasedBuildOrSkip(t, '0.2.0');
    if (released === undefined) return;
    const { lines, checked } = await checkExpiringData(openBuild(ROOT), released, security);
    assert.deepEqual(lines, []);
    assert.ok(checked > 30, `${checked} checks`);
  });
