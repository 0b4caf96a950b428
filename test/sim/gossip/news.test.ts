/** Tests that news does not wait for the gossip timer, and what that costs. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { form, measureSpread, settle } from './measures.ts';

/** A Serf agent sends three packets in each 200 ms, and each message `4 * ceil(log10(n + 1))` times. */
const SERF_PACKETS_PER_SECOND = 15;
const serfPacketsPerChange = (count: number): number => count * 4 * Math.ceil(Math.log10(count + 1));
/** A member pings one other member each second, and answers one ping on average. */
const PROBE_PACKETS_PER_SECOND = 2;

for (const count of [3, 10, 30])
  it(`a change reaches ${count} members in one network delay, with fewer than twice Serf's packets`, () => {
    const formed = form(count, { seed: count });
    const { world } = formed;
    world.run(10_000);
    for (let change = 0; change < 5; change++) {
      const [packetsBefore, startedAt] = [world.datagrams, world.now];
      assert.ok(Math.max(...measureSpread(formed, change).times) <= 2);
      settle(formed);
      const probes = (count * PROBE_PACKETS_PER_SECOND * (world.now - startedAt)) / 1_000;
      assert.ok(world.datagrams - packetsBefore - probes < 2 * serfPacketsPerChange(count));
    }
  });

it('under a storm of changes, members send at most twice as many packets as Serf agents, and still agree', () => {
  const formed = form(10, { seed: 1 });
  const { world } = formed;
  const storm = (seconds: number): number => {
    const before = world.datagrams;
    for (let step = 0; step < seconds * 50; step++) {
      for (const node of world.nodes) world.give(node, { kind: 'setMeta', meta: Uint8Array.of(step & 255) });
      world.run(20);
    }
    return (world.datagrams - before) / world.nodes.length / seconds;
  };
  storm(2);
  const rate = storm(5);
  assert.ok(rate <= 2 * SERF_PACKETS_PER_SECOND + PROBE_PACKETS_PER_SECOND + 1, `${rate} packets per second`);
  settle(formed);
});
