/** Tests that a scan of many connections is spread over iterations of the event loop, and misses none. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { PacedScan } from '../../../src/io/pacing/paced-scan.ts';
import { until } from '../../support/until.ts';
import { SlowWork } from './slow-work.ts';

const NUMBERS: readonly number[] = Array.from({ length: 40 }, (_, at) => at);

it('visits a few members in each iteration, and follows changes to the set', async () => {
  const work = new SlowWork();
  const members = new Set(NUMBERS);
  const visited: number[] = [];
  new PacedScan(members, 4, (member) => {
    work.perform();
    visited.push(member);
  }).start();
  assert.deepEqual(visited, [0, 1, 2, 3]);
  members.delete(20);
  members.add(40);
  await until(() => visited.includes(40));
  assert.deepEqual(visited, [...members]);
  assert.ok(work.longestRun <= 8, `${work.longestRun} in one iteration`);
});

it('repeats a scan once if it is started again while it is in progress', async () => {
  const visited: number[] = [];
  const scan = new PacedScan(new Set(NUMBERS), 4, (member) => visited.push(member));
  for (let count = 0; count < 3; count++) scan.start();
  await until(() => visited.length >= 2 * NUMBERS.length);
  assert.deepEqual(visited, [...NUMBERS, ...NUMBERS]);
});
