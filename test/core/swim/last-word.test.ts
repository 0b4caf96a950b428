/**
 * Tests that a suspect is contacted directly before it is declared dead, because this node may have missed its
 * refutation.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { encodeSuspect } from '../../../src/wire/memberlist/messages.ts';
import { suspicionMinMs } from '../../../src/core/swim/suspicion.ts';
import { alive, SwimHarness, suspect } from './harness.ts';
import { RecordedWorld } from './recorded-world.ts';

const MEMBERS = 20;

/** Returns the times within the next `ms` at which n2 itself was sent a suspect message without a ping. */
function notices(bench: SwimHarness, ms: number): number[] {
  const at: number[] = [];
  for (let passed = 0; passed < ms; passed += 50) {
    bench.forget();
    bench.advance(50);
    for (const { to, messages } of bench.sent()) {
      const isAlone = messages.length === 1 && messages[0]?.kind === 'suspect' && messages[0].node === 'n2';
      if (isAlone && to === '10.0.0.2') at.push(bench.now);
    }
  }
  return at;
}

describe('a suspect', () => {
  it('is notified exactly six times, one gossip interval apart, before it is declared dead', () => {
    const bench = new SwimHarness({ probeIntervalMs: 600_000, suspicionMult: 2 }).withMembers(MEMBERS);
    bench.hear(suspect(2, 1, 'n3'));
    // With such a small multiplier, no confirmations are expected. Gossip of the suspicion finishes long before it
    // times out.
    const spanMs = suspicionMinMs({ suspicionMult: 2, suspicionMaxTimeoutMult: 1, probeIntervalMs: 600_000 }, MEMBERS);
    bench.advance(spanMs - 5_000);
    const at = notices(bench, 4_950);
    assert.equal(bench.stateOf(2), 'suspect@1');
    assert.equal(at.length, 6);
    assert.ok(at.every((ms, i) => i === 0 || Math.abs(ms - (at[i - 1] as number) - 200) <= 50));
    bench.advance(2_000);
    assert.equal(bench.stateOf(2), 'dead@1');
  });

  it('is not notified once it has refuted the suspicion', () => {
    const bench = new SwimHarness({ probeIntervalMs: 10_000 }).withMembers(MEMBERS);
    bench.hear(suspect(2, 1, 'n3'));
    bench.hear(alive(2, 2));
    bench.advance(5_000);
    assert.deepEqual(notices(bench, 300_000), []);
  });

  it('repeats its refutation to a member that missed it, before being declared dead', () => {
    // Disable push/pull, and make probes so rare that none occurs during the suspicion.
    const settings = { pushPullIntervalMs: 0, probeIntervalMs: 60_000, suspicionMult: 2, suspicionMaxTimeoutMult: 1 };
    const network = new RecordedWorld({ seed: 77, settings: { ...settings, gossipToTheDeadMs: 600_000 } });
    network.grow(6);
    const n1 = network.nodes[0];
    assert.ok(n1 !== undefined);
    for (const node of network.nodes.slice(1)) network.join(node, n1);
    network.run(5_000);
    assert.ok(network.isAllAlive(6));
    // Only n1 suspects n3. All others know the incarnation with which it refuted an earlier suspicion.
    network.partition((node) => (node === n1 ? 1 : 2));
    const n3 = network.nodes[2];
    assert.ok(n3 !== undefined);
    network.give(n3, { kind: 'setMeta', meta: Uint8Array.of(99) });
    network.run(5_000);
    const bytes = encodeSuspect({ kind: 'suspect', node: 'n3', incarnation: 1, from: 'n1' });
    network.give(n1, { kind: 'datagram', from: n1.address, bytes });
    assert.equal(n1.swim.member('n3')?.state, 'suspect');
    network.run(20_000);
    network.heal();
    network.run(150_000);
    assert.deepEqual(network.falseDeaths(), []);
    assert.equal(n1.swim.member('n3')?.incarnation, 2);
  });

  it('gets a chance to refute even if a late confirmation would expire the suspicion immediately', () => {
    const bench = new SwimHarness({ probeIntervalMs: 100_000, probeTimeoutMs: 100 }).withMembers(8);
    bench.hear(suspect(2, 1, 'n3'));
    bench.advance(1_000_000);
    bench.hear(suspect(2, 1, 'n4'), suspect(2, 1, 'n5'));
    // The minimum timeout of 400 s elapsed long ago.
    const at = notices(bench, 1_000);
    assert.ok(at.length >= 6, 'and gossip of the confirmation may come its way, too');
    assert.equal(bench.stateOf(2), 'suspect@1');
    bench.hear(alive(2, 2));
    bench.advance(5_000);
    assert.equal(bench.stateOf(2), 'alive@2');
  });
});
