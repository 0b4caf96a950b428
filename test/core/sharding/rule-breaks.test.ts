/**
 * Plants one bug for each rule in ownership.md. The built code is copied, the rule is broken in the copy, and the
 * step tests that cite the rule must then fail. For the planted bugs that the randomized runs of `model/` and the
 * simulator detect, see `model/mistakes.ts` and `test/sim/`.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { breakRule, copyBuilt, removePlanted } from '../../sim/planted/planting.ts';
import { findFailingTests } from '../../sim/planted/planted-tests.ts';
import { BREAKS } from './rule-breaks.ts';

const STEP_TESTS: readonly string[] = [
  'core/sharding/leases/holder',
  'core/sharding/leader',
  'core/sharding/moving',
  'core/sharding/cases',
];

const COPIED: readonly string[] = ['src', 'test/core/sharding', 'test/core/cluster'];

describe('sharding: one planted bug per rule', () => {
  let folder = '';
  before(() => {
    folder = copyBuilt(COPIED);
  });
  after(removePlanted);

  for (const { id, mistake, change, tests } of BREAKS) {
    it(`${id}: ${mistake}`, async (t) => {
      const restoreRule = breakRule(folder, change);
      const failed = await findFailingTests(folder, tests ?? STEP_TESTS, `${id}:`);
      restoreRule();
      assert.notDeepEqual(failed, [], `a test of ${id} fails`);
      t.diagnostic(`noticed by: ${failed.join('; ')}`);
    });
  }

  it('none of these tests fails without a planted bug', async () => {
    assert.deepEqual(await findFailingTests(folder, STEP_TESTS, '[OC]-\\d+:'), []);
  });
});
