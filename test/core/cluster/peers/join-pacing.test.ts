import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SeededRandom } from '../../../../src/base/random.ts';
import { Peers } from '../../../../src/core/cluster/peers/peers.ts';
import { fakeContext } from '../fake-context.ts';

/** Returns the times at which ten discovered addresses are tried, if none of them responds. */
function joinTimes(isAccepted: boolean): number[] {
  const serf = { members: () => [], awaitsResponseFrom: () => isAccepted };
  const peers = new Peers(fakeContext({ config: {}, random: new SeededRandom(1), serf }));
  const gossip = Array.from({ length: 10 }, (_, at) => ({ host: '127.0.0.1', port: 7_000 + at }));
  peers.onDiscovered({ gossip, searched: true }, 0);
  let now = 0;
  return gossip.map(() => {
    now = Math.max(now, peers.nextDeadline());
    assert.notEqual(peers.nextJoin(now), undefined);
    return now;
  });
}

it('a node waits for two accepted joins before it tries more addresses, but not for addresses that are down', () => {
  assert.deepEqual(joinTimes(true), [0, 0, 2_000, 2_000, 4_000, 4_000, 6_000, 6_000, 8_000, 8_000]);
  assert.deepEqual(joinTimes(false), new Array(10).fill(0));
});
