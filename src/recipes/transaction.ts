/** Optimistic transactions. A transaction is retried if another writer changes a key that it has read. */
import { anything, text, textOrBytes } from '../base/arguments.ts';
import { checkArguments } from '../api/checked-methods.ts';
import { toKvBytes, type KvBytes } from '../api/kv/kv-arguments.ts';
import { toKvEntry } from '../api/kv/kv-entries.ts';
import type { Revision, StoreOperation } from '../model/kv.ts';
import type { Context } from './context.ts';
import type { KeyEntry } from './follow.ts';
import { type Hold, toLostError } from './hold.ts';
import { pause } from './outage-retry.ts';
import { conflictBackoffMs } from './retry-policy.ts';
import { created, deleting, isMissingRevision, putting, reading, unchanged } from './store.ts';

export interface TransactionOptions {
  /** Aborts the call, which then rejects with the signal's abort reason. */
  readonly signal?: AbortSignal;
  /**
   * A lock, permit or leadership that must still be held when the transaction commits. Otherwise, the transaction
   * rejects with a `LostError`. Default: none.
   */
  readonly holding?: Hold;
}

/** The operations that are available in a transaction. */
export interface Transaction {
  /** Returns the key's entry as of the start of this transaction. The transaction does not see its own writes. */
  get(key: string): Promise<KeyEntry | undefined>;
  put(key: string, value: KvBytes): void;
  delete(key: string): void;
}

class OpenTransaction implements Transaction {
  static {
    checkArguments(OpenTransaction, {
      rejecting: { get: { key: text }, commit: { holding: anything } },
      throwing: { put: { key: text, value: textOrBytes }, delete: { key: text } },
    });
  }

  readonly #context: Context;
  readonly #read: Map<string, KeyEntry | undefined> = new Map();
  readonly #written: Map<string, Uint8Array | undefined> = new Map();
  #revision: Revision = 0;

  constructor(context: Context) {
    this.#context = context;
  }

  async get(key: string): Promise<KeyEntry | undefined> {
    if (this.#read.has(key)) return this.#read.get(key);
    const { store } = this.#context;
    const { kvs, revision } = await store.read(reading(this.#context.key(key), { revision: this.#revision }));
    if (this.#revision === 0) this.#revision = revision;
    const entry = kvs[0] && toKvEntry(kvs[0]);
    this.#read.set(key, entry);
    return entry;
  }

  put(key: string, value: KvBytes): void {
    this.#written.set(key, toKvBytes(value));
  }

  delete(key: string): void {
    this.#written.set(key, undefined);
  }

  /** Resolves with false if another writer has changed a key that was read. */
  async commit(holding: Hold | undefined): Promise<boolean> {
    if (this.#written.size === 0) return true;
    const compares = [...this.#read].map(([key, entry]) => unchanged(this.#context.key(key), entry?.modRevision ?? 0));
    const operations = [...this.#written].map(([key, value]): StoreOperation => {
      const full = this.#context.key(key);
      return value === undefined ? deleting(full) : putting(full, value);
    });
    if (holding !== undefined) compares.push(created(holding.key, holding.token));
    return await this.#context.write(compares, operations);
  }
}

export async function transaction<T>(
  context: Context,
  run: (tx: Transaction) => Promise<T> | T,
  { signal, holding }: TransactionOptions = {},
): Promise<T> {
  for (let retries = 0; ; retries++) {
    signal?.throwIfAborted();
    if (holding?.held() === false) throw toLostError(holding);
    const startedAt = context.clocks.monotonic();
    const tx = new OpenTransaction(context);
    try {
      const result = await run(tx);
      if (await tx.commit(holding)) return result;
    } catch (error) {
      if (!isMissingRevision(error)) throw error;
    }
    if (holding !== undefined && (await context.store.read(reading(holding.key))).kvs.length === 0)
      throw toLostError(holding);
    await pause(context, conflictBackoffMs(retries + 2, context.clocks.monotonic() - startedAt), signal);
  }
}
