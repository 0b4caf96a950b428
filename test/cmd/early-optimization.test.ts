/** Tests which patterns of CPU usage make a node optimize its code early. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createLoadDetector } from '../../cmd/funknode/early-optimization.ts';

/** Each sample is the time since the start, and the CPU time until then. Returns the index of the first busy one. */
function firstBusy(...samples: readonly (readonly [number, number])[]): number {
  const isBusy = createLoadDetector();
  return samples.findIndex(([at, cpuMs]) => isBusy({ at, cpuMs }));
}

describe('load detection', () => {
  it('triggers after a second of load, however long the node was idle before', () => {
    assert.equal(firstBusy([20_000, 1_100], [600_000, 12_000], [600_500, 12_300], [601_000, 12_600]), 3);
  });

  it('triggers after several seconds of light load', () => {
    assert.equal(firstBusy([9_000, 1_000], [10_000, 1_200], [11_000, 1_400], [12_000, 1_600]), 3);
  });

  it('ignores separate bursts, such as scrapes', () => {
    assert.equal(firstBusy([9_000, 1_000], [10_000, 1_300], [24_000, 1_700], [25_000, 2_000]), -1);
  });

  it('ignores the start, and an idle leader', () => {
    assert.equal(firstBusy([300, 290], [1_500, 900], [3_500, 1_000], [6_000, 1_150], [20_000, 1_700]), -1);
  });
});
