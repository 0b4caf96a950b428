/** Converts a store's users for etcd, which verifies only bcrypt hashes, and does not know the cluster's certificates. */
import { randomBytes } from 'node:crypto';
import type { StoreContents } from '../../model/kv/store-contents.ts';
import { isBcryptHash } from '../../model/security/bcrypt-hash.ts';
import { hashBcrypt } from '../bcrypt.ts';

const ROOT = 'root';
const PASSWORD_BYTES = 24;

export interface EtcdUsers {
  readonly users: StoreContents['users'];
  /** The users who lose their password. */
  readonly withoutPassword: readonly string[];
  /** The new password of `root`, if authentication is enabled and `root` could not log in otherwise. */
  readonly rootPassword?: string;
}

export async function usersForEtcd({ users: all, isAuthEnabled }: StoreContents): Promise<EtcdUsers> {
  const users = all.map((user) => (isBcryptHash(user.passwordHash) ? user : { ...user, passwordHash: '' }));
  const withoutPassword = all
    .filter((user, at) => user.passwordHash !== users[at]?.passwordHash)
    .map(({ name }) => name);
  const root = users.find(({ name }) => name === ROOT);
  if (!isAuthEnabled || (root !== undefined && root.passwordHash !== '')) return { users, withoutPassword };
  const rootPassword = randomBytes(PASSWORD_BYTES).toString('hex');
  const roles = [...new Set([...(root?.roles ?? []), ROOT])].sort();
  const newRoot = { name: ROOT, passwordHash: await hashBcrypt(rootPassword), roles };
  return {
    users: [...users.filter((user) => user !== root), newRoot],
    withoutPassword: withoutPassword.filter((name) => name !== ROOT),
    rootPassword,
  };
}
