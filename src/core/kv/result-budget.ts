/**
 * Limits the size of request results. A small request can produce a huge result, so each result is measured before it
 * is built. The limits are local to a node. They affect what a caller receives, but never how a write changes the
 * replicated state.
 */
import type { StoreOperation } from '../../model/kv/kv.ts';
import { KV_RESULT_BYTES_MAX, KV_SCANNED_KEYS_MAX } from '../../wire/kv/limits.ts';
import { resultLimitText } from '../../wire/kv/store-errors.ts';

export interface ResultSize {
  /** The number of key-value pairs in the result. */
  readonly keys: number;
  /** The size of those pairs, measured in the same way as for the quota. */
  readonly bytes: number;
  /** The number of keys that are examined to produce the result. */
  readonly scanned: number;
}

/** The limit that applies when no caller is waiting for the result. */
export const NO_RESULT: ResultSize = { keys: 0, bytes: 0, scanned: 0 };
/** Every reply that a session can cache (`sessions.ts`) fits within this limit, so all replicas build those replies. */
export const SESSION_RESULT: ResultSize = { keys: 128, bytes: 8_192, scanned: Number.POSITIVE_INFINITY };
const DEFAULT_KEYS_MAX = 1_000_000;

/** Counts the result of one request against a limit. */
export class ResultBudget {
  readonly #limit: ResultSize;
  keys = 0;
  bytes = 0;
  scanned = 0;
  /** The memory that the request uses for lists of addresses. It does not count against the limit. */
  listedBytes = 0;

  constructor(limit: ResultSize) {
    this.#limit = limit;
  }

  get isExceeded(): boolean {
    const limit = this.#limit;
    return this.keys > limit.keys || this.bytes > limit.bytes || this.scanned > limit.scanned;
  }

  get keysLeft(): number {
    return this.#limit.keys - this.keys;
  }

  /** An error message that states which limit was exceeded and how to avoid it. */
  get problem(): string {
    const { keys, bytes, scanned } = this.#limit;
    if (this.keys > keys) return resultLimitText(`return more than ${keys} keys`);
    return resultLimitText(this.bytes > bytes ? `return more than ${bytes} bytes` : `scan more than ${scanned} keys`);
  }

  /** Adds key-value pairs to the count. Returns false if the limit is exceeded. */
  add(keys: number, bytes: number): boolean {
    this.keys += keys;
    this.bytes += bytes;
    return !this.isExceeded;
  }

  /** Adds examined keys to the count. Returns false if the limit is exceeded. */
  scan(keys: number): boolean {
    this.scanned += keys;
    return !this.isExceeded;
  }
}

/** A node's result limits, and the total size of the results that it has built since the last {@link reset}. */
export class ResultLimits {
  readonly keysMax: number;
  /** The sum of {@link shareOf} over all results. */
  load = 0;

  constructor(keysMax: number = DEFAULT_KEYS_MAX) {
    this.keysMax = Math.max(keysMax, SESSION_RESULT.keys);
  }

  /**
   * Returns the budget for one request. A single operation returns each key at most once, so only a transaction needs a
   * limit in bytes. A result that is streamed from the store takes no heap memory, so its keys are not limited.
   */
  budgetFor(kind: StoreOperation['kind'], storeBytes: number, isStreamed = false): ResultBudget {
    const bytes = kind === 'txn' ? Math.max(KV_RESULT_BYTES_MAX, storeBytes) : Number.POSITIVE_INFINITY;
    return new ResultBudget({
      keys: isStreamed ? KV_SCANNED_KEYS_MAX : this.keysMax,
      bytes,
      scanned: KV_SCANNED_KEYS_MAX,
    });
  }

  /** Returns the size of a result as a fraction of the limits. */
  shareOf({ keys, bytes, scanned }: ResultSize): number {
    return Math.max(keys / this.keysMax, bytes / KV_RESULT_BYTES_MAX, scanned / KV_SCANNED_KEYS_MAX);
  }

  /**
   * Adds a result to {@link load}. A result that exceeded the limit counts as 1, because building stops at the limit.
   */
  charge(budget: ResultBudget): void {
    this.load += budget.isExceeded ? 1 : this.shareOf(budget);
  }

  reset(): void {
    this.load = 0;
  }
}
