/** Tests that a caller does not gain the permissions of the non-member that forwards its call. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { callerOf } from '../../../src/api/access/forwarded-caller.ts';
import type { Identity } from '../../../src/model/identity.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { callerMetadata } from '../../../src/servers/management/non-member/forwarded-calls.ts';

const VOTER = { kind: 'node', domain: '0'.repeat(16), role: 'voter', nodeId: 'web' as NodeId } as const;

test("a non-member with a voter's certificate does not lend it to its callers", () => {
  const seenAs = (identity: Identity | undefined, token?: string): string => {
    const metadata = callerMetadata({ address: '', identity, token }, 'funk.v1.Node/RemoveNode');
    const caller = callerOf({ address: '', identity: VOTER }, (name) => metadata.get(name)[0]?.toString());
    return caller.token ?? (caller.identity?.kind === 'user' ? `user "${caller.identity.user}"` : 'a voter');
  };
  assert.equal(seenAs(undefined), 'user ""');
  assert.equal(seenAs({ kind: 'user', domain: VOTER.domain, user: 'ada' }), 'user "ada"');
  assert.equal(seenAs(undefined, 'secret'), 'secret');
  assert.throws(() => seenAs(VOTER), /cannot forward/);
});
