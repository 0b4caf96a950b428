import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { hasServedLonger } from '../../../../src/core/cluster/identity/related-clusters.ts';
import { floorsAt } from '../../../../src/core/cluster/replica/token-floor.ts';
import type { LogIndex } from '../../../../src/model/ids.ts';

const RESTORED_AT_MS = Date.UTC(2027, 0);
const IN_1970 = -RESTORED_AT_MS / 60_000;

describe('a cluster and its restored copy agree', () => {
  // Each cluster's service began this many minutes after the time of the token floor.
  for (const [what, originalSince, copySince, winner] of [
    ['a drill beside a new cluster', -1, 1, 'original'],
    ['an old copy that is started beside the restarted original', 1_000, 1_010, 'original'],
    ['old machines that return', 1_000, 1, 'copy'],
    ['old machines that boot faster', 1_000, 1_002, 'copy'],
    ['old machines whose clocks were reset', IN_1970, 1, 'copy'],
    ['a copy whose clock was reset', -1, IN_1970, 'original'],
    ['old machines that return before a token floor in the future', -10, -20, 'copy'],
  ] as const)
    it(`that the ${winner} continues after ${what}`, () => {
      const original = { sinceMs: RESTORED_AT_MS + originalSince * 60_000, lastIndex: 500 as LogIndex };
      const copy = { sinceMs: RESTORED_AT_MS + copySince * 60_000, lastIndex: floorsAt(RESTORED_AT_MS).index };
      assert.equal(hasServedLonger(original, copy), winner === 'original');
      assert.equal(hasServedLonger(copy, original), winner === 'copy');
    });
});
