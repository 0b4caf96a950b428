/** Tests that the register detects two owners of a shard in synthetic records. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type OwnedSpan, WriterRegister } from '../support/writer-register.ts';

function span(node: string, epoch: number, firstAt: number, lastAt: number): OwnedSpan {
  return { node, shard: 7, epoch, firstAt, lastAt };
}

describe('the exclusive writer register', () => {
  it('accepts writes in token order, and counts stale writes', () => {
    const register = new WriterRegister();
    register.write(span('a', 4, 0, 10));
    register.write(span('b', 9, 20, 30));
    register.write(span('a', 4, 0, 15));
    register.write(span('b', 9, 20, 40));
    assert.deepEqual(register.figures(), { accepted: 3, stale: 1, ownerships: 2 });
    assert.deepEqual(register.conflicts(), [], 'a late write is no second owner');
  });

  it('detects an owner that still claimed the shard after the next owner had started', () => {
    const register = new WriterRegister();
    register.write(span('a', 4, 0, 10));
    register.write(span('b', 9, 20, 30));
    register.write(span('a', 4, 0, 21));
    assert.equal(register.conflicts().length, 1);
    assert.match(register.conflicts()[0] ?? '', /shard 7: b owns in epoch 9 from 20\.000, a in 4 still at 21\.000/);
  });

  it('detects two owners in the same epoch', () => {
    const register = new WriterRegister();
    register.write(span('a', 4, 0, 10));
    register.write(span('b', 4, 20, 30));
    assert.match(register.conflicts()[0] ?? '', /of a and of b in one epoch, 4/);
  });
});
