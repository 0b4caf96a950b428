/** What of a request gets to the core of a node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { InvalidArgumentError } from '../../src/base/arguments.ts';
import { checkedInput } from '../../src/api/node-requests.ts';

test('only the fields of a request are passed on: a field `kind` cannot make another request of it', () => {
  const input = { kind: 'leave', holder: 'deploy', node: 'n1' };
  assert.deepEqual(checkedInput('releasePermit', input, undefined), { holder: 'deploy' });
  assert.deepEqual(checkedInput('drain', input, undefined), {});
});

test('each field is checked', () => {
  const input = { addresses: [], replay: 'no' as unknown as boolean };
  assert.throws(() => checkedInput('join', input, undefined), InvalidArgumentError);
  assert.deepEqual(checkedInput('join', { ...input, replay: false }, undefined), { addresses: [], replay: false });
});
