import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { runInNewContext } from 'node:vm';
import { errorMessage, errorStack } from '../../../src/model/text/error-text.ts';

describe('errorMessage and errorStack', () => {
  it('return the message and the stack trace of an error from any realm', () => {
    for (const error of [new Error('disk full'), runInNewContext('new Error("disk full")') as Error]) {
      assert.equal(errorMessage(error), 'disk full');
      assert.equal(errorStack(error), error.stack);
    }
  });

  it('convert other values to strings', () => {
    for (const value of ['text', 7, null, undefined, Symbol('name')]) {
      assert.equal(errorMessage(value), String(value));
      assert.equal(errorStack(value), String(value));
    }
    assert.equal(errorStack({ message: 'no stack' }), 'no stack');
  });

  it('do not throw for a value that has no string form', () => {
    assert.match(errorMessage(Object.create(null)), /cannot be converted/);
    assert.match(errorStack(Object.create(null)), /cannot be converted/);
  });
});
