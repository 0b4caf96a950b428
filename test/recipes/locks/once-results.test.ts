/** Tests what the callers of `once` receive. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { inspect } from 'node:util';
import * as fc from 'fast-check';
import { utf8 } from '../../../src/base/bytes.ts';
import { putting } from '../../../src/recipes/store/store.ts';
import { budget } from '../../budget.ts';
import { FakeWorld } from '../fake-world.ts';

const DONE = 'test/.once/charge/done';

async function assertShared(value: unknown, expected: unknown = value): Promise<void> {
  await using world = new FakeWorld();
  const first = await world.start().shared.once('charge', () => value);
  const second = await world.start().shared.once('charge', () => assert.fail('it ran again'));
  assert.deepEqual(first, { ranHere: true, result: expected });
  assert.deepEqual(second, { ranHere: false, result: expected });
}

describe('the result of once', () => {
  for (const value of [
    { id: 'ch_1' },
    null,
    0,
    false,
    '\ufeff{"$":"Date"}',
    '\xff',
    'half of \ud83d',
    { at: new Date(0), cents: 10n ** 20n, note: undefined, tags: new Set(['a']), by: new Map([[1, Number.NaN]]) },
    Buffer.of(0xff, 0),
    Uint8Array.of(0xfe),
  ])
    it(`is ${inspect(value, { breakLength: Number.POSITIVE_INFINITY, compact: true })} for every caller`, () =>
      assertShared(value));

  it('is an empty string if the job returns nothing', () => assertShared(undefined, ''));

  it('equals a structured clone of any value', async () => {
    const anything = fc.anything({ withBigInt: true, withMap: true, withSet: true, stringUnit: 'binary' });
    const property = fc.property(anything, (value) => assertShared([value], structuredClone([value])));
    await fc.assert(property, { numRuns: budget({ quick: 30, full: 500, long: 5_000 }) });
  });

  it('is stored as plain text if it is a string, as earlier releases did', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    await shared.once('charge', () => 'é');
    assert.deepEqual([...(world.store.keys.get(DONE)?.value ?? [])], [0xc3, 0xa9]);
    for (const text of ['', '{"id":"ch_1"}', '{"$":"undefined"}', '\xff1', '\ufffd1', '\0']) {
      world.store.apply([putting(DONE, utf8(text))]);
      assert.equal((await shared.once('charge', () => 'again')).result, text);
    }
  });

  const circular: unknown[] = [];
  circular.push(circular);
  for (const [what, value, problem] of [
    ['an instance of a class', { url: new URL('http://localhost') }, /result\["url"\] is an instance of URL/],
    ['a function', () => 1, /result is a function/],
    ['circular', circular, /circular/],
    ['unreadable', Object.defineProperty({}, 'id', { enumerable: true, get: () => assert.fail('closed') }), /closed/],
    ['a large string', 'x'.repeat(2_000_000), /too large/],
    ['a large object', { text: 'x'.repeat(2_000_000) }, /too large/],
  ] as const)
    it(`is rejected for every caller if it is ${what}, and the job is not repeated`, async () => {
      await using world = new FakeWorld();
      let runs = 0;
      const once = () => world.start().shared.once('charge', () => ++runs && value);
      const error = { code: 'FUNK_RESULT_NOT_STORED', message: problem };
      await Promise.all([assert.rejects(once(), error), assert.rejects(once(), error)]);
      await assert.rejects(once(), { message: /write a string to the key "test\/\.once\/charge\/done"$/ });
      world.store.apply([putting(DONE, utf8('ch_1'))]);
      assert.deepEqual([await once(), runs], [{ ranHere: false, result: 'ch_1' }, 1]);
    });
});
