/** Tests that a caller does not gain the permissions of the non-member that forwards its call. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ForbiddenError } from '../../../src/api/access/access-errors.ts';
import { callerOf } from '../../../src/api/access/forwarded-caller.ts';
import type { Caller } from '../../../src/model/security/access.ts';
import type { Identity } from '../../../src/model/security/identity.ts';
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

test('a non-member forwards a certificate only where the voter would treat it as the same caller', () => {
  const user = { kind: 'user', domain: VOTER.domain, user: 'ada' } as const;
  const forwarded = (caller: Partial<Caller>): string[] =>
    ['Node/GetStatus', 'Security/WhoAmI', 'Kv/Put', 'Node/Drain'].filter((method) => {
      try {
        return callerMetadata({ address: '', identity: undefined, token: undefined, ...caller }, `funk.v1.${method}`);
      } catch (error) {
        assert.ok(error instanceof ForbiddenError);
        return false;
      }
    });
  const all = ['Node/GetStatus', 'Security/WhoAmI', 'Kv/Put', 'Node/Drain'];
  assert.deepEqual(forwarded({ identity: VOTER }), ['Node/GetStatus', 'Security/WhoAmI']);
  assert.deepEqual(forwarded({ identity: user }), ['Node/GetStatus', 'Security/WhoAmI', 'Node/Drain']);
  for (const caller of [
    {},
    { identity: { ...user, domain: '' } },
    { identity: VOTER, isOwn: true },
    { identity: VOTER, token: 'secret' },
  ] as const)
    assert.deepEqual(forwarded(caller), all);
});
