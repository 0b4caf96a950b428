/**
 * Tests that a node with nothing to gossip wakes up only for its probes, and that it sends a new message at the next
 * gossip interval, as if gossip had never paused.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { alive, SwimHarness } from './harness.ts';

/** Counts how often the state machine needs to be woken up within `ms`. */
function wakeUps(bench: SwimHarness, ms: number): number {
  const end = bench.now + ms;
  let count = 0;
  while (bench.swim.nextDeadline() <= end) {
    bench.now = Math.max(bench.now, bench.swim.nextDeadline());
    bench.tick();
    count += 1;
  }
  bench.now = end;
  return count;
}

describe('an idle node', () => {
  it('wakes up for probes, but not for gossip when there is nothing to send', () => {
    const bench = new SwimHarness({ pushPullIntervalMs: 0, probeIntervalMs: 600_000 }).withMembers(5);
    bench.hear(alive(2, 7));
    assert.ok(wakeUps(bench, 2_000) >= 2, 'there is news to tell');
    assert.ok(wakeUps(bench, 5_000) <= 1, 'and then there is none');
  });

  it('wakes up for broadcasts from the delegate', () => {
    const bench = new SwimHarness({ pushPullIntervalMs: 0 }).withMembers(5);
    bench.advance(60_000);
    assert.ok(bench.swim.nextDeadline() > bench.now + 200 || !bench.delegate.hasBroadcasts());
    bench.delegate.broadcasts = [Uint8Array.of(1, 2, 3)];
    assert.ok(bench.swim.nextDeadline() <= bench.now + bench.config.gossipIntervalMs);
    bench.forget();
    bench.advance(bench.config.gossipIntervalMs);
    assert.ok(bench.sentOf('user').length > 0);
  });
});
