import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { findRuntimeCorruption } from './runs/runtime-check.ts';

describe('the runtime check', () => {
  it('finds nothing in a healthy process', () => {
    assert.equal(findRuntimeCorruption(), undefined);
  });

  it('reports wrong strings, and results that are not strings', () => {
    const wrong: Record<number, unknown> = { 0: '1234.56', 16383: 16_383 };
    assert.match(
      findRuntimeCorruption((value) => wrong[value] ?? String(value)) ?? '',
      /corrupted: String\(0\) returned '1234\.56', String\(16383\) returned 16383\. /,
    );
  });

  it('lists at most five examples', () => {
    assert.equal(findRuntimeCorruption(() => '')?.match(/returned/g)?.length, 5);
  });
});
