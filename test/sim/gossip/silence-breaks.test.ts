/** Breaks each condition of the verdict on a silent member, to verify that `silence.test.ts` detects it. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { after, it } from 'node:test';
import { findFailingTests } from '../planted/planted-tests.ts';
import { plant, removePlanted } from '../planted/planting.ts';

const BREAKS: readonly (readonly [rule: string, broken: string, foundBy: string])[] = [
  ['this.end(ping.check.row.name);', ';', 'is cut off from the leader'],
  ['2 * recent.length > present.length &&', '', 'pauses, and has a leader whose network stalls'],
  ['&& nackedRequestAt >= since', '', 'pauses, and has a leader whose network stalls'],
  ['&& !present.some(isAwaited)', '', 'is reached only by a member that the leader does not reach'],
  ['now >= check.until && this', 'this', 'pauses for 2 s'],
];

after(removePlanted);

for (const [rule, broken, foundBy] of BREAKS)
  it(`a member is declared dead wrongly without ${rule}`, async () => {
    const folder = plant({ file: 'src/core/swim/silence-checks.js', rule, broken });
    const failing = await findFailingTests(folder, ['sim/gossip/silence'], `is not declared dead if it ${foundBy}`);
    assert.notDeepEqual(failing, []);
  });
