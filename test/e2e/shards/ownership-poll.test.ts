/** Tests the checker for duplicate shard ownership with synthetic responses from one owner and from two. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type Answer, conflicts } from '../support/ownership-poll.ts';

function answer(node: string, [sentAt, receivedAt]: readonly [number, number], epoch: number): Answer {
  return { node, shard: 7, sentAt, receivedAt, owned: epoch > 0, epoch };
}

describe('the single-owner check', () => {
  it('accepts a shard that moves, and a late response from a paused node', () => {
    const moved = [
      answer('a', [0, 1], 5),
      answer('a', [2, 900], 5),
      answer('b', [100, 101], 9),
      answer('a', [150, 901], 0),
    ];
    assert.deepEqual(conflicts(moved), []);
  });

  it('detects an owner that still claims a shard after another node has taken it over', () => {
    const stale = [answer('a', [0, 1], 5), answer('b', [100, 101], 9), answer('a', [102, 900], 5)];
    assert.equal(conflicts(stale).length, 1);
    assert.match(String(conflicts(stale)[0]), /b owns shard 7 in epoch 9 .* then a owns shard 7 in epoch 5/);
  });

  it('detects two owners in the same epoch regardless of timing', () => {
    assert.equal(conflicts([answer('a', [0, 1], 5), answer('b', [500, 501], 5)]).length, 1);
  });
});
