import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type LookupFunction } from 'node:net';
import { describe, it } from 'node:test';
import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { InvalidArgumentError } from '../../../src/base/arguments.ts';
import { errorMessage, errorStack, stackFrames } from '../../../src/model/text/error-text.ts';
import { TEST_SEED } from '../../budget.ts';

function failing(message: string, fields: object): Error {
  return Object.assign(new Error(message), fields);
}

describe('errorMessage', () => {
  it('names the addresses that refused a connection', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    await once(server.close(), 'close');
    const hosts = ['127.0.0.1', '127.0.0.2'].map((address) => ({ address, family: 4 }));
    const lookup: LookupFunction = (_host, _options, done) => done(null, hosts);
    const [refusals] = (await once(connect({ host: 'db', port, lookup }), 'error')) as [unknown];
    const refused = hosts.map(({ address }) => `connect ECONNREFUSED ${address}:${port}`);
    assert.equal(errorMessage(refusals), refused.join('; '));
    assert.equal(await fetch(`http://127.0.0.1:${port}`).catch(errorMessage), `fetch failed: ${refused[0]}`);
  });

  it('adds the code, the members and the cause, each only once', () => {
    const cycle = new Error('outer');
    cycle.cause = new Error('inner', { cause: cycle });
    const cases: readonly (readonly [unknown, string])[] = [
      [runInNewContext('new Error("save failed", { cause: new Error("disk full") })'), 'save failed: disk full'],
      [failing('duplicate key', { code: '23505' }), 'duplicate key (23505)'],
      [failing('command failed', { code: 2 }), 'command failed (code 2)'],
      [failing('', { code: 'EPIPE' }), 'EPIPE'],
      [new RangeError(), 'RangeError'],
      [new Error('save: full', { cause: failing('full', { cause: 'quota' }) }), 'save: full: quota'],
      [new Error('a', { cause: new AggregateError(['b', 'c']) }), 'a: b; c'],
      [new AggregateError([1, 2, 3, 4, 5, 6], 'all failed'), 'all failed: 1; 2; 3; 4; and 2 more'],
      [new SuppressedError(new Error('close'), new Error('query'), 'both'), 'both: query; close'],
      [AbortSignal.abort().reason, 'This operation was aborted'],
      [new InvalidArgumentError('explained', { cause: new Error('internal') }), 'explained'],
      [cycle, 'outer: inner'],
    ];
    for (const [error, expected] of cases) assert.equal(errorMessage(error), expected);
  });

  it('describes values that are not errors', () => {
    for (const value of ['text', 7, null, undefined, Symbol('name'), new URL('http://a/')])
      assert.equal(errorMessage(value), String(value));
    assert.equal(errorMessage({ status: 503, body: {} }), '{ status: 503, body: an object }');
    assert.equal(errorMessage(Object.create(null)), '{}');
  });

  it('shows what it can read of a value whose fields throw', () => {
    const unreadable = { get: (): never => assert.fail('unreadable') };
    assert.equal(errorMessage(Object.defineProperty(new Error('readable'), 'cause', unreadable)), 'readable');
    const { proxy, revoke } = Proxy.revocable({}, {});
    revoke();
    assert.match(errorStack(proxy), /cannot be converted/);
  });

  it('shows no password from a cause', () => {
    const url = 'https://ann:hunter2@example.com/hook';
    for (const cause of [url, new URL(url), { user: 'ann', password: 'hunter2' }, new Error(`cannot fetch ${url}`)])
      assert.match(errorMessage(new Error('delivery failed', { cause })), /^delivery failed: (?!.*hunter2)/);
  });

  it('keeps the cause of a huge message, and stops in an endless chain', () => {
    const text = errorMessage(new Error('😀'.repeat(5_000_000), { cause: new Error('disk full') }), 100);
    assert.match(text, /^(?:😀){44}…: disk full$/u);
    const endless = (depth: number): object => ({
      message: `level ${depth}.`,
      get cause(): object {
        return endless(depth + 1);
      },
    });
    assert.match(errorMessage(endless(1)), /level 12\.$/);
  });

  it('stays within its limit for any value', async () => {
    const value = fc.anything({ key: fc.constantFrom('message', 'code', 'cause', 'errors', 'name'), withBigInt: true });
    const fits = (thrown: unknown, charsMax: number): boolean => errorMessage(thrown, charsMax).length <= charsMax;
    await fc.assert(fc.property(value, fc.integer({ min: 1, max: 80 }), fits), { seed: TEST_SEED, numRuns: 1_000 });
  });
});

describe('errorStack', () => {
  it('has the cause and the frames, and does not take lines of the message for frames', () => {
    assert.match(errorStack(new Error('a', { cause: 'b' })), /^Error: a: b\n {4}at .*error-text\.test/);
    assert.doesNotMatch(stackFrames(new Error('a\n    at forged')), /forged/);
    assert.equal(errorStack({ message: 'no stack' }), 'no stack');
  });
});
