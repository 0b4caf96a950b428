/** Encodes users, roles and tokens for transfer from one node to another. */
import type { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { AuthView } from '../../model/security/auth.ts';
import {
  readCaRotation,
  readLoginKey,
  readPermission,
  readRevokedNode,
  readToken,
  writeCaRotation,
  writeLoginKey,
  writePermission,
  writeRevokedNode,
  writeToken,
} from './auth-change.ts';

/**
 * The maximum length of a list, such as the users, the roles or a user's roles. More items would not fit in a frame.
 */
const COUNT_MAX = 1_000_000;

export function writeAuthView(
  out: ByteWriter,
  { revision, isEnabled, users, roles, tokens, loginKeys, caRotation, shutOut }: AuthView,
): void {
  out
    .varint(revision)
    .u8(isEnabled ? 1 : 0)
    .varint(users.length);
  for (const user of users) {
    out.text(user.name).text(user.passwordHash).varint(user.since).varint(user.roles.length);
    for (const role of user.roles) out.text(role);
  }
  out.varint(roles.length);
  for (const { name, permissions } of roles) {
    out.text(name).varint(permissions.length);
    for (const permission of permissions) writePermission(out, permission);
  }
  out.varint(tokens.length);
  for (const token of tokens) writeToken(out, token);
  out.varint(loginKeys.length);
  for (const key of loginKeys) writeLoginKey(out, key);
  writeCaRotation(out, caRotation);
  out.varint(shutOut.length);
  for (const node of shutOut) writeRevokedNode(out, node);
}

/** Reads the users, roles and tokens. Throws {@link DecodeError} if the data is malformed. */
export function readAuthView(reader: ByteReader): AuthView {
  const revision = reader.varint();
  const isEnabled = reader.u8() === 1;
  const users = readList(reader, () => ({
    name: reader.text(),
    passwordHash: reader.text(),
    since: reader.varint(),
    roles: readList(reader, () => reader.text()),
  }));
  const roles = readList(reader, () => {
    return { name: reader.text(), permissions: readList(reader, () => readPermission(reader)) };
  });
  const tokens = readList(reader, () => readToken(reader));
  const loginKeys = readList(reader, () => readLoginKey(reader));
  const caRotation = readCaRotation(reader);
  const shutOut = readList(reader, () => readRevokedNode(reader));
  return { revision, isEnabled, users, roles, tokens, loginKeys, caRotation, shutOut };
}

/** Reads a count, followed by that many items. */
export function readList<T>(reader: ByteReader, readOne: () => T): T[] {
  const count = reader.count();
  if (count > COUNT_MAX) throw new DecodeError(`too many items in a response: ${count}`);
  const list: T[] = [];
  for (let i = 0; i < count; i++) list.push(readOne());
  return list;
}
