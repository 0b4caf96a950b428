/**
 * Causes real faults in network namespaces, and checks that Prometheus with the shipped rules, `funkctl` and the
 * console report each with the right severity. The states are in `states.ts` and `incidents.ts`. The live
 * Prometheus runs ten times as fast, and a recording of each state is replayed with the unmodified rules.
 *
 * `FUNK_TEST_PACKAGE` selects another build or an installed package, `FUNK_TEST_STATES` is a regular expression that
 * selects states, and `FUNK_TEST_SPEEDUP` overrides the divisor.
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { PeerProcess, skipWithout } from '../../../peers/peer.ts';
import { Namespaces, skipWithoutNamespaces } from '../../support/network-namespaces.ts';
import { skipWithoutMounts } from '../../support/small-disk.ts';
import { PLACES } from './monitored-cluster.ts';

const PROGRAM = fileURLToPath(new URL('../../programs/alert-states.js', import.meta.url));
const SPEEDUP = process.env['FUNK_TEST_SPEEDUP'] ?? '10';
const skip =
  skipWithoutNamespaces() ||
  skipWithoutMounts() ||
  skipWithout('nft') ||
  ['prometheus', 'promtool', 'etcd', 'etcdctl', 'gcc'].map((name) => skipWithout(name)).find(Boolean) ||
  false;

export function testStates(mode: 'program' | 'embedded' | 'routine' | 'incidents' | 'workloads'): void {
  it('the alerts, funkctl and the console agree on every state', { skip }, async (test) => {
    using namespaces = new Namespaces(PLACES.length);
    const inside = ['netns', 'exec', namespaces.middle, process.execPath, PROGRAM];
    const run = new PeerProcess('ip', [...inside, namespaces.prefix, mode, SPEEDUP]);
    assert.equal((await run.ended).code, 0, run.lines.join('\n'));
    for (const line of run.lines) test.diagnostic(line);
  });
}
