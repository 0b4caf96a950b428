/**
 * Records the leases that were granted through this node to users without write permission. A lease has no owner, and
 * etcd protects it only through its keys. A user who cannot write keys has no reason to access other users' leases, and
 * so may renew and revoke only their own leases that are recorded here.
 */
import type { LeaseId } from '../../model/kv/kv.ts';

/** The maximum number of recorded leases. When it is exceeded, the least recently used one is evicted. */
const GRANTS_MAX = 10_000;

export class LeaseGrants {
  readonly #users: Map<LeaseId, string> = new Map();

  add(id: LeaseId, user: string): void {
    this.#users.delete(id);
    this.#users.set(id, user);
    if (this.#users.size > GRANTS_MAX) this.#users.delete(this.#users.keys().next().value as LeaseId);
  }

  /** Returns whether the lease was granted to the user, and if so marks it as recently used. */
  use(id: LeaseId, user: string): boolean {
    if (this.#users.get(id) !== user) return false;
    this.add(id, user);
    return true;
  }
}
