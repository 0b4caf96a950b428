import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { formatList } from '../../../src/model/text/lists.ts';

describe('formatList', () => {
  it('counts the items beyond the maximum', () => {
    assert.equal(formatList([], 2), '');
    assert.equal(formatList(['a', 'b'], 2), 'a, b');
    assert.equal(formatList(['a', 'b', 'c', 'd', 'e'], 2), 'a, b and 3 more');
  });
});
