/** Tests that a caller does not gain the permissions of the non-member that forwards its call. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { callerOf } from '../../../src/api/access/forwarded-caller.ts';
import type { Identity } from '../../../src/model/identity.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { callerMetadata } from '../../../src/servers/management/non-member/forwarded-calls.ts';

const VOTER = { kind: 'node', domain: '0'.repeat(16), role: 'voter', nodeId: 'web' as NodeId } as const;

test("a non-member with a voter's certificate does not lend it to its callers", () => {
  const seenAs = (identity: Identity | undefined, token?: string, isServiceNode = false): string => {
    const metadata = callerMetadata({ address: '', identity, token }, 'funk.v1.Node/RemoveNode', isServiceNode);
    const caller = callerOf({ address: '', identity: VOTER }, (name) => metadata.get(name)[0]?.toString());
    return caller.token ?? (caller.identity?.kind === 'user' ? `user "${caller.identity.user}"` : 'a voter');
  };
  assert.equal(seenAs(undefined), 'user ""');
  assert.equal(seenAs({ kind: 'user', domain: VOTER.domain, user: 'ada' }), 'user "ada"');
  assert.equal(seenAs(undefined, 'secret'), 'secret');
  assert.throws(() => seenAs(VOTER), /cannot forward/);
  assert.throws(() => seenAs({ kind: 'user', domain: VOTER.domain, user: 'ada' }, undefined, true), /cannot forward/);
});

test('a service node does not forward even a read for another node, which may have been removed', () => {
  const caller = { address: '', identity: VOTER, token: undefined };
  assert.throws(() => callerMetadata(caller, 'funk.v1.Node/GetShardMap', true), /does not know whether/);
  assert.doesNotThrow(() => callerMetadata(caller, 'funk.v1.Node/GetShardMap', false));
  assert.doesNotThrow(() => callerMetadata({ ...caller, isOwn: true }, 'funk.v1.Node/GetShardMap', true));
});
