/**
 * Stores etcd leases. The keys attached to a lease are deleted together if its holder does not renew it in time. The
 * set of leases and their keys are replicated. Only the leader tracks their remaining time, which it periodically
 * checkpoints for its successor.
 */
import { binaryText, utf8 } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import type { Lease, LeaseId } from '../../model/kv.ts';

interface HeldLease {
  readonly id: LeaseId;
  readonly ttlSeconds: number;
  remainingMs: number;
  readonly keys: Set<string>;
}

export class Leases {
  readonly #leases: Map<LeaseId, HeldLease> = new Map();
  /** The sum of the hashes of all leases. */
  #sum = 0;

  get size(): number {
    return this.#leases.size;
  }

  get sum(): number {
    return this.#sum;
  }

  has(id: LeaseId): boolean {
    return this.#leases.has(id);
  }

  get(id: LeaseId): Lease | undefined {
    return this.#leases.get(id);
  }

  /** Returns all leases, in the order in which they were granted. */
  all(): Lease[] {
    return [...this.#leases.values()].map(({ id, ttlSeconds, remainingMs }) => ({ id, ttlSeconds, remainingMs }));
  }

  /** Returns the keys attached to a lease in sorted order, or undefined if the lease does not exist. */
  keysOf(id: LeaseId): Uint8Array[] | undefined {
    return this.#leases.has(id) ? [...this.eachKeyOf(id)] : undefined;
  }

  /**
   * Like `keysOf`, but yields one key at a time, so that a lease with many keys needs little memory. Keys may be
   * detached during iteration.
   */
  *eachKeyOf(id: LeaseId): Generator<Uint8Array> {
    for (const text of [...(this.#leases.get(id)?.keys ?? [])].sort()) yield fromBinaryText(text);
  }

  keyCountOf(id: LeaseId): number {
    return this.#leases.get(id)?.keys.size ?? 0;
  }

  /** Adds a lease. Its ID must not be in use. */
  grant({ id, ttlSeconds, remainingMs }: Lease): void {
    const lease = { id, ttlSeconds, remainingMs, keys: new Set<string>() };
    this.#leases.set(id, lease);
    this.#add(hashLease(lease));
  }

  /** Removes a lease. Its keys must already have been deleted. */
  remove(id: LeaseId): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    this.#add(-hashLease(lease));
    this.#leases.delete(id);
  }

  setRemaining(id: LeaseId, remainingMs: number): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    this.#add(-hashLease(lease));
    lease.remainingMs = remainingMs;
    this.#add(hashLease(lease));
  }

  attach(id: LeaseId, key: Uint8Array): void {
    this.#leases.get(id)?.keys.add(binaryText(key));
  }

  detach(id: LeaseId, key: Uint8Array): void {
    this.#leases.get(id)?.keys.delete(binaryText(key));
  }

  #add(hash: number): void {
    this.#sum = (this.#sum + hash) >>> 0;
  }
}

function hashLease({ id, ttlSeconds, remainingMs }: Lease): number {
  return crc32c(utf8(`${id} ${ttlSeconds} ${remainingMs}`));
}

/** The inverse of {@link binaryText}. */
function fromBinaryText(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  return bytes;
}
