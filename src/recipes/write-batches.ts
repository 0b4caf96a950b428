/**
 * Combines the writes that a process starts in one event loop iteration into one transaction. A batch succeeds or fails
 * as a whole, so its outcome is known even if a response is lost. A batch that fails is split until each failure
 * belongs to a single write.
 */
import type { KvResult, Revision, StoreCompare, StoreOperation } from '../model/kv.ts';
import type { Timers } from '../model/ports/timers.ts';
import { StoreRefusedError } from './errors.ts';

/** etcd allows 128 comparisons and operations. The rest is left for duplicate detection and nested transactions. */
export const BATCH_PARTS_MAX = 120;
export const BATCH_BYTES_MAX: number = 256 * 1024;
/** Further batches wait, so that a burst of calls cannot overload the store until requests time out. */
const IN_FLIGHT_MAX = 16;

export interface Write {
  readonly compares: readonly StoreCompare[];
  readonly operations: readonly StoreOperation[];
  /**
   * Lets the write share a transaction, and thus a revision, with writes that have other subjects. They must be
   * independent, because all comparisons are evaluated first. Omit it if the comparisons often fail.
   */
  readonly subject?: string;
  /** The operations to perform if a comparison fails. They must be safe to repeat, and exclude a `subject`. */
  readonly otherwise?: readonly StoreOperation[];
  /** Whether a second copy of the write has no effect, so that it needs no duplicate detection. */
  readonly isIdempotent?: boolean;
}

export interface Committed {
  /** False if a condition failed, in which case none of the operations was performed. */
  readonly succeeded: boolean;
  /** The revision of the write. */
  readonly revision: Revision;
  /**
   * The results of the operations, or of `otherwise`. The list is empty if the write succeeded in an earlier attempt
   * whose response was lost.
   */
  readonly results: readonly KvResult[];
}

interface Pending {
  readonly write: Write;
  readonly resolve: (committed: Committed) => void;
  readonly reject: (error: unknown) => void;
}

interface Batch {
  readonly members: Pending[];
  readonly subjects: Set<string>;
  parts: number;
  bytes: number;
}

export class WriteBatches {
  readonly #send: (write: Write) => Promise<Committed>;
  readonly #timers: Timers;
  readonly #waiting: Batch[] = [];
  #inFlight = 0;
  #isScheduled = false;

  constructor(send: (write: Write) => Promise<Committed>, timers: Timers) {
    this.#send = send;
    this.#timers = timers;
  }

  add(write: Write): Promise<Committed> {
    const { subject, compares, operations } = write;
    if (subject === undefined) return this.#send(write);
    const batch = this.#reserve(subject, Math.max(compares.length, operations.length), sizeOf(operations));
    this.#schedule();
    return new Promise((resolve, reject) => {
      batch.members.push({ write, resolve, reject });
    });
  }

  #reserve(subject: string, parts: number, bytes: number): Batch {
    let batch = this.#waiting.at(-1);
    if (
      batch === undefined ||
      batch.parts + parts > BATCH_PARTS_MAX ||
      batch.bytes + bytes > BATCH_BYTES_MAX ||
      batch.subjects.has(subject)
    ) {
      batch = { members: [], subjects: new Set(), parts: 0, bytes: 0 };
      this.#waiting.push(batch);
    }
    batch.subjects.add(subject);
    batch.parts += parts;
    batch.bytes += bytes;
    return batch;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.length === 0) return;
    this.#isScheduled = true;
    this.#timers.soon(() => {
      this.#isScheduled = false;
      for (const batch of this.#waiting.splice(0, IN_FLIGHT_MAX - this.#inFlight)) void this.#start(batch);
    });
  }

  async #start({ members }: Batch): Promise<void> {
    this.#inFlight += 1;
    await this.#settle(members);
    this.#inFlight -= 1;
    this.#schedule();
  }

  async #settle(members: readonly Pending[]): Promise<void> {
    try {
      const { succeeded, revision, results } = await this.#send(combine(members));
      if (succeeded || members.length === 1) {
        let at = 0;
        for (const { write, resolve } of members) {
          resolve({ succeeded, revision, results: results.slice(at, at + write.operations.length) });
          at += write.operations.length;
        }
        return;
      }
    } catch (error) {
      if (!(error instanceof StoreRefusedError) || members.length === 1) {
        for (const { reject } of members) reject(error);
        return;
      }
    }
    // The halves are sent one after the other, to keep the order of the calls.
    const half = members.length >> 1;
    await this.#settle(members.slice(0, half));
    await this.#settle(members.slice(half));
  }
}

function combine(members: readonly Pending[]): Write {
  const compares: StoreCompare[] = [];
  const operations: StoreOperation[] = [];
  for (const { write } of members) {
    compares.push(...write.compares);
    operations.push(...write.operations);
  }
  return { compares, operations, isIdempotent: members.every(({ write }) => write.isIdempotent === true) };
}

function sizeOf(operations: readonly StoreOperation[]): number {
  let bytes = 0;
  for (const one of operations)
    bytes += one.kind === 'txn' ? sizeOf(one.success) : one.key.length + (one.kind === 'put' ? one.value.length : 0);
  return bytes;
}
