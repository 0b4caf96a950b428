import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { RuntimeName } from '../../../src/io/runtime.ts';
import { ThreadClock } from '../../../src/node/thread/thread-clock.ts';

/** Two threads whose clocks differ by `offsetMs`. The node's thread took 300 ms to start. */
class Threads {
  nowMs = 1_000;
  /** The one-way latency, or undefined if the node's thread does not respond. */
  latencyMs: number | undefined = 0.25;
  calls = 0;
  readonly clock: ThreadClock;
  readonly #offsetMs: number;

  constructor(offsetMs: number, runtime: RuntimeName) {
    this.#offsetMs = offsetMs;
    const own = { monotonic: () => this.nowMs, wall: () => 0 };
    const first = { beforeMs: this.nowMs - 300, nodeMs: this.nowMs - 10 + offsetMs, afterMs: this.nowMs };
    this.clock = new ThreadClock(own, () => this.#read(), first, runtime);
  }

  /** Returns how far the estimate is ahead of the node's clock. */
  error(): number {
    return this.clock.monotonic() - (this.nowMs + this.#offsetMs);
  }

  #read(): number | undefined {
    this.calls += 1;
    if (this.latencyMs === undefined) return undefined;
    this.nowMs += 2 * this.latencyMs;
    return this.nowMs - this.latencyMs + this.#offsetMs;
  }
}

describe('the node’s clock, as read by the application', () => {
  it('is exact in Node.js, and never calls the node', () => {
    const threads = new Threads(0, 'Node.js');
    assert.deepEqual([threads.error(), threads.calls], [0, 0]);
  });

  it('is measured once when the clocks have different origins', () => {
    const cases = [
      [-50, 'Bun'],
      [5, 'Deno'],
      [-5_000, 'Node.js'],
      [5_000, 'Node.js'],
    ] as const;
    for (const [offsetMs, runtime] of cases) {
      const threads = new Threads(offsetMs, runtime);
      assert.equal(threads.error(), 0.25);
      threads.nowMs += 60_000;
      assert.deepEqual([threads.error(), threads.calls], [0.25, 1]);
    }
  });

  it('never lags or goes backward while the node is unresponsive or slow, and becomes precise afterward', () => {
    // In the second case, the estimate improves by more than the time that has passed.
    for (const latencies of [
      [undefined, 40, 20, 0.25, 0.25],
      [undefined, 0.25, 0.25, 0.25],
    ]) {
      const threads = new Threads(-700, 'Bun');
      let previous = Number.NEGATIVE_INFINITY;
      for (const latencyMs of latencies) {
        threads.latencyMs = latencyMs;
        threads.nowMs += 100;
        assert.ok(threads.error() >= 0 && threads.clock.monotonic() >= previous);
        previous = threads.clock.monotonic();
      }
      assert.equal(threads.error(), 0.25);
    }
  });
});
