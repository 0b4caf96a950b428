/** Tests how late the node's timer counts as, which decides whether a leader hands over. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SystemClock } from '../../src/io/system-clock.ts';

for (const agoMs of [60_000, Number.POSITIVE_INFINITY])
  it(`does not count the ${agoMs} ms by which a deadline had passed when it was set`, async () => {
    const clock = new SystemClock();
    const setAt = clock.monotonic();
    await new Promise<void>((resolve) => clock.wakeAt(setAt - agoMs, resolve));
    const [latenessMs = assert.fail('no sample')] = clock.takeLateness();
    assert.ok(latenessMs <= clock.monotonic() - setAt, `${latenessMs} ms`);
  });

it('counts the time for which the thread was blocked after the deadline', async () => {
  const clock = new SystemClock();
  const fired = new Promise<void>((resolve) => clock.wakeAt(Number.NEGATIVE_INFINITY, resolve));
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 30);
  await fired;
  assert.ok(clock.lateness() >= 29, `${clock.lateness()} ms`);
});
