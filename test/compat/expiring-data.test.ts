import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { checkExpiringData, EXPIRING_CASES } from './expiring-data.ts';
import { releasedBuildOrSkip } from './released-build.ts';

for (const [release, security] of EXPIRING_CASES)
  it(`opens the users, leases, history and pauses that ${release} wrote in a ${security} cluster`, async (t) => {
    const released = releasedBuildOrSkip(t, release);
    if (released === undefined) return;
    const { lines, checked } = await checkExpiringData(openBuild(ROOT), released, security);
    assert.deepEqual(lines, []);
    assert.ok(checked > 30, `${checked} checks`);
  });
