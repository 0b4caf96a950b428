/** Tests that users and roles in the store produce etcd's errors and are preserved in images. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ByteWriter, EMPTY_BYTES, fromUtf8, utf8 } from '../../../src/base/bytes.ts';
import { DecodeError } from '../../../src/base/errors.ts';
import { Kv } from '../../../src/core/kv/kv.ts';
import { type AuthChange, belongsToUser, removalOf } from '../../../src/model/security/auth.ts';
import type { Identity } from '../../../src/model/security/identity.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { decodeKvItem, encodeKvItem } from '../../../src/wire/kv/batch.ts';
import { DrivenStore } from './driven-store.ts';

const reader = 'reader';
const ann = 'ann';
const passwordHash = 'scrypt$salt$hash';

/** Applies a change, and returns `done` or the error message without etcd's prefix. */
function change(store: DrivenStore, asked: AuthChange): string {
  const before = store.kv.digest();
  const reply = store.apply({ kind: 'auth', change: asked });
  assert.equal(reply.kind === 'refused', store.kv.digest() === before, 'only a refusal changes nothing');
  return reply.kind === 'refused' ? reply.reason.replace('etcdserver: ', '') : reply.kind;
}

function grant(store: DrivenStore, allows: 'read' | 'write' | 'readWrite', key: string, rangeEnd = ''): string {
  const permission = { allows, key: utf8(key), rangeEnd: utf8(rangeEnd) };
  return change(store, { kind: 'grantPermission', role: reader, permission });
}

function permissionsOf(kv: Kv): string[] {
  return kv.auth.roles.flatMap(({ permissions }) =>
    permissions.map(({ allows, key, rangeEnd }) => `${allows} ${fromUtf8(key)}-${fromUtf8(rangeEnd)}`),
  );
}

test('a role can be created only once, and its permissions are changed per key range', () => {
  const store = new DrivenStore();
  assert.equal(change(store, { kind: 'addRole', role: '' }), 'role name is empty');
  assert.equal(grant(store, 'read', 'a'), 'role name not found');
  assert.equal(change(store, { kind: 'addRole', role: reader }), 'done');
  assert.equal(change(store, { kind: 'addRole', role: reader }), 'role name already exists');

  for (const [key, rangeEnd] of [['shop/', 'shop0'], ['desk'], ['desk', 'disk']] as const)
    assert.equal(grant(store, 'read', key, rangeEnd), 'done');
  assert.equal(grant(store, 'readWrite', 'desk', 'disk'), 'done');
  assert.deepEqual(permissionsOf(store.kv), ['read desk-', 'readWrite desk-disk', 'read shop/-shop0']);

  const revoked = {
    kind: 'revokePermission',
    role: reader,
    range: { key: utf8('desk'), rangeEnd: EMPTY_BYTES },
  } as const;
  assert.equal(change(store, revoked), 'done');
  assert.equal(change(store, revoked), 'permission is not granted to the role');
  assert.equal(change(store, { ...revoked, role: 'nobody' }), 'role name not found');
  assert.deepEqual(permissionsOf(store.kv), ['readWrite desk-disk', 'read shop/-shop0']);
});

test('users can be granted existing roles and the root role, and lose roles that are deleted', () => {
  const store = new DrivenStore();
  const role = { user: ann, role: reader };
  assert.equal(change(store, { kind: 'addUser', user: '', passwordHash }), 'user name is empty');
  for (const kind of ['grantRole', 'revokeRole'] as const)
    assert.equal(change(store, { kind, ...role }), 'user name not found');
  assert.equal(change(store, { kind: 'setPassword', user: ann, passwordHash }), 'user name not found');
  assert.equal(change(store, { kind: 'addUser', user: ann, passwordHash }), 'done');
  assert.equal(change(store, { kind: 'addUser', user: ann, passwordHash }), 'user name already exists');
  assert.equal(change(store, { kind: 'setPassword', user: ann, passwordHash: 'other' }), 'done');

  assert.equal(change(store, { kind: 'grantRole', ...role }), 'role name not found');
  assert.equal(change(store, { kind: 'addRole', role: reader }), 'done');
  for (const name of ['root', reader, reader])
    assert.equal(change(store, { kind: 'grantRole', user: ann, role: name }), 'done');
  assert.deepEqual(store.kv.auth.users, [{ name: ann, passwordHash: 'other', roles: [reader, 'root'], since: 2 }]);

  assert.equal(change(store, { kind: 'revokeRole', user: ann, role: 'root' }), 'done');
  assert.equal(change(store, { kind: 'revokeRole', user: ann, role: 'root' }), 'role is not granted to the user');
  assert.equal(change(store, { kind: 'deleteRole', role: reader }), 'done');
  assert.equal(change(store, { kind: 'deleteRole', role: reader }), 'role name not found');
  assert.deepEqual(store.kv.auth.users, [{ name: ann, passwordHash: 'other', roles: [], since: 2 }]);
  assert.equal(change(store, { kind: 'deleteUser', user: ann }), 'done');
  assert.equal(change(store, { kind: 'deleteUser', user: ann }), 'user name not found');
});

test('authentication can be enabled once root has the root role, after which root cannot be removed', () => {
  const store = new DrivenStore();
  const root = { user: 'root', role: 'root' };
  assert.equal(change(store, { kind: 'enable' }), 'root user does not exist');
  change(store, { kind: 'addUser', user: 'root', passwordHash: '' });
  assert.equal(change(store, { kind: 'enable' }), 'root user does not have root role');
  change(store, { kind: 'grantRole', ...root });
  assert.deepEqual([change(store, { kind: 'enable' }), store.kv.auth.isEnabled], ['done', true]);
  store.restart();
  assert.equal(store.kv.auth.isEnabled, true);
  change(store, { kind: 'addRole', role: 'root' });
  for (const asked of [
    { kind: 'deleteRole', role: 'root' },
    { kind: 'deleteUser', user: 'root' },
    { kind: 'revokeRole', ...root },
  ] as const)
    assert.equal(change(store, asked), 'invalid auth management');
  assert.equal(change(store, { kind: 'disable' }), 'done');
  assert.equal(change(store, { kind: 'deleteUser', user: 'root' }), 'done');
});

test('deleting a user deletes their tokens, and a later user with the same name is distinct', () => {
  const store = new DrivenStore();
  const token = {
    id: 'a1',
    secretHash: 'aa',
    endsAt: 1,
    isForOneUse: false,
    authority: 'x',
    use: { kind: 'login', user: ann },
  } as const;
  change(store, { kind: 'addUser', user: ann, passwordHash });
  change(store, { kind: 'addToken', token });
  const [before] = store.kv.auth.users;
  change(store, { kind: 'deleteUser', user: ann });
  assert.deepEqual(store.kv.auth.tokens, []);
  change(store, { kind: 'addUser', user: ann, passwordHash });
  const [later] = store.kv.auth.users;
  assert.ok(before !== undefined && later !== undefined);
  const certificate = { kind: 'user', domain: '0123456789abcdef', user: ann, since: before.since } as const;
  assert.deepEqual(
    [before, later].map((user) => belongsToUser(certificate, user)),
    [true, false],
  );
  const { since: _since, ...withoutSince } = certificate;
  assert.equal(belongsToUser(withoutSince, later), false);
});

test('a token exists until it is deleted, and only one deletion succeeds', () => {
  const store = new DrivenStore();
  const token = { id: 'b1', secretHash: 'aa', endsAt: 1_800_000_000_000, isForOneUse: true, authority: 'x' } as const;
  const login = { ...token, id: 'a1', use: { kind: 'login', user: ann } } as const;
  const join = { ...token, use: { kind: 'join', role: 'non-voter' }, isForOneUse: false } as const;
  for (const one of [join, login]) assert.equal(change(store, { kind: 'addToken', token: one }), 'done');
  assert.equal(change(store, { kind: 'addToken', token: login }), 'token ID already exists');
  store.restart();
  assert.deepEqual(store.kv.auth.tokens, [login, join]);
  assert.equal(change(store, { kind: 'deleteToken', id: 'a1' }), 'done');
  assert.match(change(store, { kind: 'deleteToken', id: 'a1' }), /^token not found/);
  assert.equal(change(store, { kind: 'deleteAllTokens' }), 'done');
  assert.deepEqual(store.kv.auth.tokens, []);
});

test('login keys remain until they expire or all tokens are revoked', () => {
  const store = new DrivenStore();
  const [first, second, third] = [100, 200, 300].map((endsAt) => ({ publicKey: `key${endsAt}`, endsAt }));
  assert(first && second && third);
  change(store, { kind: 'addLoginKey', key: first, now: 10 });
  change(store, { kind: 'addLoginKey', key: second, now: 99 });
  store.restart();
  assert.deepEqual(store.kv.auth.loginKeys, [first, second]);
  change(store, { kind: 'addLoginKey', key: third, now: 100 });
  assert.deepEqual(store.kv.auth.loginKeys, [second, third]);
  change(store, { kind: 'deleteAllTokens' });
  assert.deepEqual(store.kv.auth.loginKeys, []);
});

test('a CA rotation advances through its phases, and only one can be in progress', () => {
  const store = new DrivenStore();
  const begin = (next: string): string =>
    change(store, { kind: 'exchangeAuthority', former: 'a', next, gossipKey: 'k' });
  assert.match(change(store, { kind: 'signByNextAuthority', next: 'b' }), /has finished/);
  assert.deepEqual([begin('lost'), begin('b')], ['done', 'done']);
  assert.match(change(store, { kind: 'signByNextAuthority', next: 'lost' }), /replaced by another one/);
  assert.equal(change(store, { kind: 'signByNextAuthority', next: 'b' }), 'done');
  assert.match(begin('c'), /rotation is already in progress/);
  store.restart();
  assert.deepEqual(store.kv.auth.caRotation, { phase: 'signing', former: 'a', next: 'b', gossipKey: 'k' });
  assert.equal(change(store, { kind: 'endAuthorityExchange', next: 'b' }), 'done');
  assert.equal(store.kv.auth.caRotation, undefined);
});

test('the existing certificates of a removed node are invalid, but those issued later are valid', () => {
  const store = new DrivenStore();
  const n1 = 'n1' as NodeId;
  const n2 = 'n2' as NodeId;
  const certificate = (nodeId: NodeId, since?: number): Identity => {
    return { kind: 'node', domain: '0123456789abcdef', role: 'voter', nodeId, ...(since !== undefined && { since }) };
  };
  change(store, { kind: 'addRole', role: reader });
  change(store, { kind: 'shutOutNode', node: n1, by: 'ann' });
  const { shutOut, revision } = store.kv.auth;
  const refused = [certificate(n1), certificate(n1, 2), certificate(n1, revision), certificate(n2)];
  assert.deepEqual(
    refused.map((one) => removalOf(one, shutOut)?.by),
    ['ann', 'ann', undefined, undefined],
  );
  store.restart();
  assert.deepEqual(store.kv.auth.shutOut, [{ node: n1, by: 'ann', before: 3 }]);
  change(store, { kind: 'letInNode', node: n1 });
  assert.deepEqual(store.kv.auth.shutOut, []);
});

test('an image includes auth data only if the store has ever had any', () => {
  const store = new DrivenStore();
  const sizeOfImage = (): number => {
    const out = new ByteWriter();
    store.kv.writeImage(out);
    return out.size;
  };
  const plain = sizeOfImage();
  store.restart();
  assert.equal(sizeOfImage(), plain);
  for (const asked of [
    { kind: 'addRole', role: reader },
    { kind: 'addUser', user: ann, passwordHash },
    { kind: 'grantRole', user: ann, role: reader },
  ] as const)
    assert.equal(change(store, asked), 'done');
  grant(store, 'write', 'a', 'b');
  const before = store.kv.auth;
  store.restart();
  assert.deepEqual(store.kv.auth, before);
  assert.deepEqual(store.kv.auth.users, [{ name: ann, passwordHash, roles: [reader], since: 3 }]);
  store.kv.clear();
  assert.deepEqual(store.kv.auth, new Kv().auth);
});

test('users and roles have a size limit, and can still be deleted when it is reached', () => {
  const store = new DrivenStore();
  change(store, { kind: 'addRole', role: reader });
  const half = 'x'.repeat(600_000);
  assert.equal(grant(store, 'read', half), 'done');
  assert.equal(grant(store, 'read', `${half}y`), 'the total size of users and roles is limited to 1048576 bytes');
  assert.equal(change(store, { kind: 'deleteRole', role: reader }), 'done');
  assert.equal(change(store, { kind: 'addRole', role: reader }), 'done');
});

test('an auth change that this version does not know fails to decode', () => {
  const bytes = encodeKvItem({ kind: 'auth', change: { kind: 'deleteUser', user: ann } });
  assert.deepEqual(decodeKvItem(bytes), { kind: 'auth', change: { kind: 'deleteUser', user: ann } });
  assert.throws(() => decodeKvItem(bytes.with(1, 99)), DecodeError);
});
