/** Tests which parts of a request reach the node core. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { InvalidArgumentError } from '../../src/base/arguments.ts';
import { checkedInput } from '../../src/api/node-requests.ts';

test('only a request’s own fields are passed on, so a `kind` field cannot turn it into another request', () => {
  const input = { kind: 'leave', holder: 'deploy', node: 'n1' };
  assert.deepEqual(checkedInput('releasePermit', input, undefined), { holder: 'deploy' });
  assert.deepEqual(checkedInput('drain', input, undefined), {});
});

test('each field is validated', () => {
  const input = { addresses: [], replay: 'no' as unknown as boolean };
  assert.throws(() => checkedInput('join', input, undefined), InvalidArgumentError);
  assert.deepEqual(checkedInput('join', { ...input, replay: false }, undefined), { addresses: [], replay: false });
});
