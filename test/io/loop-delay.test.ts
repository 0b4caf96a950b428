/** Tests which delays of the event loop are reported. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { LoopDelay } from '../../src/io/loop-delay.ts';

it('reports the delays of each window, apart from those of the start', (test) => {
  test.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
  const delays: number[] = [];
  const reports: number[] = [];
  using _delay = new LoopDelay({ takeLateness: () => delays.splice(0) }, (p99Ms) => reports.push(p99Ms));
  const delayAtSecond = new Map([
    [1, 400],
    [7, 30],
    [11, 200],
  ]);
  for (let second = 0; second < 20; second++) {
    delays.push(delayAtSecond.get(second) ?? 1);
    test.mock.timers.tick(1_000);
  }
  assert.deepEqual(reports, [30, 200]);
});
