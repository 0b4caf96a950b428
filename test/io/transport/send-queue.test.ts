/** Tests the pacing of bulk data on a model of a path with one bottleneck and an unlimited queue. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SendQueue } from '../../../src/io/transport/send-queue.ts';

const MEGABYTE: Uint8Array = new Uint8Array(1e6);

function transfer(megabytes: number, mbit: number, returnAt: (sentAt: number) => number) {
  const returns: number[] = [];
  let [now, freeAt, longestQueueMs, marks] = [0, 0, 0, 0];
  const write = (_message: Uint8Array, from: number, to: number): void => {
    freeAt = Math.max(freeAt, now) + (to - from) / (125 * mbit);
    longestQueueMs = Math.max(longestQueueMs, freeAt - now);
  };
  const mark = (): void => void returns.push(returnAt(Math.max(freeAt, now)));
  const queue = new SendQueue({ write, mark, onBacklog: () => undefined }, { bulkAt: Number.NEGATIVE_INFINITY });
  for (let i = 0; i < megabytes; i++) queue.push(MEGABYTE, now);
  for (queue.pump(now); queue.hasBacklog; queue.pump(now)) {
    now = returns[marks++] ?? assert.fail('the queue is waiting, but no mark is in flight');
    queue.onMarkReturned(now);
  }
  return { tookMs: now, longestQueueMs, marks };
}

describe('the send queue', () => {
  for (const [mbit, rttMs] of [
    [2, 1],
    [10, 1],
    [10, 40],
    [10, 150],
    [100, 150],
    [1_000, 40],
    [1_000, 0.1],
  ] as const)
    it(`fills a link of ${mbit} Mbit/s and ${rttMs} ms, but not its queue`, () => {
      const { tookMs, longestQueueMs, marks } = transfer(50, mbit, (at) => at + rttMs);
      assert.ok(tookMs < 400_000 / mbit + 10 * rttMs + 10, `it took ${tookMs} ms`);
      assert.ok(longestQueueMs < 1.2 * rttMs + 110, `the queue reached ${longestQueueMs} ms`);
      assert.ok(marks < tookMs, 'receivers accept 1,000 marks per second');
    });

  it('does not mistake a busy receiver for a slow link', () => {
    const { tookMs } = transfer(20, 10_000, (at) => (at < 0.1 ? at + 0.1 : 200 * Math.floor(at / 200 + 1)));
    assert.ok(tookMs < 2_500, `it took ${tookMs} ms`);
  });

  it('recovers when the round trip becomes much longer', () => {
    const { tookMs } = transfer(20, 10, (at) => at + (at < 1_000 ? 1 : 200));
    assert.ok(tookMs < 21_000, `it took ${tookMs} ms`);
  });
});
