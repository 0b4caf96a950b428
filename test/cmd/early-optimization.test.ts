/** Tests which patterns of event loop activity make a node optimize its code early. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createLoadDetector } from '../../cmd/funknode/early-optimization.ts';

/** Each sample is the time since the start, and the part of it during which the loop was active. */
function detect(...samples: readonly (readonly [number, number])[]): boolean[] {
  const isBusy = createLoadDetector();
  return samples.map(([at, active]) => isBusy({ active, idle: at - active }));
}

describe('load detection', () => {
  it('triggers after a second of load, however long the node was idle before', () => {
    assert.deepEqual(detect([4_000, 500], [600_000, 12_000], [600_500, 12_100], [601_000, 12_200]), [
      false,
      false,
      false,
      true,
    ]);
  });

  it('ignores the start, and the activity of an idle leader', () => {
    assert.ok(!detect([300, 290], [1_500, 900], [3_500, 1_000], [6_000, 1_150], [20_000, 1_700]).includes(true));
  });
});
