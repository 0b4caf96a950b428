/** Builds a store from the contents of another store, such as etcd's, and lists the contents of a store. */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { unlimitedWork } from '../../base/steps.ts';
import type { AuthChange, AuthRole, KeyPermission } from '../../model/security/auth.ts';
import { BCRYPT_COST_MAX, bcryptCostOf } from '../../model/security/bcrypt-hash.ts';
import { NO_LEASE, type Revision } from '../../model/kv/kv.ts';
import type { StoreChange, StoreContents, StoreSummary } from '../../model/kv/store-contents.ts';
import { validateAuthChange } from '../../wire/kv/auth-checks.ts';
import { LEASE_SECONDS_MAX } from '../../wire/kv/limits.ts';
import { Auth } from './auth.ts';
import { KEY_OVERHEAD_BYTES, Keyspace } from './keyspace.ts';

const MEBIBYTE = 1024 * 1024;
/** The keys may exceed the quota at an earlier revision, as long as they fit in memory. */
const PEAK_FACTOR = 1.5;

export interface BuildLimits {
  /** The maximum size of the current keys and values. */
  readonly bytes: number;
  /** The maximum size of the overwritten and deleted versions. */
  readonly historyBytes: number;
  readonly historyRevisions: number;
}

interface StoreState {
  readonly keys: Keyspace;
  readonly auth: Auth;
}

/**
 * Keeps as much of the most recent history as `limits` allow. Throws {@link DecodeError} if the contents are invalid or
 * do not fit.
 */
export function buildStore(contents: StoreContents, limits: BuildLimits): StoreState {
  const { revision, compacted, leases, changes } = contents;
  const keys = new Keyspace(revision, Math.max(compacted, revision - limits.historyRevisions));
  for (const { id, ttlSeconds, remainingMs } of leases) {
    const isIdTaken = id === NO_LEASE || keys.leases.has(id);
    if (isIdTaken || ttlSeconds < 1 || ttlSeconds > LEASE_SECONDS_MAX)
      throw new DecodeError(`lease ${id} with a TTL of ${ttlSeconds} s is invalid`);
    keys.leases.grant({ id, ttlSeconds, remainingMs: Math.min(remainingMs, ttlSeconds * 1_000) });
  }
  replayChanges(keys, changes, limits);
  if (keys.bytes > limits.bytes)
    throw tooLarge(`its keys and values take ${Math.ceil(keys.bytes / MEBIBYTE)} MiB`, limits);
  return { keys, auth: buildAuth(contents) };
}

/** Compacts while it replays, so that the history never exceeds its limit. */
function replayChanges(keys: Keyspace, changes: Iterable<StoreChange>, limits: BuildLimits): void {
  /** The bytes that each change moved into the history. The entries before `oldest` are compacted. */
  let retained: { readonly revision: Revision; readonly bytes: number }[] = [];
  let oldest = 0;
  let historyBytes = 0;
  for (const change of changes) {
    const bytesBefore = keys.bytes;
    keys.replay(change);
    const written = change.key.length + (change.kind === 'put' ? change.value.length : 0) + KEY_OVERHEAD_BYTES;
    const bytes = bytesBefore + written - keys.bytes;
    if (bytes > 0 && change.modRevision > keys.compacted) {
      retained.push({ revision: change.modRevision, bytes });
      historyBytes += bytes;
    }
    for (
      let first = retained[oldest];
      first !== undefined && historyBytes > limits.historyBytes;
      first = retained[++oldest]
    ) {
      historyBytes -= first.bytes;
      keys.compact(first.revision);
    }
    if (oldest > retained.length / 2) [retained, oldest] = [retained.slice(oldest), 0];
    keys.free(unlimitedWork());
    if (keys.bytes > PEAK_FACTOR * limits.bytes)
      throw tooLarge(
        `at revision ${change.modRevision}, its keys and values take ${Math.ceil(keys.bytes / MEBIBYTE)} MiB`,
        limits,
      );
  }
}

function tooLarge(problem: string, { bytes }: BuildLimits): DecodeError {
  const advice = 'delete keys in etcd, compact it, and take a new snapshot';
  return new DecodeError(`${problem}, but the limit is ${bytes / MEBIBYTE} MiB: ${advice}`);
}

function buildAuth({ users, roles, isAuthEnabled }: StoreContents): Auth {
  const auth = new Auth();
  const apply = (what: string, change: AuthChange): void => {
    const problem = validateAuthChange(change) ?? auth.apply(change);
    if (problem !== undefined) throw new DecodeError(`${what} cannot be restored: ${problem}`);
  };
  const describe = (kind: string, name: string): string => `${kind} ${JSON.stringify(name.slice(0, 64))}`;
  for (const role of roles) {
    const what = describe('role', role.name);
    apply(what, { kind: 'addRole', role: role.name });
    for (const permission of mergePermissions(role))
      apply(what, { kind: 'grantPermission', role: role.name, permission });
  }
  for (const { name: user, passwordHash, roles: granted } of users) {
    const what = describe('user', user);
    if (bcryptCostOf(passwordHash) > BCRYPT_COST_MAX)
      throw new DecodeError(`${what} cannot be restored: its password has a bcrypt cost above ${BCRYPT_COST_MAX}`);
    apply(what, { kind: 'addUser', user, passwordHash });
    for (const role of granted) apply(what, { kind: 'grantRole', user, role });
  }
  if (isAuthEnabled) apply('authentication', { kind: 'enable' });
  return auth;
}

/** In etcd, a role can have several permissions for the same range, and all of them apply. */
function mergePermissions({ permissions }: AuthRole): Iterable<KeyPermission> {
  const merged = new Map<string, KeyPermission>();
  for (const permission of permissions) {
    const range = `${permission.key.join()} ${permission.rangeEnd.join()}`;
    const { allows } = merged.get(range) ?? permission;
    merged.set(range, allows === permission.allows ? permission : { ...permission, allows: 'readWrite' });
  }
  return merged.values();
}

/** Lists the current keys, without their history. The keys and values are views into the store. */
export function listContents({ keys, auth }: StoreState): StoreContents {
  const changes: StoreChange[] = [];
  const { revision } = keys;
  keys.visitKeys(EMPTY_BYTES, revision, { left: Number.POSITIVE_INFINITY }, (kv) =>
    changes.push({ kind: 'put', ...kv }),
  );
  changes.sort((a, b) => a.modRevision - b.modRevision);
  const { users, roles, isEnabled: isAuthEnabled } = auth.view;
  return { revision, compacted: revision, changes, leases: keys.leases.all(), users, roles, isAuthEnabled };
}

export function summarizeStore({ keys, auth }: StoreState): StoreSummary {
  const { revision, compacted, size, bytes, leases } = keys;
  const { users, roles, isEnabled: isAuthEnabled } = auth.view;
  return {
    revision,
    compacted,
    keys: size,
    bytes,
    leases: leases.size,
    users: users.length,
    roles: roles.length,
    isAuthEnabled,
  };
}
