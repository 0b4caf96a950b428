/**
 * Causes real faults in network namespaces, and checks that Prometheus with the shipped rules, `funkctl` and the
 * console report each with the right severity. The states are in `states.ts`. The rules' durations are divided by ten.
 *
 * `FUNK_TEST_PACKAGE` selects another build or an installed package, `FUNK_TEST_STATES` is a regular expression that
 * selects states, and `FUNK_TEST_SPEEDUP` overrides the divisor.
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { PeerProcess, skipWithout } from '../../peers/peer.ts';
import { Namespaces, skipWithoutNamespaces } from '../network-namespaces.ts';
import { skipWithoutMounts } from '../small-disk.ts';

const PROGRAM = fileURLToPath(new URL('../programs/alert-states.js', import.meta.url));
const SPEEDUP = process.env['FUNK_TEST_SPEEDUP'] ?? '10';
const skip = skipWithoutNamespaces() || skipWithoutMounts() || skipWithout('nft') || skipWithout('prometheus');

export function testStates(mode: 'program' | 'embedded'): void {
  it('the alerts, funkctl and the console agree on every state', { skip }, async (test) => {
    using namespaces = new Namespaces(4);
    const inside = ['netns', 'exec', namespaces.middle, process.execPath, PROGRAM];
    const run = new PeerProcess('ip', [...inside, namespaces.prefix, mode, SPEEDUP]);
    assert.equal((await run.ended).code, 0, run.lines.join('\n'));
    for (const line of run.lines) test.diagnostic(line);
  });
}
