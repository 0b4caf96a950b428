import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { EntityError } from '../../src/entities/errors.ts';
import { decodeError, encodeError } from '../../src/entities/sent-errors.ts';
import { decodeValue, encodeValue } from '../../src/entities/values.ts';
import { budget } from '../budget.ts';

const encode = (value: unknown): string => encodeValue(value, 'state', 1_000_000);

describe('the encoding of entity values', () => {
  it('restores every supported value, and never contains a separator', () => {
    const key = fc.oneof(fc.string(), fc.constantFrom('$', 'v', '__proto__', 'constructor', 'toJSON'));
    const values = [
      fc.string({ unit: 'binary' }),
      fc.constantFrom('\ud800', '\0\n\t', '{"$":"Date","v":1}', undefined, null, true),
      fc.double().map((number) => number + 0),
      fc.bigInt(),
      fc.date({ noInvalidDate: true }),
      fc.uint8Array(),
      fc.uint8Array().map((bytes) => Buffer.from(bytes)),
    ];
    const property = fc.property(fc.anything({ key, values, withMap: true, withSet: true }), (value) => {
      const text = encode(value);
      assert.deepEqual(decodeValue(text), value);
      assert.ok(
        !['\0', '\n', '\t'].some((separator) => text.includes(separator)) && Buffer.from(text).toString() === text,
      );
    });
    fc.assert(property, { numRuns: budget({ quick: 50, full: 3_000 }) });
  });

  it('writes plain data as plain JSON', () => {
    const value = { items: [{ name: 'tea', count: 2 }], isPaid: false, note: null };
    assert.equal(encode(value), JSON.stringify(value));
  });

  it('names the place of a value that it would lose', () => {
    const circular: Record<string, unknown> = {};
    circular['self'] = circular;
    const cases = [
      [{ items: [1, new URL('http://any')] }, /state\["items"\]\[1\] is an instance of URL/],
      [{ run: () => 1 }, /state\["run"\] is a function/],
      [{ pending: Promise.resolve() }, /instance of Promise/],
      [new (class Tree extends Map {})(), /instance of Tree/],
      [circular, /circular/],
    ] as const;
    for (const [value, message] of cases)
      assert.throws(() => encode(value), { code: 'FUNK_UNSUPPORTED_VALUE', message });
  });

  it('limits the size in bytes, and stops early', () => {
    assert.equal(encodeValue('é'.repeat(4), 'x', 10).length, 6);
    assert.throws(() => encodeValue('é'.repeat(5), 'x', 10), { code: 'FUNK_TOO_LARGE' });
    assert.throws(() => encodeValue(new Array(2 ** 31), 'x', 1_000), { code: 'FUNK_TOO_LARGE' });
  });

  it('keeps the name, message, stack, properties and built-in class of an error', () => {
    const original = Object.assign(new RangeError('too\nmany'), { code: 'E_STOCK', left: 2, retry: () => 1 });
    const error = decodeError(encodeError(original));
    assert.ok(error instanceof RangeError);
    assert.deepEqual([error.message, error.stack], [original.message, original.stack]);
    assert.deepEqual({ ...error }, { code: 'E_STOCK', left: 2 });
    const busy = decodeError(encodeError(new EntityError('FUNK_BUSY', 'full')));
    assert.ok(busy instanceof EntityError && busy.code === 'FUNK_BUSY');
    assert.equal(decodeError(encodeError('plain text')).message, 'plain text');
  });

  it('decodes an error without the properties that cannot be restored, and never throws', () => {
    const { Map: Board } = { Map: class extends Set<number> {} };
    const error = decodeError(encodeError(Object.assign(new Error('lost'), { board: new Board([1]), code: 7 })));
    assert.deepEqual([error.message, { ...error }], ['lost', { code: 7 }]);
    assert.match(decodeError('not JSON').message, /cannot be decoded: not JSON/);
  });
});
