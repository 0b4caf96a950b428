/**
 * Encodes changes to users and roles. Type numbers are append-only, because the log outlives the version that wrote it.
 */
import { unreachable } from '../../base/assert.ts';
import type { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type {
  AccessToken,
  AuthChange,
  CaRotation,
  KeyPermission,
  LoginKey,
  ShutOutNode,
} from '../../model/security/auth.ts';
import { isNodeId, type NodeId } from '../../model/ids.ts';
import type { NodeKind } from '../../model/node/node-state.ts';

const KINDS: readonly AuthChange['kind'][] = [
  'addUser',
  'deleteUser',
  'setPassword',
  'grantRole',
  'revokeRole',
  'addRole',
  'deleteRole',
  'grantPermission',
  'revokePermission',
  'enable',
  'disable',
  'addToken',
  'deleteToken',
  'deleteAllTokens',
  'addLoginKey',
  'exchangeAuthority',
  'signByNextAuthority',
  'endAuthorityExchange',
  'shutOutNode',
  'letInNode',
];
const PHASES: readonly CaRotation['phase'][] = ['trusting', 'signing'];
const NODE_KINDS: readonly NodeKind[] = ['voter', 'non-voter', 'non-member'];
const ALLOWED: readonly KeyPermission['allows'][] = ['read', 'write', 'readWrite'];

export function writeAuthChange(out: ByteWriter, change: AuthChange): void {
  out.u8(KINDS.indexOf(change.kind));
  switch (change.kind) {
    case 'addUser':
    case 'setPassword':
      out.text(change.user).text(change.passwordHash);
      return;
    case 'deleteUser':
      out.text(change.user);
      return;
    case 'grantRole':
    case 'revokeRole':
      out.text(change.user).text(change.role);
      return;
    case 'addRole':
    case 'deleteRole':
      out.text(change.role);
      return;
    case 'grantPermission':
      writePermission(out.text(change.role), change.permission);
      return;
    case 'revokePermission':
      out.text(change.role).blob(change.range.key).blob(change.range.rangeEnd);
      return;
    case 'addToken':
      writeToken(out, change.token);
      return;
    case 'deleteToken':
      out.text(change.id);
      return;
    case 'addLoginKey':
      writeLoginKey(out, change.key);
      out.varint(change.now);
      return;
    case 'exchangeAuthority':
      out.text(change.former).text(change.next).text(change.gossipKey);
      return;
    case 'signByNextAuthority':
    case 'endAuthorityExchange':
      out.text(change.next);
      return;
    case 'shutOutNode':
      out.text(change.node).text(change.by);
      return;
    case 'letInNode':
      out.text(change.node);
      return;
    case 'enable':
    case 'disable':
    case 'deleteAllTokens':
      return;
    default:
      unreachable(change);
  }
}

/**
 * Reads an auth change. Keys are views into the reader's buffer. Throws {@link DecodeError} if the data is malformed.
 */
export function readAuthChange(reader: ByteReader): AuthChange {
  const number = reader.u8();
  const kind = KINDS[number];
  switch (kind) {
    case 'addUser':
    case 'setPassword':
      return { kind, user: reader.text(), passwordHash: reader.text() };
    case 'deleteUser':
      return { kind, user: reader.text() };
    case 'grantRole':
    case 'revokeRole':
      return { kind, user: reader.text(), role: reader.text() };
    case 'addRole':
    case 'deleteRole':
      return { kind, role: reader.text() };
    case 'grantPermission':
      return { kind, role: reader.text(), permission: readPermission(reader) };
    case 'revokePermission':
      return { kind, role: reader.text(), range: { key: reader.blob(), rangeEnd: reader.blob() } };
    case 'addToken':
      return { kind, token: readToken(reader) };
    case 'deleteToken':
      return { kind, id: reader.text() };
    case 'addLoginKey':
      return { kind, key: readLoginKey(reader), now: reader.varint() };
    case 'exchangeAuthority':
      return { kind, former: reader.text(), next: reader.text(), gossipKey: reader.text() };
    case 'signByNextAuthority':
    case 'endAuthorityExchange':
      return { kind, next: reader.text() };
    case 'shutOutNode':
      return { kind, node: readNodeId(reader), by: reader.text() };
    case 'letInNode':
      return { kind, node: readNodeId(reader) };
    case 'enable':
    case 'disable':
    case 'deleteAllTokens':
      return { kind };
    case undefined:
      throw new DecodeError(`unknown user or role operation type ${number}`);
    default:
      return unreachable(kind);
  }
}

export function writePermission(out: ByteWriter, { allows, key, rangeEnd }: KeyPermission): void {
  out.u8(ALLOWED.indexOf(allows)).blob(key).blob(rangeEnd);
}

export function readPermission(reader: ByteReader): KeyPermission {
  const allows = ALLOWED[reader.u8()];
  if (allows === undefined) throw new DecodeError('unknown key permission');
  return { allows, key: reader.blob(), rangeEnd: reader.blob() };
}

export function writeToken(
  out: ByteWriter,
  { id, secretHash, use, endsAt, isForOneUse, authority }: AccessToken,
): void {
  out.text(id).text(secretHash);
  if (use.kind === 'join') out.u8(1 + NODE_KINDS.indexOf(use.role));
  else out.u8(0).text(use.user);
  out
    .varint(endsAt)
    .u8(isForOneUse ? 1 : 0)
    .text(authority);
}

export function readToken(reader: ByteReader): AccessToken {
  const id = reader.text();
  const secretHash = reader.text();
  const number = reader.u8();
  const role = NODE_KINDS[number - 1];
  if (number !== 0 && role === undefined) throw new DecodeError('unknown token purpose');
  const use: AccessToken['use'] = role === undefined ? { kind: 'login', user: reader.text() } : { kind: 'join', role };
  const endsAt = reader.varint();
  const isForOneUse = reader.u8() === 1;
  const authority = reader.text();
  return { id, secretHash, use, endsAt, isForOneUse, authority };
}

export function writeLoginKey(out: ByteWriter, { publicKey, endsAt }: LoginKey): void {
  out.text(publicKey).varint(endsAt);
}

export function readLoginKey(reader: ByteReader): LoginKey {
  return { publicKey: reader.text(), endsAt: reader.varint() };
}

export function writeCaRotation(out: ByteWriter, caRotation: CaRotation | undefined): void {
  if (caRotation === undefined) out.u8(0);
  else
    out
      .u8(1 + PHASES.indexOf(caRotation.phase))
      .text(caRotation.former)
      .text(caRotation.next)
      .text(caRotation.gossipKey);
}

export function readCaRotation(reader: ByteReader): CaRotation | undefined {
  const number = reader.u8();
  if (number === 0) return undefined;
  const phase = PHASES[number - 1];
  if (phase === undefined) throw new DecodeError('unknown CA rotation phase');
  return { phase, former: reader.text(), next: reader.text(), gossipKey: reader.text() };
}

export function writeRevokedNode(out: ByteWriter, { node, before, by }: ShutOutNode): void {
  out.text(node).varint(before).text(by);
}

export function readRevokedNode(reader: ByteReader): ShutOutNode {
  return { node: readNodeId(reader), before: reader.varint(), by: reader.text() };
}

function readNodeId(reader: ByteReader): NodeId {
  const node = reader.text();
  if (!isNodeId(node)) throw new DecodeError('a node id is malformed');
  return node;
}
