/**
 * Implements etcd's Auth service. Users and roles are cluster-wide, and also apply to the management and HTTP ports.
 */
import { compareBytes } from '../../base/bytes.ts';
import type { AuthChange, AuthRole, AuthView, KeyPermission } from '../../model/security/auth.ts';
import { BCRYPT_COST_MAX, BCRYPT_COST_MIN, isBcryptHash } from '../../model/security/bcrypt-hash.ts';
import type { KeyRange } from '../../model/kv/kv.ts';
import { AUTH_ERRORS } from '../../wire/kv/auth-errors.ts';
import { EtcdError } from './etcd-error.ts';
import { leaderMethod } from './leader-relay.ts';
import { asEtcdError } from './node-errors.ts';
import { type Service, type ServiceContext, unary } from './service.ts';
import { callStore } from './store-responses.ts';

const SECURED =
  'etcdserver: authentication cannot be disabled in a secured cluster: ' +
  'for full access, use the admin credential (see "funkctl whoami")';
const BAD_HASH = `etcdserver: hashedPassword must be a base64-encoded bcrypt hash with a cost from ${BCRYPT_COST_MIN} to ${BCRYPT_COST_MAX}`;

const ALLOWED: readonly (readonly [KeyPermission['allows'], 'READ' | 'WRITE' | 'READWRITE'])[] = [
  ['read', 'READ'],
  ['write', 'WRITE'],
  ['readWrite', 'READWRITE'],
];

export function authService(context: ServiceContext): Service {
  const { store, header, logins, identity } = context;
  /**
   * Returns the hash to store. As in etcd, `hashedPassword` is used only if `password` is empty. If both are empty, so
   * is the hash, which disables password login.
   */
  const hashPassword = async (password: string, hashedPassword: string): Promise<string> => {
    if (password === '' && hashedPassword !== '') return parseHashedPassword(hashedPassword);
    if (password === '') return '';
    return await logins.hash(password).catch((error: unknown) => {
      throw asEtcdError(error);
    });
  };
  const change = async (requested: AuthChange): Promise<{ header: ReturnType<typeof header.at> }> => {
    const { revision } = await callStore(store, { kind: 'changeAuth', change: requested }, 'done');
    return { header: header.at(revision) };
  };
  const read = async (): Promise<{ header: ReturnType<typeof header.at>; auth: AuthView }> => {
    const { revision, result } = await callStore(store, { kind: 'readAuth' }, 'auth');
    return { header: header.at(revision), auth: result.auth };
  };

  return {
    ...unary('/etcdserverpb.Auth/AuthEnable', () => change({ kind: 'enable' })),
    ...unary('/etcdserverpb.Auth/AuthDisable', () => {
      if (identity?.plain === 'refused') throw new EtcdError('failedPrecondition', SECURED);
      return change({ kind: 'disable' });
    }),
    ...unary('/etcdserverpb.Auth/AuthStatus', async () => {
      const { auth, ...reply } = await read();
      return { ...reply, enabled: auth.isEnabled, authRevision: auth.revision };
    }),
    ...leaderMethod('/etcdserverpb.Auth/Authenticate', context, async ({ name, password }) => {
      const { auth, ...reply } = await read();
      if (!auth.isEnabled) throw new EtcdError('failedPrecondition', AUTH_ERRORS.notEnabled);
      const token = await logins.logIn(name, password);
      if (token === undefined) throw new EtcdError('invalidArgument', AUTH_ERRORS.loginFailed);
      return { ...reply, token };
    }),

    ...unary('/etcdserverpb.Auth/UserAdd', async ({ name, password, hashedPassword, options }) => {
      if (name === '') throw new EtcdError('invalidArgument', AUTH_ERRORS.userEmpty);
      const passwordHash = options?.noPassword === true ? '' : await hashPassword(password, hashedPassword);
      return change({ kind: 'addUser', user: name, passwordHash });
    }),
    ...unary('/etcdserverpb.Auth/UserGet', async ({ name }) => {
      const { auth, ...reply } = await read();
      const user = auth.users.find((one) => one.name === name);
      if (user === undefined) throw new EtcdError('failedPrecondition', AUTH_ERRORS.userNotFound);
      return { ...reply, roles: user.roles };
    }),
    ...unary('/etcdserverpb.Auth/UserList', async () => {
      const { auth, ...reply } = await read();
      return { ...reply, users: auth.users.map(({ name }) => name) };
    }),
    ...unary('/etcdserverpb.Auth/UserDelete', ({ name }) => change({ kind: 'deleteUser', user: name })),
    ...unary('/etcdserverpb.Auth/UserChangePassword', async ({ name, password, hashedPassword }) =>
      change({ kind: 'setPassword', user: name, passwordHash: await hashPassword(password, hashedPassword) }),
    ),
    ...unary('/etcdserverpb.Auth/UserGrantRole', ({ user, role }) => change({ kind: 'grantRole', user, role })),
    ...unary('/etcdserverpb.Auth/UserRevokeRole', ({ name, role }) => change({ kind: 'revokeRole', user: name, role })),

    ...unary('/etcdserverpb.Auth/RoleAdd', ({ name }) => change({ kind: 'addRole', role: name })),
    ...unary('/etcdserverpb.Auth/RoleGet', async ({ role: name }) => {
      const { auth, ...reply } = await read();
      const role = auth.roles.find((one) => one.name === name);
      if (role === undefined) throw new EtcdError('failedPrecondition', AUTH_ERRORS.roleNotFound);
      return { ...reply, perm: permissionsOf(role) };
    }),
    ...unary('/etcdserverpb.Auth/RoleList', async () => {
      const { auth, ...reply } = await read();
      return { ...reply, roles: auth.roles.map(({ name }) => name) };
    }),
    ...unary('/etcdserverpb.Auth/RoleDelete', ({ role }) => change({ kind: 'deleteRole', role })),
    ...unary('/etcdserverpb.Auth/RoleGrantPermission', ({ name, perm }) => {
      if (perm === undefined) throw new EtcdError('invalidArgument', 'etcdserver: permission not given');
      const { key, rangeEnd, permType } = perm;
      if (isEmptyRange(perm)) throw new EtcdError('invalidArgument', AUTH_ERRORS.rootIsNeeded);
      const allows = ALLOWED.find(([, type]) => type === permType)?.[0] ?? 'read';
      return change({ kind: 'grantPermission', role: name, permission: { allows, key, rangeEnd } });
    }),
    ...unary('/etcdserverpb.Auth/RoleRevokePermission', ({ role, key, rangeEnd }) =>
      change({ kind: 'revokePermission', role, range: { key, rangeEnd } }),
    ),
  };
}

/** Returns whether a range cannot contain any key. */
function isEmptyRange({ key, rangeEnd }: KeyRange): boolean {
  if (rangeEnd.length === 0) return key.length === 0;
  return compareBytes(key, rangeEnd) >= 0 && !(rangeEnd.length === 1 && rangeEnd[0] === 0);
}

function parseHashedPassword(base64: string): string {
  const hash = Buffer.from(base64, 'base64').toString('latin1');
  if (!isBcryptHash(hash)) throw new EtcdError('invalidArgument', BAD_HASH);
  return hash;
}

function permissionsOf({ permissions }: AuthRole): { permType: 'READ' | 'WRITE' | 'READWRITE'; key: Uint8Array }[] {
  return permissions.map(({ allows, key, rangeEnd }) => {
    const permType = ALLOWED.find(([name]) => name === allows)?.[1] ?? 'READ';
    return { permType, key, rangeEnd };
  });
}
