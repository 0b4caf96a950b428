/** Tests the Auth service, which manages users and roles and enables authentication. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import { authService } from '../../../src/servers/etcd-api/auth-service.ts';
import { createFakeContext, replies, reply } from './service-calls.ts';

test('users have roles, and roles have permissions', async () => {
  const context = createFakeContext();
  const auth = authService(context);
  await reply(auth, '/etcdserverpb.Auth/RoleAdd', { name: 'reader' });
  const perm = { permType: 'READWRITE', key: utf8('a'), rangeEnd: utf8('b') } as const;
  await reply(auth, '/etcdserverpb.Auth/RoleGrantPermission', { name: 'reader', perm });
  const backward = { name: 'reader', perm: { ...perm, key: utf8('c') } };
  assert.equal(await replies(auth, '/etcdserverpb.Auth/RoleGrantPermission', backward), '3 invalid auth management');
  await reply(auth, '/etcdserverpb.Auth/UserAdd', { name: 'ann', options: { noPassword: true } });
  await reply(auth, '/etcdserverpb.Auth/UserGrantRole', { user: 'ann', role: 'reader' });
  assert.deepEqual((await reply(auth, '/etcdserverpb.Auth/UserGet', { name: 'ann' })).roles, ['reader']);
  assert.deepEqual((await reply(auth, '/etcdserverpb.Auth/UserList', {})).users, ['ann']);
  assert.deepEqual((await reply(auth, '/etcdserverpb.Auth/RoleGet', { role: 'reader' })).perm, [perm]);
  const range = { role: 'reader', key: utf8('a'), rangeEnd: utf8('b') };
  await reply(auth, '/etcdserverpb.Auth/RoleRevokePermission', range);
  assert.deepEqual((await reply(auth, '/etcdserverpb.Auth/RoleGet', { role: 'reader' })).perm, []);
  await reply(auth, '/etcdserverpb.Auth/UserRevokeRole', { name: 'ann', role: 'reader' });
  await reply(auth, '/etcdserverpb.Auth/RoleDelete', { role: 'reader' });
  assert.deepEqual((await reply(auth, '/etcdserverpb.Auth/RoleList', {})).roles, []);
  await reply(auth, '/etcdserverpb.Auth/UserDelete', { name: 'ann' });
  assert.equal(await replies(auth, '/etcdserverpb.Auth/UserGet', { name: 'ann' }), '9 user name not found');
  assert.equal(await replies(auth, '/etcdserverpb.Auth/RoleGet', { role: 'reader' }), '9 role name not found');
  assert.equal(await replies(auth, '/etcdserverpb.Auth/RoleAdd', {}), '3 role name is empty');
  assert.equal(await replies(auth, '/etcdserverpb.Auth/UserAdd', {}), '3 user name is empty');
});

test('authentication can be enabled once root has its role, and stays enabled until it is disabled', async () => {
  const auth = authService(createFakeContext());
  const login = { name: 'root', password: 'secret' };
  assert.equal(await replies(auth, '/etcdserverpb.Auth/AuthEnable', {}), '9 root user does not exist');
  await reply(auth, '/etcdserverpb.Auth/UserAdd', login);
  assert.equal(await replies(auth, '/etcdserverpb.Auth/AuthEnable', {}), '9 root user does not have root role');
  await reply(auth, '/etcdserverpb.Auth/UserGrantRole', { user: 'root', role: 'root' });
  assert.equal(await replies(auth, '/etcdserverpb.Auth/Authenticate', login), '9 authentication is not enabled');
  await reply(auth, '/etcdserverpb.Auth/AuthEnable', {});
  assert.equal((await reply(auth, '/etcdserverpb.Auth/AuthStatus', {})).enabled, true);
  const refused = await replies(auth, '/etcdserverpb.Auth/Authenticate', login);
  assert.equal(refused, '3 authentication failed, invalid user ID or password');
  await reply(auth, '/etcdserverpb.Auth/AuthDisable', {});
  assert.equal((await reply(auth, '/etcdserverpb.Auth/AuthStatus', {})).enabled, false);
});

test('a hashed password must be a bcrypt hash, and an empty password is stored as no password', async () => {
  const context = createFakeContext();
  const auth = authService(context);
  const hashedPassword = btoa(`$2a$31$${'a'.repeat(53)}`);
  const hashes = (): string[] => context.store.auth.users.map(({ passwordHash }) => passwordHash);
  const refusal = /^3 hashedPassword must be a base64-encoded bcrypt hash with a cost from 4 to 16/;
  assert.match(String(await replies(auth, '/etcdserverpb.Auth/UserAdd', { name: 'ann', hashedPassword })), refusal);
  await reply(auth, '/etcdserverpb.Auth/UserAdd', { name: 'ann', password: 'secret' });
  const before = hashes();
  assert.match(
    String(await replies(auth, '/etcdserverpb.Auth/UserChangePassword', { name: 'ann', hashedPassword })),
    refusal,
  );
  assert.deepEqual(hashes(), before);
  const hash = `$2a$10$${'a'.repeat(53)}`;
  await reply(auth, '/etcdserverpb.Auth/UserChangePassword', { name: 'ann', hashedPassword: btoa(hash) });
  assert.deepEqual(hashes(), [hash]);
  await reply(auth, '/etcdserverpb.Auth/UserChangePassword', { name: 'ann' });
  await reply(auth, '/etcdserverpb.Auth/UserAdd', { name: 'bob' });
  assert.deepEqual(hashes(), ['', '']);
});
