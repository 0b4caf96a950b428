import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { StallMeter } from '../../src/io/stall-meter.ts';

interface Rig extends Disposable {
  readonly stats: { stallMaxMs: number; stalls: number };
  readonly meter: StallMeter;
  pass(idleMs: number, busyMs: number, latenessMs?: number): void;
}

function rig(): Rig {
  const stats = { stallMaxMs: 0, stalls: 0 };
  let now = 0;
  let idle = 0;
  const meter = new StallMeter(stats, { now: () => now, idle: () => idle });
  meter.sample(0);
  const pass = (idleMs: number, busyMs: number, latenessMs = 0): void => {
    idle += idleMs;
    now += idleMs + busyMs;
    meter.sample(latenessMs);
  };
  return { stats, meter, pass, [Symbol.dispose]: () => meter[Symbol.dispose]() };
}

describe('the stall meter', () => {
  it('reports a stall that delays no timer, and ignores idle time', () => {
    using one = rig();
    one.pass(900, 80);
    assert.deepEqual(one.stats, { stallMaxMs: 80, stalls: 1 });
  });

  it('reports a suspended process, and counts it once for two overdue timers', () => {
    using one = rig();
    one.pass(4_000, 0, 3_950);
    one.pass(0, 1, 3_900);
    assert.deepEqual(one.stats, { stallMaxMs: 3_950, stalls: 1 });
  });

  it('keeps the maximum for five minutes, and then falls back to the next longest stall', () => {
    using one = rig();
    one.pass(55_000, 4_600);
    one.pass(1_000, 20);
    for (let second = 0; second < 298; second++) one.pass(999, 1);
    assert.equal(one.stats.stallMaxMs, 4_600);
    for (let second = 0; second < 30; second++) one.pass(999, 1);
    assert.deepEqual(one.stats, { stallMaxMs: 20, stalls: 1 });
  });

  it('measures the real thread', async () => {
    const stats = { stallMaxMs: 0, stalls: 0 };
    using meter = new StallMeter(stats);
    await sleep(1);
    meter.sample(0);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 70);
    meter.sample(0);
    assert.ok(stats.stallMaxMs >= 60, `${stats.stallMaxMs} ms`);
  });
});
