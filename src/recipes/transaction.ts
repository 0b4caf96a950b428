/** Optimistic transactions. A transaction is retried if another writer changes a key that it has read. */
import { anything, text, textOrBytes } from '../base/arguments.ts';
import { checkArguments } from '../api/checked-methods.ts';
import { OutcomeUnknownError } from '../api/handle-errors.ts';
import { toKvBytes, type KvBytes } from '../api/kv/kv-arguments.ts';
import { toKvEntry } from '../api/kv/kv-entries.ts';
import type { KeyValue, Revision, StoreOperation } from '../model/kv/kv.ts';
import type { Context } from './context.ts';
import { TransactionEndedError } from './errors.ts';
import type { KeyEntry } from './follow.ts';
import { type Hold, toLostError } from './hold.ts';
import { writeInOrder } from './ordered-writes.ts';
import { pause } from './store/outage-retry.ts';
import { conflictBackoffMs } from './retry-policy.ts';
import { SharedByName } from './shared-by-name.ts';
import {
  type Caller,
  created,
  deleting,
  encodeText,
  firstIn,
  isMissingRevision,
  putting,
  reading,
  unchanged,
} from './store/store.ts';
import { Waiting } from './waiting.ts';

const TURNS: SharedByName<RetryTurns> = new SharedByName(
  (context, _key, onUnused) => new RetryTurns(context, onUnused),
);

/** The errors of `get`, which reach the transaction through the application's function. */
const READ_ERRORS: WeakSet<object> = new WeakSet();

export interface TransactionOptions {
  /**
   * Aborts the call, which then rejects with the signal's abort reason, and has changed nothing. A commit that is
   * already under way gets 400 ms to complete, after which the call rejects with an `OutcomeUnknownError`.
   */
  readonly signal?: AbortSignal;
  /**
   * A lock, permit or leadership that must still be held when the transaction commits. Otherwise, the transaction
   * rejects with a `LostError`. Default: none.
   */
  readonly holding?: Hold;
  /**
   * Whether `get` sees the transaction's earlier `put` and `delete` calls. With false, it returns what the store had
   * before the transaction. Default: true.
   */
  readonly readOwnWrites?: boolean;
}

/**
 * The operations that are available in a transaction. Once its function has returned or thrown, they fail with a
 * `TransactionEndedError`.
 */
export interface Transaction {
  /**
   * Returns the key's entry. All reads see the same revision of the store, and this transaction's earlier writes. A
   * key that it has put has 0 as its revisions and version, because it is not committed yet.
   */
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
  readonly #caller: Caller | undefined;
  readonly #readOwnWrites: boolean;
  #revision: Revision | undefined;
  #hasEnded = false;

  constructor(context: Context, caller: Caller | undefined, readOwnWrites: boolean) {
    this.#context = context;
    this.#caller = caller;
    this.#readOwnWrites = readOwnWrites;
  }

  async get(key: string): Promise<KeyEntry | undefined> {
    this.#checkOpen('get', key);
    if (this.#readOwnWrites && this.#written.has(key)) {
      const value = this.#written.get(key);
      return value && toKvEntry({ key: encodeText(key), value, createRevision: 0, modRevision: 0, version: 0 });
    }
    if (!this.#read.has(key)) {
      const kv = await this.#fetch(key).catch((error: unknown) => {
        if (error instanceof Error) READ_ERRORS.add(error);
        throw error;
      });
      this.#read.set(key, kv && toKvEntry({ ...kv, key: encodeText(key) }));
    }
    return this.#read.get(key);
  }

  /** The first response sets the revision. A concurrent read that was served at another revision is repeated. */
  async #fetch(key: string): Promise<KeyValue | undefined> {
    const requested = this.#revision;
    const query = reading(this.#context.key(key), { revision: requested ?? 0 });
    const { kvs, revision } = await this.#context.store.read(query, undefined, this.#caller);
    this.#revision ??= revision;
    return (requested ?? revision) === this.#revision ? kvs[0] : await this.#fetch(key);
  }

  put(key: string, value: KvBytes): void {
    this.#checkOpen('put', key);
    this.#written.set(key, toKvBytes(value));
  }

  delete(key: string): void {
    this.#checkOpen('delete', key);
    this.#written.set(key, undefined);
  }

  /** Makes all further reads and writes fail. */
  end(): void {
    this.#hasEnded = true;
  }

  #checkOpen(method: string, key: string): void {
    if (this.#hasEnded)
      throw new TransactionEndedError(
        `${method}(${JSON.stringify(key)}) was called after its transaction's function had ended: await all work inside that function`,
      );
  }

  /** Resolves with undefined on success, and otherwise with the key that another writer has changed. */
  async commit(holding: Hold | undefined): Promise<string | undefined> {
    if (this.#written.size === 0) return undefined;
    const compares = [...this.#read].map(([key, entry]) => unchanged(this.#context.key(key), entry?.modRevision ?? 0));
    const operations = [...this.#written].map(([key, value]): StoreOperation => {
      const full = this.#context.key(key);
      return value === undefined ? deleting(full) : putting(full, value);
    });
    if (holding !== undefined) compares.push(created(holding.key, holding.token));
    const read = [...this.#read];
    const otherwise = read.map(
      ([key]): StoreOperation => ({ kind: 'range', ...reading(this.#context.key(key), { keysOnly: true }) }),
    );
    // The comparisons already order the writes to keys that were read, so those commits can be concurrent.
    const unread = [...this.#written.keys()].filter((key) => !this.#read.has(key));
    const { succeeded, results } = await writeInOrder(
      this.#context,
      { writes: unread.map((key) => this.#context.key(key)), reads: read.map(([key]) => this.#context.key(key)) },
      { compares, operations, otherwise, caller: this.#caller },
    );
    if (succeeded) return undefined;
    return read.find(([, entry], at) => entry?.modRevision !== firstIn(results[at])?.modRevision)?.[0] ?? '';
  }
}

export async function transaction<T>(
  context: Context,
  run: (tx: Transaction) => Promise<T> | T,
  options: TransactionOptions = {},
): Promise<T> {
  const waiting = new Waiting(context, options);
  const progress: Progress = { isCommitting: false, hasEnded: false };
  const outcome = retry(context, run, { ...options, caller: waiting.caller('transaction') }, progress);
  try {
    return await waiting.bound('transaction', outcome);
  } catch (error) {
    if (!progress.isCommitting && !progress.hasEnded) throw error;
    await waiting.cleanUp(outcome);
    if (progress.hasEnded) return await outcome;
    if (!progress.isCommitting) throw error;
    throw new OutcomeUnknownError('the transaction was aborted during its commit, which may still take effect');
  }
}

interface Progress {
  isCommitting: boolean;
  hasEnded: boolean;
}

async function retry<T>(
  context: Context,
  run: (tx: Transaction) => Promise<T> | T,
  { signal, holding, readOwnWrites = true, caller }: TransactionOptions & { readonly caller: Caller | undefined },
  progress: Progress,
): Promise<T> {
  let endTurn: (() => void) | undefined;
  try {
    for (let retries = 0; ; retries++) {
      signal?.throwIfAborted();
      if (holding?.held() === false) throw toLostError(holding);
      const startedAt = context.clocks.monotonic();
      const tx = new OpenTransaction(context, caller, readOwnWrites);
      let contested: string | undefined;
      try {
        const result = await runAndEnd(run, tx);
        signal?.throwIfAborted();
        progress.isCommitting = true;
        contested = await tx.commit(holding);
        if (contested === undefined) return result;
      } catch (error) {
        if (!progress.isCommitting && !READ_ERRORS.has(error as object)) context.onApplicationError(error);
        if (!isMissingRevision(error)) throw error;
      }
      progress.isCommitting = false;
      if (holding !== undefined && (await context.store.read(reading(holding.key))).kvs.length === 0)
        throw toLostError(holding);
      // A transaction that has lost during its turn competes with another process, or for another key.
      if (endTurn === undefined && contested !== undefined) endTurn = await TURNS.get(context, contested).take();
      else await pause(context, conflictBackoffMs(retries + 1, context.clocks.monotonic() - startedAt), signal);
    }
  } finally {
    progress.hasEnded = true;
    endTurn?.();
  }
}

async function runAndEnd<T>(run: (tx: Transaction) => Promise<T> | T, tx: OpenTransaction): Promise<T> {
  try {
    return await run(tx);
  } finally {
    tx.end();
  }
}

/** A turn ends after this time, because a transaction's function may be slow, or wait for another transaction. */
const TURN_MS_MAX = 2_000;

/**
 * Lets a process's transactions that conflict over one key retry one at a time. If they all retried together, only one
 * would succeed in each round, so the work would grow with the square of their number.
 */
class RetryTurns {
  readonly #context: Context;
  readonly #onUnused: () => void;
  #last: Promise<void> = Promise.resolve();
  #users = 0;

  constructor(context: Context, onUnused: () => void) {
    this.#context = context;
    this.#onUnused = onUnused;
  }

  /** Resolves when it is the caller's turn, with a function that ends the turn. */
  async take(): Promise<() => void> {
    const previous = this.#last;
    const { promise, resolve: passOn } = Promise.withResolvers<void>();
    this.#users += 1;
    this.#last = promise.then(() => {
      this.#users -= 1;
      if (this.#users === 0) this.#onUnused();
    });
    await previous;
    const { store, timers } = this.#context;
    // In an outage, the transactions would otherwise fail one turn after the other.
    if ((store.silence()?.ms ?? 0) >= TURN_MS_MAX / 2) passOn();
    const timer = timers.after(TURN_MS_MAX, passOn);
    return () => {
      timer.cancel();
      passOn();
    };
  }
}
