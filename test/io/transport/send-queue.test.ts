/** Tests the pacing of bulk data on a model of a path with one bottleneck and an unlimited queue. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SendQueue } from '../../../src/io/transport/send-queue.ts';

const MEGABYTE: Uint8Array = new Uint8Array(1e6);

/** Returns a function that sends some megabytes over one link after a pause, at the given bandwidth. */
function link(returnAt: (sentAt: number) => number) {
  const returns: number[] = [];
  let now = 0;
  let freeAt = 0;
  let longestQueueMs = 0;
  let marks = 0;
  let bandwidth = 0;
  const write = (_message: Uint8Array, from: number, to: number): void => {
    freeAt = Math.max(freeAt, now) + (to - from) / (125 * bandwidth);
    longestQueueMs = Math.max(longestQueueMs, freeAt - now);
  };
  const mark = (): void => void returns.push(returnAt(Math.max(freeAt, now)));
  const queue = new SendQueue({ write, mark, onBacklog: () => undefined }, { bulkAt: Number.NEGATIVE_INFINITY });
  const returnMark = (): void => {
    now = returns[marks++] ?? assert.fail('the queue is waiting, but no mark is in flight');
    queue.onMarkReturned(now);
  };
  return (megabytes: number, mbit: number, pauseMs = 0) => {
    while (marks < returns.length) returnMark();
    now += pauseMs;
    const startedAt = now;
    [bandwidth, longestQueueMs] = [mbit, 0];
    for (let i = 0; i < megabytes; i++) queue.push(MEGABYTE, now);
    for (queue.pump(now); queue.hasBacklog; queue.pump(now)) returnMark();
    return { tookMs: now - startedAt, sentMs: freeAt - startedAt, longestQueueMs, marks };
  };
}

function transfer(megabytes: number, mbit: number, returnAt: (sentAt: number) => number) {
  return link(returnAt)(megabytes, mbit);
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

  for (const pauseMs of [1_000, 600_000]) {
    it(`returns to a long link's former rate after one round trip, following a pause of ${pauseMs} ms`, () => {
      const send = link((at) => at + 150);
      send(5, 1_000);
      const { sentMs } = send(1, 1_000, pauseMs);
      assert.ok(sentMs < 1.2 * 150, `it took ${sentMs} ms`);
    });

    for (const mbit of [2, 10, 40, 100])
      it(`does not fill the queue of a link that has slowed to ${mbit} Mbit/s in a pause of ${pauseMs} ms`, () => {
        const send = link((at) => at + 150);
        send(50, 1_000);
        const { longestQueueMs } = send(5, mbit, pauseMs);
        assert.ok(longestQueueMs < 1.2 * 150 + 110, `the queue reached ${longestQueueMs} ms`);
      });
  }

  it('does not mistake a busy receiver for a slow link', () => {
    const { tookMs } = transfer(20, 10_000, (at) => (at < 0.1 ? at + 0.1 : 200 * Math.floor(at / 200 + 1)));
    assert.ok(tookMs < 2_500, `it took ${tookMs} ms`);
  });

  it('recovers when the round trip becomes much longer', () => {
    const { tookMs } = transfer(20, 10, (at) => at + (at < 1_000 ? 1 : 200));
    assert.ok(tookMs < 21_000, `it took ${tookMs} ms`);
  });
});
