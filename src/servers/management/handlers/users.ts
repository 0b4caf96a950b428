/** Implements the methods of funk.v1.Security for users, their permissions and the audit log. */
import { Buffer } from 'node:buffer';
import { toAccessError } from '../../../api/access/access-errors.ts';
import { changeAuth, readAuth } from '../../../api/access/auth-store.ts';
import { RefusedError } from '../../../api/handle-errors.ts';
import { InvalidRequestError } from '../../../api/management/errors.ts';
import type { StoreAccess } from '../../../api/store-access.ts';
import { binaryText, compareBytes } from '../../../base/bytes.ts';
import type { ChangeRoleRequest__Output } from '../../../gen/funk/v1/ChangeRoleRequest.ts';
import type { ChangeUserRequest__Output } from '../../../gen/funk/v1/ChangeUserRequest.ts';
import type { ListUsersRequest__Output } from '../../../gen/funk/v1/ListUsersRequest.ts';
import type { ListUsersResponse } from '../../../gen/funk/v1/ListUsersResponse.ts';
import type { ReadAuditRequest__Output } from '../../../gen/funk/v1/ReadAuditRequest.ts';
import type { ReadAuditResponse } from '../../../gen/funk/v1/ReadAuditResponse.ts';
import type { WhoAmIRequest__Output } from '../../../gen/funk/v1/WhoAmIRequest.ts';
import type { WhoAmIResponse } from '../../../gen/funk/v1/WhoAmIResponse.ts';
import { SystemClock } from '../../../io/system-clock.ts';
import { MANAGEMENT_ROLES } from '../../../model/security/access.ts';
import type { AuthChange, AuthView, KeyPermission } from '../../../model/security/auth.ts';
import type { KeyRange } from '../../../model/kv/kv.ts';
import { prefixRange } from '../../../model/kv/prefix-range.ts';
import { shellOperand } from '../../../model/text/printed-text.ts';
import { AUTH_ERRORS } from '../../../wire/kv/auth-errors.ts';
import type { HandlerContext } from '../rpc.ts';
import type { UnaryCall } from '../unary-call.ts';

/**
 * Implements funk.v1 WhoAmI, which returns the user or node that the caller is authenticated as, how it was
 * authenticated, and its permissions.
 */
export async function whoAmI(
  { access, identity }: HandlerContext,
  { caller }: UnaryCall<WhoAmIRequest__Output>,
): Promise<WhoAmIResponse> {
  await access.settle(caller);
  const { user = '', node = '', shown, endsAt, rights, roles, permissions } = access.principalOf(caller);
  // A valid user must not be reported as unknown. A starting node needs `plainConnections` even without a leader.
  const mayBeNode = caller.token === undefined && caller.lostAccess !== undefined;
  const refusal = mayBeNode || identity === undefined ? undefined : access.refusal(caller, { kind: 'known' });
  if (refusal?.kind === 'unverified') throw toAccessError(refusal);
  return {
    isEnforced: access.isEnforced,
    user,
    nodeId: node,
    shown,
    endsInMs: endsAt === undefined ? 0 : Math.max(1, endsAt - new SystemClock().wall()),
    rights: [...rights],
    roles: [...roles],
    keys: permissions.map(keysText),
    plainConnections: identity?.plain ?? '',
  };
}

/** Implements funk.v1 ReadAudit, which returns the most recent requests that this node has allowed or denied. */
export function readAudit(
  { access }: HandlerContext,
  { request: { limit } }: UnaryCall<ReadAuditRequest__Output>,
): ReadAuditResponse {
  const now = new SystemClock().wall();
  const entries = access.audit(limit || Number.POSITIVE_INFINITY).map(({ at, user = '', node = '', ...record }) => ({
    ...record,
    ageMs: Math.max(0, now - at),
    user,
    nodeId: node,
  }));
  return { entries };
}

// Implements funk.v1 ListUsers, ChangeUser and ChangeRole, which control management permissions and key permissions.

const NAME_BYTES_MAX = 128;
const RESERVED: readonly string[] = Object.values(MANAGEMENT_ROLES);
const ALLOWS = ['read', 'write', 'readWrite'] as const;

export async function listUsers(
  context: HandlerContext,
  _call: UnaryCall<ListUsersRequest__Output>,
): Promise<ListUsersResponse> {
  const { users, roles } = await readAuth(storeOf(context));
  return {
    users: users.map(({ name, roles: has, passwordHash }) => ({
      name,
      roles: [...has],
      hasPassword: passwordHash !== '',
    })),
    roles: roles.map(({ name, permissions }) => ({ name, keys: permissions.map(keysText) })),
  };
}

export async function changeUser(
  context: HandlerContext,
  { request }: UnaryCall<ChangeUserRequest__Output>,
): Promise<Record<string, never>> {
  const { user, change, roles, password } = request;
  const store = storeOf(context);
  checkName('user', user);
  if ((change === 'grant' || change === 'revoke') && roles.length === 0)
    throw new InvalidRequestError(`specify a role to ${change} (funkctl: --permission or --role)`);
  switch (change) {
    case 'add': {
      const auth = await readAuth(store);
      if (auth.users.some(({ name }) => name === user))
        throw new RefusedError(describeAuthError(AUTH_ERRORS.userExists, user, ''));
      await addUser(store, auth, { user, roles, passwordHash: await hashUserPassword(context, password) });
      break;
    }
    case 'delete':
      await attempt(store, { kind: 'deleteUser', user });
      break;
    case 'grant':
      await grantRoles(store, await readAuth(store), { user, roles });
      break;
    case 'revoke':
      for (const role of roles) await attempt(store, { kind: 'revokeRole', user, role });
      break;
    case 'password':
      await attempt(store, { kind: 'setPassword', user, passwordHash: await hashUserPassword(context, password) });
      break;
    default:
      throw new InvalidRequestError('the user operation must be one of: add, delete, grant, revoke, password');
  }
  return {};
}

export async function changeRole(
  context: HandlerContext,
  { request }: UnaryCall<ChangeRoleRequest__Output>,
): Promise<Record<string, never>> {
  const { role, change, allows } = request;
  const store = storeOf(context);
  checkName('role', role);
  const allowed = ALLOWS.find((one) => one === allows);
  if (change === 'add') await attempt(store, { kind: 'addRole', role });
  else if (change === 'delete') await attempt(store, { kind: 'deleteRole', role });
  else if (change === 'revoke') await attempt(store, { kind: 'revokePermission', role, range: rangeOf(request) });
  else if (change !== 'grant')
    throw new InvalidRequestError('the role operation must be one of: add, delete, grant, revoke');
  else if (allowed === undefined)
    throw new InvalidRequestError('the key permission must be one of: read, write, readWrite');
  else await attempt(store, { kind: 'grantPermission', role, permission: { allows: allowed, ...rangeOf(request) } });
  return {};
}

/** Adds a user with the given roles. Nothing is changed if any of the roles is unknown. */
export async function addUser(
  store: StoreAccess,
  auth: AuthView,
  {
    user,
    roles,
    passwordHash,
  }: { readonly user: string; readonly roles: readonly string[]; readonly passwordHash: string },
): Promise<void> {
  checkRoles(auth, roles);
  await attempt(store, { kind: 'addUser', user, passwordHash });
  await grantRoles(store, auth, { user, roles });
}

/** Grants the roles that the user does not have yet. */
export async function grantRoles(
  store: StoreAccess,
  auth: AuthView,
  { user, roles }: { readonly user: string; readonly roles: readonly string[] },
): Promise<void> {
  checkRoles(auth, roles);
  const known = new Set(auth.roles.map(({ name }) => name));
  const has = auth.users.find(({ name }) => name === user)?.roles ?? [];
  for (const role of roles) {
    if (has.includes(role)) continue;
    // The `root` role can be granted to any user without being created first.
    if (!known.has(role) && role !== MANAGEMENT_ROLES.admin) await attempt(store, { kind: 'addRole', role });
    known.add(role);
    await attempt(store, { kind: 'grantRole', user, role });
  }
}

function checkRoles(auth: AuthView, roles: readonly string[]): void {
  const unknown = roles.find((role) => !RESERVED.includes(role) && !auth.roles.some(({ name }) => name === role));
  if (unknown !== undefined)
    throw new RefusedError(
      `role ${unknown} does not exist: create it first (funkctl role add ${shellOperand(unknown)})`,
    );
}

function storeOf({ store }: HandlerContext): StoreAccess {
  if (store !== undefined) return store;
  throw new RefusedError('this node does not support user management');
}

function checkName(what: 'user' | 'role', name: string): void {
  if (name === '') throw new InvalidRequestError(`the ${what} name is required`);
  if (Buffer.byteLength(name) > NAME_BYTES_MAX)
    throw new InvalidRequestError(`a ${what} name must not exceed ${NAME_BYTES_MAX} bytes`);
}

async function hashUserPassword({ access }: HandlerContext, password: string): Promise<string> {
  if (password === '') return '';
  if (access.hash === undefined) throw new RefusedError('this node does not accept passwords');
  return await access.hash(password);
}

function rangeOf({ key, isPrefix }: ChangeRoleRequest__Output): KeyRange {
  if (isPrefix) return prefixRange(key);
  if (key.length === 0) throw new InvalidRequestError('specify a key or a prefix');
  return { key: new Uint8Array(key), rangeEnd: new Uint8Array(0) };
}

async function attempt(store: StoreAccess, change: AuthChange): Promise<void> {
  try {
    await changeAuth(store, change);
  } catch (error) {
    if (!(error instanceof RefusedError)) throw error;
    const user = 'user' in change ? change.user : '';
    const role = 'role' in change ? change.role : '';
    throw new RefusedError(describeAuthError(error.message, user, role), { cause: error });
  }
}

/**
 * Rewrites an etcd error message to include the user or role name. The fixed messages are meant for etcd clients, but
 * are not specific enough for people.
 */
function describeAuthError(text: string, user: string, role: string): string {
  const words: Readonly<Record<string, string>> = {
    [AUTH_ERRORS.userExists]: `user ${user} already exists`,
    [AUTH_ERRORS.userNotFound]: `user ${user} does not exist`,
    [AUTH_ERRORS.roleExists]: `role ${role} already exists`,
    [AUTH_ERRORS.roleNotFound]: `role ${role} does not exist`,
    [AUTH_ERRORS.roleNotGranted]: `user ${user} does not have the role ${role}`,
    [AUTH_ERRORS.permissionNotGranted]: `role ${role} has no permission for these keys: revoke the same key or prefix that was granted`,
    [AUTH_ERRORS.rootIsNeeded]: 'the root user and its role cannot be removed: without them, no one could manage users',
  };
  return words[text] ?? text;
}

const ALLOWED: Readonly<Record<KeyPermission['allows'], string>> = {
  read: 'read',
  write: 'write',
  readWrite: 'read and write',
};

/**
 * Formats a role's key permissions for display. Formats a permission as `read shop/*` for a prefix, `read a` for a key,
 * or `read a..c` for a range up to but excluding `c`.
 */
function keysText({ allows, key, rangeEnd }: KeyPermission): string {
  const from = formatKey(key);
  if (rangeEnd.length === 0) return `${ALLOWED[allows]} ${from}`;
  if (rangeEnd.length === 1 && rangeEnd[0] === 0) {
    const isAll = key.length === 0 || (key.length === 1 && key[0] === 0);
    return `${ALLOWED[allows]} ${isAll ? '*' : `${from}..`}`;
  }
  const isPrefix = compareBytes(rangeEnd, prefixRange(key).rangeEnd) === 0;
  return `${ALLOWED[allows]} ${isPrefix ? `${from}*` : `${from}..${formatKey(rangeEnd)}`}`;
}

/** Formats a key, escaping non-printable bytes in the form `\xff`. */
function formatKey(key: Uint8Array): string {
  const text = Buffer.from(key).toString();
  if (/^[^\p{C}\ufffd]*$/u.test(text)) return text;
  return binaryText(key).replace(
    /[^ -~]/g,
    (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`,
  );
}
