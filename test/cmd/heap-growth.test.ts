/** Tests which patterns of full garbage collections mark a node as busy, and how far its heap may grow. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createBusyDetector, growthPercent } from '../../cmd/funknode/heap-growth.ts';

describe('busy detection', () => {
  it('triggers on the fifth full collection within five seconds', () => {
    assert.deepEqual([0, 400, 800, 1_200, 1_600].map(createBusyDetector()), [false, false, false, false, true]);
  });

  it('ignores the occasional collections with which an idle process releases memory', () => {
    assert.ok(![8_200, 8_800, 9_400, 108_200, 108_800, 109_400].some(createBusyDetector()));
  });
});

it('lets a heap grow by 48 MiB, but by no more than 200% and no less than 40%', () => {
  const percents = [10, 48, 96, 1_000].map((mebibytes) => growthPercent(mebibytes * 1024 * 1024));
  assert.deepEqual(percents, [200, 100, 50, 40]);
});
