/**
 * Plants storage bugs that the power failure and corruption tests in this directory must detect (testing.md 6). It
 * copies the built code, breaks one rule in the copy, and runs the tests there.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { findFailingTests } from '../../sim/planted/planted-tests.ts';
import { breakRule, copyBuilt, removePlanted } from '../../sim/planted/planting.ts';
import { STORAGE_BUGS } from './storage-bugs.ts';

const TESTS: readonly string[] = ['io/storage/disk-log-crash', 'io/storage/disk-log-damage'];

describe('a planted storage bug', () => {
  let folder = '';
  before(() => {
    folder = copyBuilt(['src', 'test/io/storage']);
  });
  after(removePlanted);

  for (const [name, pattern, change] of STORAGE_BUGS) {
    it(`is detected: ${name}`, async (t) => {
      const mend = breakRule(folder, change);
      const failed = await findFailingTests(folder, TESTS, pattern);
      mend();
      assert.notDeepEqual(failed, [], 'some test fails');
      t.diagnostic(`by: ${failed[0]}`);
    });
  }
});
