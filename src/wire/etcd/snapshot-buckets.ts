/**
 * Converts between a store's contents and the buckets of etcd's database. The buckets that hold user data are the same
 * in etcd 3.4 to 3.7 (server/storage/schema in etcd's source). Members, alarms and Raft state are not converted.
 *
 * ```
 * key        main u64 | "_" | sub u64 | "t" for a deletion  ──►  mvccpb.KeyValue
 * meta       finishedCompactRev, scheduledCompactRev        ──►  a revision, as above
 * lease      ID u64                                         ──►  leasepb.Lease
 * auth       authEnabled                                    ──►  0 or 1
 * authUsers  name                                           ──►  authpb.User
 * authRoles  name                                           ──►  authpb.Role
 * ```
 */
import { compareBytes, EMPTY_BYTES, equalBytes, fromUtf8, utf8 } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { AuthRole, KeyPermission } from '../../model/security/auth.ts';
import { type Lease, NO_LEASE, type Revision } from '../../model/kv/kv.ts';
import type { StoreChange, StoreContents } from '../../model/kv/store-contents.ts';
import { type BoltEntry, viewBytes } from './bolt-format.ts';
import type { BoltReader } from './bolt-reader.ts';
import { FieldReader } from './field-reader.ts';
import { MessageWriter } from './message-writer.ts';

type User = StoreContents['users'][number];

const REVISION_BYTES = 17;
const SEPARATOR = 0x5f;
const DELETION_MARK = 0x74;
const FIRST_REVISION = 1;
/** Revisions above this limit would leave too little room below 2^53. */
const REVISION_MAX = 2 ** 52;
/** The permission types, in the order of `authpb.Permission.Type`. */
const ALLOWS: readonly KeyPermission['allows'][] = ['read', 'write', 'readWrite'];
/** etcd records its storage version since 3.6, and changes it whenever the layout may change. */
const KNOWN_STORAGE_VERSION = /^(?:3\.[567]\.\d+)?$/;

/** Throws {@link DecodeError} if the database is malformed, and so does iterating over the changes. */
export function decodeBuckets(bolt: BoltReader): StoreContents {
  if (!bolt.hasBucket('key') || !bolt.hasBucket('meta')) throw new DecodeError('the database does not belong to etcd');
  const version = decodeText(bolt.get('meta', 'storageVersion') ?? EMPTY_BYTES, 'the storage version');
  if (!KNOWN_STORAGE_VERSION.test(version))
    throw new DecodeError(`etcd storage version ${JSON.stringify(version.slice(0, 32))} is not supported`);
  // An unfinished compaction has already deleted some of the records below its revision.
  const compactions = ['finishedCompactRev', 'scheduledCompactRev'].flatMap((name) => bolt.get('meta', name) ?? []);
  const compacted = Math.max(FIRST_REVISION, ...compactions.map(decodeRevision));
  const [last] = bolt.entries('key', 'descending');
  return {
    revision: Math.max(compacted, last === undefined ? 0 : decodeRevision(last.key)),
    compacted,
    changes: decodeChanges(bolt),
    leases: Array.from(bolt.entries('lease'), ({ value }) => decodeLease(value)),
    users: Array.from(bolt.entries('authUsers'), ({ value }) => decodeUser(value)),
    roles: Array.from(bolt.entries('authRoles'), ({ value }) => decodeRole(value)),
    isAuthEnabled: bolt.get('auth', 'authEnabled')?.[0] === 1,
  };
}

function decodeRevision(bytes: Uint8Array): Revision {
  const isDeletion = bytes.length === REVISION_BYTES + 1 && bytes[REVISION_BYTES] === DELETION_MARK;
  if ((bytes.length !== REVISION_BYTES && !isDeletion) || bytes[8] !== SEPARATOR)
    throw new DecodeError('a revision is malformed');
  const revision = viewBytes(bytes).getBigUint64(0);
  if (revision > REVISION_MAX) throw new DecodeError(`revision ${revision} exceeds the limit of 2^52`);
  return Number(revision);
}

function* decodeChanges(bolt: BoltReader): Generator<StoreChange, void> {
  for (const entry of bolt.entries('key')) {
    const revision = decodeRevision(entry.key);
    let key = EMPTY_BYTES;
    let value = EMPTY_BYTES;
    let lease = NO_LEASE;
    let createRevision = 0;
    let modRevision = 0;
    let version = 0;
    for (const reader = new FieldReader(entry.value); reader.next();)
      if (reader.field === 1) key = reader.bytes();
      else if (reader.field === 2) createRevision = reader.int64();
      else if (reader.field === 3) modRevision = reader.int64();
      else if (reader.field === 4) version = reader.int64();
      else if (reader.field === 5) value = reader.bytes();
      else if (reader.field === 6) lease = reader.int64Text();
      else reader.skip();
    const isDeletion = entry.key.length > REVISION_BYTES;
    const isValidPut = modRevision === revision && createRevision >= 1 && createRevision <= revision && version >= 1;
    const isValidChange = isDeletion || isValidPut;
    if (key.length === 0 || revision < FIRST_REVISION || !isValidChange)
      throw new DecodeError(`the record of revision ${revision} is inconsistent`);
    yield isDeletion
      ? { kind: 'delete', key, modRevision: revision }
      : { kind: 'put', key, value, createRevision, modRevision, version, lease };
  }
}

function decodeLease(bytes: Uint8Array): Lease {
  let id = NO_LEASE;
  let ttlSeconds = 0;
  let remainingSeconds = 0;
  for (const reader = new FieldReader(bytes); reader.next();)
    if (reader.field === 1) id = reader.int64Text();
    else if (reader.field === 2) ttlSeconds = reader.int64();
    else if (reader.field === 3) remainingSeconds = reader.int64();
    else reader.skip();
  // etcd stores the remaining time only if lease checkpoints are enabled.
  return { id, ttlSeconds, remainingMs: 1_000 * (remainingSeconds > 0 ? remainingSeconds : ttlSeconds) };
}

function decodeUser(bytes: Uint8Array): User {
  const user = { name: '', passwordHash: '', roles: [] as string[] };
  for (const reader = new FieldReader(bytes); reader.next();)
    if (reader.field === 1) user.name = decodeText(reader.bytes(), 'a user name');
    else if (reader.field === 2) user.passwordHash = decodeText(reader.bytes(), 'a password hash');
    else if (reader.field === 3) user.roles.push(decodeText(reader.bytes(), 'a role name'));
    else reader.skip();
  return user;
}

function decodeRole(bytes: Uint8Array): AuthRole {
  const role = { name: '', permissions: [] as KeyPermission[] };
  for (const reader = new FieldReader(bytes); reader.next();)
    if (reader.field === 1) role.name = decodeText(reader.bytes(), 'a role name');
    else if (reader.field === 2) role.permissions.push(decodePermission(reader.bytes()));
    else reader.skip();
  return role;
}

function decodePermission(bytes: Uint8Array): KeyPermission {
  let type = 0;
  let key = EMPTY_BYTES;
  let rangeEnd = EMPTY_BYTES;
  for (const reader = new FieldReader(bytes); reader.next();)
    if (reader.field === 1) type = reader.uint32();
    else if (reader.field === 2) key = reader.bytes();
    else if (reader.field === 3) rangeEnd = reader.bytes();
    else reader.skip();
  const allows = ALLOWS[type];
  if (allows === undefined) throw new DecodeError(`permission type ${type} is unknown`);
  return { allows, key, rangeEnd };
}

function decodeText(bytes: Uint8Array, what: string): string {
  try {
    const text = fromUtf8(bytes);
    if (equalBytes(utf8(text), bytes)) return text;
  } catch (cause) {
    throw new DecodeError(`${what} is not valid UTF-8`, { cause });
  }
  throw new DecodeError(`${what} starts with a byte order mark`);
}

/** Returns the buckets for `encodeBolt`, in the layout of etcd 3.4, which later versions upgrade when they start. */
export function encodeBuckets(contents: StoreContents): Record<string, Iterable<BoltEntry>> {
  const compacted = encodeRevision(contents.compacted, 0);
  const compactions = contents.compacted > FIRST_REVISION ? ['finishedCompactRev', 'scheduledCompactRev'] : [];
  const named = (name: string, value: Uint8Array): BoltEntry => ({ key: utf8(name), value });
  const sorted = (entries: BoltEntry[]): BoltEntry[] => entries.sort((a, b) => compareBytes(a.key, b.key));
  return {
    key: encodeChanges(contents.changes),
    meta: compactions.map((name) => named(name, compacted)),
    lease: sorted(contents.leases.map(encodeLease)),
    auth: [
      named('authEnabled', Uint8Array.of(Number(contents.isAuthEnabled))),
      named('authRevision', encodeNumber(1n)),
    ],
    authUsers: sorted(contents.users.map((user) => named(user.name, encodeUser(user)))),
    authRoles: sorted(contents.roles.map((role) => named(role.name, encodeRole(role)))),
    alarm: [],
    cluster: [],
    members: [],
    members_removed: [],
  };
}

function encodeNumber(value: bigint): Uint8Array {
  const bytes = new Uint8Array(8);
  viewBytes(bytes).setBigInt64(0, value);
  return bytes;
}

function encodeRevision(main: Revision, sub: number, isDeletion = false): Uint8Array {
  const bytes = new Uint8Array(REVISION_BYTES + Number(isDeletion));
  const view = viewBytes(bytes);
  view.setBigUint64(0, BigInt(main));
  view.setUint8(8, SEPARATOR);
  view.setBigUint64(9, BigInt(sub));
  if (isDeletion) view.setUint8(REVISION_BYTES, DELETION_MARK);
  return bytes;
}

function* encodeChanges(changes: Iterable<StoreChange>): Generator<BoltEntry, void> {
  const out = new MessageWriter();
  let main = 0;
  let sub = 0;
  for (const change of changes) {
    sub = change.modRevision === main ? sub + 1 : 0;
    main = change.modRevision;
    out.begin();
    if (change.kind === 'put') {
      out.numberText(6, change.lease ?? NO_LEASE);
      out.bytes(5, change.value);
      out.number(4, change.version);
      out.number(3, change.modRevision);
      out.number(2, change.createRevision);
    }
    out.bytes(1, change.key);
    yield { key: encodeRevision(main, sub, change.kind === 'delete'), value: out.finish() };
  }
}

function encodeLease({ id, ttlSeconds }: Lease): BoltEntry {
  const out = new MessageWriter();
  out.number(2, ttlSeconds);
  out.numberText(1, id);
  return { key: encodeNumber(BigInt(id)), value: out.finish() };
}

function encodeUser({ name, passwordHash, roles }: User): Uint8Array {
  const out = new MessageWriter();
  // The options are empty, so that a password can be set later. Early releases of etcd 3.4 require the field.
  out.message(4, out.size);
  for (const role of roles.toReversed()) out.text(3, role);
  out.text(2, passwordHash);
  out.text(1, name);
  return out.finish();
}

function encodeRole({ name, permissions }: AuthRole): Uint8Array {
  const out = new MessageWriter();
  for (const { allows, key, rangeEnd } of permissions.toReversed()) {
    const sizeBefore = out.size;
    out.bytes(3, rangeEnd);
    out.bytes(2, key);
    out.number(1, ALLOWS.indexOf(allows));
    out.message(2, sizeBefore);
  }
  out.text(1, name);
  return out.finish();
}
