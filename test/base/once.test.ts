import assert from 'node:assert/strict';
import { describe, it, mock } from 'node:test';
import { once } from '../../src/base/once.ts';

describe('once', () => {
  it('loads on first use only, even if the result is undefined', () => {
    const load = mock.fn(() => undefined);
    const get = once(load);
    assert.equal(load.mock.callCount(), 0);
    get();
    get();
    assert.equal(load.mock.callCount(), 1);
  });

  it('retries after a failure', () => {
    const load = mock.fn(() => 'loaded');
    load.mock.mockImplementationOnce(() => {
      throw new Error('not yet');
    });
    const get = once(load);
    assert.throws(get, /not yet/);
    assert.equal(get(), 'loaded');
  });
});
