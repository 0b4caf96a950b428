import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { EntityError } from '../../src/entities/errors.ts';
import { decodeError, encodeError } from '../../src/entities/calls/sent-errors.ts';
import { decodeValue, encodeValue } from '../../src/entities/values.ts';
import { budget } from '../budget.ts';

const encode = (value: unknown): string => encodeValue(value, 'state', 1_000_000);

describe('the encoding of entity values', () => {
  it('restores every supported value, and never contains a separator', async () => {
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
    await fc.assert(property, { numRuns: budget({ quick: 50, full: 3_000 }) });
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
      [new { Set: class {} }.Set(), /instance of the application's own class Set/],
      [
        new (class Zoned extends Date {
          zone = 'UTC';
        })(),
        /instance of Zoned/,
      ],
      [circular, /circular/],
    ] as const;
    for (const [value, message] of cases)
      assert.throws(() => encode(value), { code: 'FUNK_UNSUPPORTED_VALUE', message });
  });

  it('accepts the dates of fake timers', () => {
    assert.deepEqual(decodeValue(encode(new (class ClockDate extends Date {})(5))), new Date(5));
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
    assert.deepEqual(
      [error.message, error.stack],
      [original.message, `${original.stack}\n    (properties that could not be copied: retry)`],
    );
    assert.deepEqual({ ...error }, { code: 'E_STOCK', left: 2 });
    const busy = decodeError(encodeError(new EntityError('FUNK_BUSY', 'full')));
    assert.ok(busy instanceof EntityError && busy.code === 'FUNK_BUSY');
    assert.equal(decodeError(encodeError('plain text')).message, 'plain text');
  });

  it('keeps the errors inside an error, also from another realm', () => {
    const foreign: unknown = runInNewContext(`Object.assign(new TypeError('foreign'), { code: 'ENOENT' })`);
    const cause = new Error('middle', { cause: { status: 503 } });
    const original = new AggregateError([foreign, 7, AbortSignal.abort().reason], 'all failed', { cause });
    const error = decodeError(encodeError(Object.assign(original, { parent: cause })));
    assert.ok(error instanceof AggregateError && error.cause instanceof Error);
    const [first, second, third] = error.errors;
    assert.ok(first instanceof TypeError);
    assert.deepEqual([{ ...first }, second, third.name, third.code], [{ code: 'ENOENT' }, 7, 'AbortError', 20]);
    assert.deepEqual([error.stack, error.cause.stack, error.cause.cause], [original.stack, cause.stack, cause.cause]);
    assert.deepEqual({ ...error }, { parent: cause });
  });

  it('turns any other thrown value into an error with its properties', () => {
    const error = decodeError(encodeError({ status: 404 }));
    assert.deepEqual([error.message, { ...error }, error.cause], ['{ status: 404 }', { status: 404 }, { status: 404 }]);
    assert.equal(decodeError(encodeError({ message: 'gone' })).message, 'gone');
  });

  it('limits circular, deep and numerous inner errors, and says so', () => {
    const circular = new Error('circular');
    circular.cause = circular;
    let wide = new Error('leaf');
    for (let depth = 0; depth < 100; depth++) wide = new AggregateError(new Array(100).fill(wide), 'wide');
    for (const original of [circular, wide, new AggregateError(new Array(10_000).fill(circular), 'many')]) {
      const text = encodeError(original);
      assert.ok(text.length < 128 * 1024);
      assert.equal(decodeError(text).message, original.message);
      assert.match(`${decodeError(text).stack}`, /could not be copied: (?:cause|errors)\)$/);
    }
  });

  it('decodes an error without the properties that cannot be restored, and never throws', () => {
    const { Map: Board } = { Map: class extends Set<number> {} };
    const error = decodeError(encodeError(Object.assign(new Error('lost'), { board: new Board([1]), code: 7 })));
    assert.deepEqual([error.message, { ...error }], ['lost', { code: 7 }]);
    assert.match(decodeError('not JSON').message, /cannot be decoded: not JSON/);
  });
});
