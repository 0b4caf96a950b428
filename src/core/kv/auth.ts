/**
 * Stores users, roles, the roles' key permissions, and tokens. Changes to users and roles behave as in etcd 3.4, and
 * fail with the same errors. The servers are responsible for authorizing requests.
 */
import { unreachable } from '../../base/assert.ts';
import { ByteReader, ByteWriter, compareBytes, equalBytes } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import type {
  AccessToken,
  AuthChange,
  CaRotation,
  AuthRole,
  AuthUser,
  AuthView,
  KeyPermission,
  LoginKey,
  ShutOutNode,
} from '../../model/security/auth.ts';
import type { KeyRange } from '../../model/kv/kv.ts';
import {
  readCaRotation,
  readLoginKey,
  readPermission,
  readRevokedNode,
  readToken,
  writeAuthChange,
  writeCaRotation,
  writeLoginKey,
  writePermission,
  writeRevokedNode,
  writeToken,
} from '../../wire/kv/auth-change.ts';
import { AUTH_ERRORS } from '../../wire/kv/auth-errors.ts';
import { hasSecuredMark } from '../../model/security/secured-mark.ts';

/**
 * The first byte of a store image that contains users and roles. The auth state comes first, followed by the rest of
 * the image in its usual format.
 */
const IMAGE_WITH_AUTH = 16;
const FIRST_REVISION = 1;
/** The maximum total size of all users and roles. A response that contains all of them must fit in one peer message. */
const BYTES_MAX: number = 1024 * 1024;
/** The name of the superuser and of its role. The role can be granted to any user, even if it has not been created. */
const ROOT = 'root';
/** The changes that never increase the size of the store. */
const NON_GROWING_CHANGES: readonly AuthChange['kind'][] = [
  'deleteUser',
  'deleteRole',
  'revokeRole',
  'revokePermission',
  'enable',
  'disable',
  'deleteToken',
  'deleteAllTokens',
  'signByNextAuthority',
  'endAuthorityExchange',
  'letInNode',
];

export class Auth {
  readonly #users: Map<string, AuthUser> = new Map();
  readonly #roles: Map<string, AuthRole> = new Map();
  readonly #tokens: Map<string, AccessToken> = new Map();
  #loginKeys: LoginKey[] = [];
  #caRotation: CaRotation | undefined;
  #shutOut: readonly ShutOutNode[] = [];
  #view: AuthView | undefined;
  #isEnabled = false;
  #revision = FIRST_REVISION;
  #bytes = 0;
  #sum = 0;

  /** Whether any users, roles or tokens have ever existed. */
  get isUsed(): boolean {
    return this.#revision > FIRST_REVISION;
  }

  /** Whether it has only what a secured cluster creates automatically: its mark, and `root` without a password. */
  get hasOnlyRoot(): boolean {
    const marks = hasSecuredMark({ shutOut: this.#shutOut }) ? 1 : 0;
    const roots = this.#users.get(ROOT)?.passwordHash === '' ? 1 : 0;
    const records = this.#users.size + this.#roles.size + this.#tokens.size + this.#shutOut.length;
    return records > 0 && records === marks + roots && this.#caRotation === undefined;
  }

  /** The checksum of the whole auth state. */
  get sum(): number {
    return this.#sum;
  }

  /** A view of the auth state, which is cached until the next change. */
  get view(): AuthView {
    this.#view ??= {
      revision: this.#revision,
      isEnabled: this.#isEnabled,
      users: byName(this.#users),
      roles: byName(this.#roles),
      tokens: this.#tokensById(),
      loginKeys: this.#loginKeys,
      caRotation: this.#caRotation,
      shutOut: this.#shutOut,
    };
    return this.#view;
  }

  /**
   * Applies a change. Returns undefined on success, or an error message if the change was rejected and had no effect.
   */
  apply(change: AuthChange): string | undefined {
    if (!NON_GROWING_CHANGES.includes(change.kind) && this.#bytes + sizeOf(change) > BYTES_MAX)
      return `the total size of users and roles is limited to ${BYTES_MAX} bytes`;
    const refusal = this.#change(change);
    if (refusal !== undefined) return refusal;
    this.#revision += 1;
    this.#measure();
    return undefined;
  }

  /**
   * Raises the revision after a restore. Certificates contain the revision at which they were issued, and certificates
   * issued by the lost cluster must not be mistaken for new ones.
   */
  raiseRevision(revision: number): void {
    if (!this.isUsed || revision <= this.#revision) return;
    this.#revision = revision;
    this.#measure();
  }

  /** Writes the auth state as the first part of a store image. */
  writePart(out: ByteWriter): void {
    out.u8(IMAGE_WITH_AUTH).section((section) => this.write(section));
  }

  write(out: ByteWriter): void {
    out
      .varint(this.#revision)
      .u8(this.#isEnabled ? 1 : 0)
      .varint(this.#users.size);
    for (const { name, passwordHash, roles, since } of byName(this.#users)) {
      out.text(name).text(passwordHash).varint(since).varint(roles.length);
      for (const role of roles) out.text(role);
    }
    out.varint(this.#roles.size);
    for (const { name, permissions } of byName(this.#roles)) {
      out.text(name).varint(permissions.length);
      for (const permission of permissions) writePermission(out, permission);
    }
    out.varint(this.#tokens.size);
    for (const token of this.#tokensById()) writeToken(out, token);
    out.varint(this.#loginKeys.length);
    for (const key of this.#loginKeys) writeLoginKey(out, key);
    writeCaRotation(out, this.#caRotation);
    out.varint(this.#shutOut.length);
    for (const node of this.#shutOut) writeRevokedNode(out, node);
  }

  /** Decodes the auth state. Throws `DecodeError` if the data is malformed. */
  static read(bytes: Uint8Array): Auth {
    // Copy the bytes, because a key would otherwise keep the whole image in memory.
    const reader = new ByteReader(new Uint8Array(bytes));
    const auth = new Auth();
    auth.#revision = reader.varint();
    auth.#isEnabled = reader.u8() === 1;
    for (let left = reader.varint(); left > 0; left--) {
      const name = reader.text();
      const passwordHash = reader.text();
      const since = reader.varint();
      auth.#users.set(name, { name, passwordHash, since, roles: readList(reader, () => reader.text()) });
    }
    for (let left = reader.varint(); left > 0; left--) {
      const name = reader.text();
      auth.#roles.set(name, { name, permissions: readList(reader, () => readPermission(reader)) });
    }
    for (const token of readList(reader, () => readToken(reader))) auth.#tokens.set(token.id, token);
    auth.#loginKeys = readList(reader, () => readLoginKey(reader));
    auth.#caRotation = readCaRotation(reader);
    auth.#shutOut = readList(reader, () => readRevokedNode(reader));
    reader.end();
    auth.#measure();
    return auth;
  }

  #change(change: AuthChange): string | undefined {
    switch (change.kind) {
      case 'addUser':
        return this.#addUser(change);
      case 'deleteUser':
        return this.#deleteUser(change.user);
      case 'setPassword':
        return this.#changeUser(change.user, (user) => ({ ...user, passwordHash: change.passwordHash }));
      case 'grantRole':
        return this.#grantRole(change);
      case 'revokeRole':
        if (change.role === ROOT && this.#isRequiredUser(change.user)) return AUTH_ERRORS.rootIsNeeded;
        return this.#changeUser(change.user, (user) => withoutRole(user, change.role) ?? AUTH_ERRORS.roleNotGranted);
      case 'addRole':
        return this.#addRole(change.role);
      case 'deleteRole':
        return this.#deleteRole(change.role);
      case 'grantPermission':
        return this.#changeRole(change.role, (permissions) => withPermission(permissions, change.permission));
      case 'revokePermission':
        return this.#changeRole(change.role, (permissions) => {
          const left = permissions.filter((permission) => !hasSameRange(permission, change.range));
          return left.length === permissions.length ? AUTH_ERRORS.permissionNotGranted : left;
        });
      case 'enable':
        return this.#enable();
      case 'disable':
        this.#isEnabled = false;
        return undefined;
      case 'addToken':
        if (this.#tokens.has(change.token.id)) return AUTH_ERRORS.tokenExists;
        this.#tokens.set(change.token.id, change.token);
        return undefined;
      case 'deleteToken':
        return this.#tokens.delete(change.id) ? undefined : AUTH_ERRORS.tokenNotFound;
      case 'deleteAllTokens':
        this.#tokens.clear();
        this.#loginKeys = [];
        return undefined;
      case 'addLoginKey':
        this.#loginKeys = [...this.#loginKeys.filter(({ endsAt }) => endsAt > change.now), change.key];
        return undefined;
      case 'exchangeAuthority':
        if (this.#caRotation?.phase === 'signing') return AUTH_ERRORS.rotationInProgress;
        this.#caRotation = { phase: 'trusting', former: change.former, next: change.next, gossipKey: change.gossipKey };
        return undefined;
      case 'signByNextAuthority':
      case 'endAuthorityExchange':
        if (this.#caRotation?.next !== change.next) return AUTH_ERRORS.rotationNotFound;
        this.#caRotation =
          change.kind === 'endAuthorityExchange' ? undefined : { ...this.#caRotation, phase: 'signing' };
        return undefined;
      case 'shutOutNode':
      case 'letInNode':
        this.#updateBlockedNodes(change);
        return undefined;
      default:
        return unreachable(change);
    }
  }

  #updateBlockedNodes(change: Extract<AuthChange, { kind: 'shutOutNode' | 'letInNode' }>): void {
    const { kind, node } = change;
    const others = this.#shutOut.filter((one) => one.node !== node);
    const all = kind === 'letInNode' ? others : [...others, { node, before: this.#revision + 1, by: change.by }];
    this.#shutOut = all.sort((a, b) => compareStrings(a.node, b.node));
  }

  #enable(): string | undefined {
    const root = this.#users.get(ROOT);
    if (root === undefined) return AUTH_ERRORS.rootNotFound;
    if (!root.roles.includes(ROOT)) return AUTH_ERRORS.rootHasNoRole;
    this.#isEnabled = true;
    return undefined;
  }

  /** Returns true for the root user while authentication is enabled, because users cannot be managed without it. */
  #isRequiredUser(user: string): boolean {
    return this.#isEnabled && user === ROOT;
  }

  #tokensById(): AccessToken[] {
    return [...this.#tokens.values()].sort((a, b) => compareStrings(a.id, b.id));
  }

  #addUser({ user: name, passwordHash }: Extract<AuthChange, { kind: 'addUser' }>): string | undefined {
    if (name === '') return AUTH_ERRORS.userEmpty;
    if (this.#users.has(name)) return AUTH_ERRORS.userExists;
    this.#users.set(name, { name, passwordHash, roles: [], since: this.#revision + 1 });
    return undefined;
  }

  #deleteUser(name: string): string | undefined {
    if (this.#isRequiredUser(name)) return AUTH_ERRORS.rootIsNeeded;
    if (!this.#users.delete(name)) return AUTH_ERRORS.userNotFound;
    for (const { id, use } of this.#tokens.values())
      if (use.kind === 'login' && use.user === name) this.#tokens.delete(id);
    return undefined;
  }

  #grantRole({ user: name, role }: Extract<AuthChange, { kind: 'grantRole' }>): string | undefined {
    if (!this.#users.has(name)) return AUTH_ERRORS.userNotFound;
    if (role !== ROOT && !this.#roles.has(role)) return AUTH_ERRORS.roleNotFound;
    return this.#changeUser(name, (user) => ({
      ...user,
      roles: [...new Set([...user.roles, role])].sort(compareStrings),
    }));
  }

  #addRole(name: string): string | undefined {
    if (name === '') return AUTH_ERRORS.roleEmpty;
    if (this.#roles.has(name)) return AUTH_ERRORS.roleExists;
    this.#roles.set(name, { name, permissions: [] });
    return undefined;
  }

  #deleteRole(name: string): string | undefined {
    if (name === ROOT && this.#isEnabled) return AUTH_ERRORS.rootIsNeeded;
    if (!this.#roles.delete(name)) return AUTH_ERRORS.roleNotFound;
    for (const user of this.#users.values()) this.#users.set(user.name, withoutRole(user, name) ?? user);
    return undefined;
  }

  #changeUser(name: string, change: (user: AuthUser) => AuthUser | string): string | undefined {
    const user = this.#users.get(name);
    const changed = user === undefined ? AUTH_ERRORS.userNotFound : change(user);
    if (typeof changed === 'string') return changed;
    this.#users.set(name, changed);
    return undefined;
  }

  #changeRole(
    name: string,
    change: (permissions: readonly KeyPermission[]) => readonly KeyPermission[] | string,
  ): string | undefined {
    const role = this.#roles.get(name);
    const permissions = role === undefined ? AUTH_ERRORS.roleNotFound : change(role.permissions);
    if (typeof permissions === 'string') return permissions;
    this.#roles.set(name, { name, permissions });
    return undefined;
  }

  #measure(): void {
    this.#view = undefined;
    const out = new ByteWriter();
    this.write(out);
    this.#bytes = out.size;
    this.#sum = crc32c(out.finish());
  }
}

/** Reads the auth state at the start of an image, if there is one. Throws `DecodeError` if it is malformed. */
export function readAuthPart(reader: ByteReader): Auth {
  if (reader.peek() !== IMAGE_WITH_AUTH) return new Auth();
  reader.u8();
  return Auth.read(new Uint8Array(reader.section()));
}

function sizeOf(change: AuthChange): number {
  const out = new ByteWriter();
  writeAuthChange(out, change);
  return out.size;
}

function readList<T>(reader: ByteReader, readOne: () => T): T[] {
  const items: T[] = [];
  for (let left = reader.varint(); left > 0; left--) items.push(readOne());
  return items;
}

function withoutRole(user: AuthUser, role: string): AuthUser | undefined {
  return user.roles.includes(role) ? { ...user, roles: user.roles.filter((other) => other !== role) } : undefined;
}

function withPermission(permissions: readonly KeyPermission[], permission: KeyPermission): KeyPermission[] {
  // Copy the bytes, so that the log entry that contains them does not have to stay in memory.
  const { allows, key, rangeEnd } = permission;
  const copy = { allows, key: new Uint8Array(key), rangeEnd: new Uint8Array(rangeEnd) };
  const others = permissions.filter((other) => !hasSameRange(other, permission));
  return [...others, copy].sort((a, b) => compareBytes(a.key, b.key) || compareBytes(a.rangeEnd, b.rangeEnd));
}

function hasSameRange(permission: KeyRange, { key, rangeEnd }: KeyRange): boolean {
  return equalBytes(permission.key, key) && equalBytes(permission.rangeEnd, rangeEnd);
}

function byName<T extends { readonly name: string }>(named: ReadonlyMap<string, T>): T[] {
  return [...named.values()].sort((a, b) => compareStrings(a.name, b.name));
}

/** Compares strings identically on every machine, regardless of its locale. */
function compareStrings(a: string, b: string): number {
  return Number(a > b) - Number(a < b);
}
