/**
 * Stores etcd leases. The keys attached to a lease are deleted together if its holder does not renew it in time. The
 * set of leases and their keys are replicated. Only the leader tracks their remaining time, which it periodically
 * checkpoints for its successor.
 */
import { binaryText, compareBytes, utf8 } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import type { KeyRange, Lease, LeaseId } from '../../model/kv/kv.ts';

interface HeldLease {
  readonly id: LeaseId;
  readonly ttlSeconds: number;
  remainingMs: number;
  keys: Set<string> | KeySpan;
}

/** The keys of a large lease, which are found by scanning the index between two bounds. */
interface KeySpan {
  size: number;
  first: Uint8Array;
  last: Uint8Array;
}

/** A lease lists at most this many keys. A larger set would take too long to grow and to sort. */
const LISTED_KEYS_MAX = 4_096;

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

  ids(): LeaseId[] {
    return [...this.#leases.keys()];
  }

  /** Returns all leases, in the order in which they were granted. */
  all(): Lease[] {
    return [...this.#leases.values()].map(({ id, ttlSeconds, remainingMs }) => ({ id, ttlSeconds, remainingMs }));
  }

  /** Iterates over the leases, including those that are granted in the meantime. */
  each(): Iterator<Lease> {
    return this.#leases.values();
  }

  /** Returns the sorted keys of a lease or, if it has too many to list, a range that contains them. */
  keysOf(id: LeaseId): Uint8Array[] | KeyRange {
    const keys = this.#leases.get(id)?.keys ?? new Set();
    if (keys instanceof Set) return [...keys].sort().map(fromBinaryText);
    const rangeEnd = new Uint8Array(keys.last.length + 1);
    rangeEnd.set(keys.last);
    return { key: keys.first, rangeEnd };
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
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    const { keys } = lease;
    if (keys instanceof Set) {
      if (keys.add(binaryText(key)).size > LISTED_KEYS_MAX) lease.keys = toSpan(keys);
      return;
    }
    keys.size += 1;
    if (compareBytes(key, keys.last) > 0) keys.last = key.slice();
    else if (compareBytes(key, keys.first) < 0) keys.first = key.slice();
  }

  /** The key must be attached to the lease. */
  detach(id: LeaseId, key: Uint8Array): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    const { keys } = lease;
    if (keys instanceof Set) keys.delete(binaryText(key));
    else if (keys.size > 1) keys.size -= 1;
    else lease.keys = new Set();
  }

  #add(hash: number): void {
    this.#sum = (this.#sum + hash) >>> 0;
  }
}

function toSpan(keys: ReadonlySet<string>): KeySpan {
  const texts = [...keys];
  const first = texts.reduce((least, text) => (text < least ? text : least));
  const last = texts.reduce((most, text) => (text > most ? text : most));
  return { size: keys.size, first: fromBinaryText(first), last: fromBinaryText(last) };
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
