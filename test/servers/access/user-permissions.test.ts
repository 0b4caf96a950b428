/** Tests the permissions that roles grant, using etcd's semantics for key ranges. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import type { AuthRole, KeyPermission } from '../../../src/model/security/auth.ts';
import { UserPermissions } from '../../../src/servers/access/user-permissions.ts';

const EMPTY = { revision: 1, isEnabled: true, users: [], tokens: [], loginKeys: [], exchange: undefined, shutOut: [] };

/** Builds rights from permissions written as `read a-b`, or as `read a` for a single key. */
function rightsOf(...texts: readonly string[]): UserPermissions {
  const permissions = texts.map((text): KeyPermission => {
    const [allows, range = ''] = text.split(' ');
    const [key = '', rangeEnd = ''] = range.split('-');
    return { allows: allows as KeyPermission['allows'], key: utf8(key), rangeEnd: utf8(rangeEnd) };
  });
  const roles: AuthRole[] = permissions.map((permission, at) => ({ name: `r${at}`, permissions: [permission] }));
  const names = roles.map(({ name }) => name);
  return new UserPermissions({ name: 'ann', roles: names, passwordHash: '', since: 2 }, { ...EMPTY, roles });
}

function reads(rights: UserPermissions, key: string, rangeEnd = ''): boolean {
  return rights.may({ kind: 'readKeys', range: { key: utf8(key), rangeEnd: utf8(rangeEnd) } });
}

test('a range is allowed if the permissions together cover all of it', () => {
  const rights = rightsOf('read a-c', 'readWrite c-e', 'read b-d', 'read g', 'write h-k');
  for (const [key, end] of [['a'], ['a', 'e'], ['d\xff'], ['b', 'b0'], ['g'], ['g', 'g\0']] as const)
    assert(reads(rights, key, end), `${key}-${end ?? ''}`);
  for (const [key, end] of [['e'], ['a', 'e\0'], ['a', 'h'], ['g\0'], ['h'], ['0', 'b'], ['a', '\0'], ['']] as const)
    assert(!reads(rights, key, end), `${key}-${end ?? ''}`);
  assert(rights.may({ kind: 'writeKeys', range: { key: utf8('c'), rangeEnd: utf8('e') } }));
  assert(!rights.may({ kind: 'writeKeys', range: { key: utf8('b'), rangeEnd: utf8('e') } }));
});

test('an open-ended permission extends to the last key', () => {
  const rights = rightsOf('read b-\0', 'read x-z');
  for (const [key, end] of [['b'], ['b', '\0'], ['zz', '\0'], ['x', 'zz']] as const) assert(reads(rights, key, end));
  assert(!reads(rights, 'a', '\0'));
});

test('a management permission includes the lower levels, but grants no access to keys', () => {
  const user = { name: 'ann', roles: ['funknode-operate'], passwordHash: '', since: 2 };
  const rights = new UserPermissions(user, { ...EMPTY, roles: [] });
  assert.deepEqual(rights.management, ['read', 'operate']);
  assert(!rights.may({ kind: 'manage', permission: 'admin' }));
  assert(!reads(rights, 'a'));
  const root = new UserPermissions({ ...user, roles: ['root'] }, { ...EMPTY, roles: [] });
  assert.deepEqual(root.management, ['read', 'operate', 'admin']);
  assert(reads(root, '\0', '\0'));
});
