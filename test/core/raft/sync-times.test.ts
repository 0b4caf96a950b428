/** Tests how a node measures the duration of its syncs. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SyncTimes } from '../../../src/core/raft/sync-times.ts';

it('counts batches that share a sync once, so that a slow disk is not mistaken for a fast one', () => {
  const times = new SyncTimes();
  for (let at = 0; at < 6_000; at += 2_000) {
    times.onSubmitted(at);
    times.onSubmitted(at);
    times.onPersisted(at + 1_500, true);
    times.onPersisted(at + 1_500, false);
  }
  assert.deepEqual([times.latestMs(6_000), times.sustainedMs], [1_500, 1_500]);
});
