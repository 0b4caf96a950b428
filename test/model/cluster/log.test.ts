import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { LogIndex, Term } from '../../../src/model/ids.ts';
import { EMPTY_RECOVERED_LOG, type Entry, outlineOf } from '../../../src/model/cluster/log.ts';

describe('the outline of a recovered log', () => {
  it('does not keep the buffer that the entries were read into', () => {
    const segment = new Uint8Array(1024).map((_, at) => at);
    const entries = [0, 1, 2, 3, 4, 5].map(
      (at): Entry => ({
        index: (at + 1) as LogIndex,
        term: 1 as Term,
        kind: at === 3 ? 'config' : 'command',
        data: segment.subarray(at * 8, at * 8 + 8),
      }),
    );
    const outline = outlineOf({ ...EMPTY_RECOVERED_LOG, entries });
    assert.deepEqual(outline.entries, [entries[0], entries[1], entries[3], entries[5]]);
    for (const { data } of outline.entries) assert.equal(data.buffer.byteLength, 8);
  });
});
