/**
 * Leases that users without any write permission were granted through this node. A lease has no owner, and etcd protects it only through its keys. A user
 * who can write no key has no use for the leases of others, so such a user may renew and revoke only the leases recorded here.
 */
import type { LeaseId } from '../../model/kv.ts';

/** Beyond this number, the least recently used lease is forgotten. */
const GRANTS_MAX = 10_000;

export class LeaseGrants {
  readonly #users: Map<LeaseId, string> = new Map();

  add(id: LeaseId, user: string): void {
    this.#users.delete(id);
    this.#users.set(id, user);
    if (this.#users.size > GRANTS_MAX) this.#users.delete(this.#users.keys().next().value as LeaseId);
  }

  /** Returns whether the user was granted the lease, and then counts it as recently used. */
  use(id: LeaseId, user: string): boolean {
    if (this.#users.get(id) !== user) return false;
    this.add(id, user);
    return true;
  }
}
