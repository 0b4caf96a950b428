/** The storage that entities need, and the batching of writes that all stores share. */
import { withoutContext } from '../../io/no-context.ts';
import type { Timers } from '../../model/ports/timers.ts';

export interface Row {
  /** The fencing token of the owner that wrote the row. */
  readonly token: number;
  /** When the entity must be woken up, in Unix milliseconds. */
  readonly dueAt: number | undefined;
  /** One line of JSON that the store does not interpret. */
  readonly meta: string;
  /** The encoded state, or an empty string if there is none. */
  readonly state: string;
}

/** Identifies a row as it was last read or written. Versions never repeat, and 0 stands for a missing row. */
export interface RowVersion {
  readonly version: number;
  readonly dueAt: number | undefined;
}

export interface Change {
  readonly entity: string;
  /** The change is made only if the row still has this version. */
  readonly from: RowVersion;
  /** The new row, or undefined to delete it. */
  readonly to: Row | undefined;
}

export interface Due {
  readonly entity: string;
  readonly dueAt: number;
}

export interface EntityStore {
  /** A linearizable read. */
  read(entity: string): Promise<(Row & RowVersion) | undefined>;
  /** Resolves with the new version for each change, or with undefined for a change whose row has another version. */
  write(changes: readonly Change[]): Promise<readonly (number | undefined)[]>;
  /** Lists up to `limit` rows that are due before `before`, ordered by time and then by entity. */
  due(before: number, after: Due | undefined, limit: number): Promise<readonly Due[]>;
  close(): Promise<void>;
}

/** The codes of errors after which a write is known to have had no effect, and a retry would fail as well. */
const REFUSALS: readonly unknown[] = [
  'FUNK_STORE_FULL',
  'FUNK_STORAGE_FULL',
  'FUNK_TOO_LARGE',
  'FUNK_INVALID_KV_REQUEST',
  'FUNK_STORE_REFUSED',
];

export function isRefusal(error: unknown): boolean {
  return REFUSALS.includes((error as { readonly code?: unknown } | undefined)?.code);
}

/** A change takes up to three of the 128 operations in a transaction. */
const BATCH_CHANGES_MAX = 40;
const BATCH_LENGTH_MAX = 256 * 1024;

interface Queued {
  readonly change: Change;
  readonly resolve: (version: number | undefined) => void;
  readonly reject: (error: unknown) => void;
}

/** Combines the changes from one iteration of the event loop into few writes. */
export class WriteBatcher {
  readonly #store: EntityStore;
  readonly #timers: Timers;
  #batch: Queued[] = [];
  #length = 0;

  constructor(store: EntityStore, timers: Timers) {
    this.#store = store;
    this.#timers = timers;
  }

  write(change: Change): Promise<number | undefined> {
    const length = (change.to?.state.length ?? 0) + (change.to?.meta.length ?? 0);
    if (this.#batch.length === BATCH_CHANGES_MAX || this.#length + length > BATCH_LENGTH_MAX) this.#flush();
    if (this.#batch.length === 0) this.#timers.soon(() => this.#flush());
    this.#length += length;
    return new Promise((resolve, reject) => {
      this.#batch.push({ change, resolve, reject });
    });
  }

  #flush(): void {
    if (this.#batch.length > 0) void withoutContext(() => this.#send(this.#batch));
    this.#batch = [];
    this.#length = 0;
  }

  async #send(batch: readonly Queued[]): Promise<void> {
    try {
      const versions = await this.#store.write(batch.map(({ change }) => change));
      for (const [at, { resolve }] of batch.entries()) resolve(versions[at]);
    } catch (error) {
      // One change that the store refuses must not fail the others.
      const isSplit = batch.length > 1 && isRefusal(error);
      for (const queued of batch)
        if (isSplit) void this.#send([queued]);
        else queued.reject(error);
    }
  }
}
