/** Tests when the system clock runs a turn that an input has requested (raft.md 12.1). */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { SystemClock } from '../../src/io/system-clock.ts';

class ManualClock extends SystemClock {
  now = 1_000;

  override monotonic(): number {
    return this.now;
  }

  /** Requests a turn, and returns true if it ran before the event loop continued. */
  async runsDirectly(): Promise<boolean> {
    let hasRun = false;
    this.soon(() => {
      hasRun = true;
    });
    assert.equal(hasRun, false, 'a turn must never run within the call');
    await Promise.resolve();
    const isDirect = hasRun;
    await nextIteration();
    assert.equal(hasRun, true);
    return isDirect;
  }

  async countDirectTurns(turns: number, intervalMs: number): Promise<number> {
    let count = 0;
    for (let i = 0; i < turns; i++, this.now += intervalMs) if (await this.runsDirectly()) count += 1;
    return count;
  }
}

describe('a turn', () => {
  it('follows its input directly at light load, waits for other sockets under load, and recovers', async () => {
    const clock = new ManualClock();
    assert.equal(await clock.countDirectTurns(50, 5), 50);
    assert.equal(await clock.countDirectTurns(50, 0), 6);
    assert.equal(await clock.countDirectTurns(50, 1), 0);
    clock.now += 25;
    assert.equal(await clock.countDirectTurns(50, 5), 50);
  });

  it('waits for the other sockets if a deadline has passed, because they may hold a heartbeat', async () => {
    const clock = new ManualClock();
    clock.wakeAt(clock.now + 300, () => undefined);
    assert.equal(await clock.runsDirectly(), true);
    clock.now += 400;
    assert.equal(await clock.runsDirectly(), false);
    clock.wakeAt(Number.POSITIVE_INFINITY, () => undefined);
  });
});
