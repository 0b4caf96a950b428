/** One delivery of a queue item, and the ways to complete it. */
import { utf8 } from '../base/bytes.ts';
import type { Revision, StoreOperation } from '../model/kv.ts';
import type { Context } from './context.ts';
import { LostError, WorkFailedError } from './errors.ts';
import { describeError, type ErrorListener } from './failure-reports.ts';
import type { KeyEntry } from './follow.ts';
import { type Hold, toLostError, type Term } from './hold.ts';
import { isOutage } from './outage-retry.ts';
import { formatLog, type QueueKeys } from './queue-keys.ts';
import { backoffMs, type RetryOptions } from './retry-policy.ts';
import { deleting, putting, unchanged } from './store.ts';

/**
 * The redelivery delay for an item that could not be moved to the list of failed items. It keeps the item from blocking
 * the queue.
 */
const PARKED_MS = 60_000;
const RELEASED = 'it was released without being marked as done';

export interface QueueSettings extends RetryOptions {
  readonly name: string;
  readonly keys: QueueKeys;
  readonly maxAttempts: number;
  readonly report: ErrorListener;
}

export interface Delivery {
  readonly id: string;
  readonly entry: KeyEntry;
  readonly attempt: number;
  /** The hold on the item's key in `taken/`. Releasing it deletes that key only if it has not been modified. */
  readonly claim: Hold;
}

export class QueueItem implements Term, AsyncDisposable {
  /** The item's ID. It is the same in every attempt, so it can serve as an idempotency key. */
  readonly id: string;
  readonly value: Uint8Array;
  /** The value as UTF-8 text. */
  readonly text: string;
  /** The attempt number, which is 1 for the first delivery. */
  readonly attempt: number;
  readonly #context: Context;
  readonly #queue: QueueSettings;
  readonly #claim: Hold;
  #ending: 'done' | 'released' | undefined;

  constructor(context: Context, queue: QueueSettings, { id, entry, attempt, claim }: Delivery) {
    this.id = id;
    this.value = entry.value;
    this.text = entry.text;
    this.attempt = attempt;
    this.#context = context;
    this.#queue = queue;
    this.#claim = claim;
  }

  get token(): Revision {
    return this.#claim.token;
  }

  get signal(): AbortSignal {
    return this.#claim.signal;
  }

  held(): boolean {
    return this.#ending === undefined && this.#claim.held();
  }

  /**
   * Marks the item as done and removes it from the queue. Rejects with a `LostError` if another process may already
   * have taken it.
   */
  async done(): Promise<void> {
    if (this.#ending === 'done') return;
    if (this.#ending === 'released') throw new LostError('the item was already released');
    const { key, token } = this.#claim;
    if (!(await this.#context.write([unchanged(key, token)], this.#deletions()))) throw toLostError(this.#claim);
    this.#ending = 'done';
    await this.#claim.release();
  }

  /**
   * Marks this attempt as failed, unless the item is already done. The item is redelivered after its back-off. If this
   * was its last attempt, it is moved to the list of failed items instead. Never rejects.
   */
  async fail(error?: unknown): Promise<void> {
    if (this.#ending !== undefined) return;
    this.#ending = 'released';
    try {
      if (this.#claim.held()) await this.#recordFailure(error === undefined ? RELEASED : describeError(error));
    } catch (problem) {
      // The attempt has already been counted, so only its back-off and its error message are lost.
      if (!isOutage(problem) && !this.#context.closed.aborted) this.#queue.report(problem);
    }
    await this.#claim.release();
  }

  /** Calls {@link fail} without an error. */
  async release(): Promise<void> {
    await this.fail();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  async #recordFailure(error: string): Promise<void> {
    const { name, keys, maxAttempts, report } = this.#queue;
    const log = formatLog({ attempts: this.attempt, error });
    if (this.attempt < maxAttempts) return await this.#delay(backoffMs(this.attempt, this.#queue), log);
    const copies = [putting(`${keys.failed}${this.id}`, this.value), putting(`${keys.errors}${this.id}`, log)];
    try {
      await this.#writeIfClaimed([...copies, ...this.#deletions()]);
    } catch (problem) {
      if (!isOutage(problem)) await this.#delay(PARKED_MS, log);
      throw problem;
    }
    report(new WorkFailedError(`gave up on item ${this.id} of queue ${name} after attempt ${this.attempt}: ${error}`));
  }

  async #delay(ms: number, log: Uint8Array): Promise<void> {
    const { key } = this.#claim;
    const lease = ms === 0 ? undefined : await this.#context.grantTimer(ms);
    const taken = lease === undefined ? deleting(key) : putting(key, utf8('back-off'), lease);
    await this.#writeIfClaimed([taken, putting(`${this.#queue.keys.attempts}${this.id}`, log)]);
  }

  /** Writes only if the claim is unchanged. Every such write modifies the claim, so a retried request has no effect. */
  async #writeIfClaimed(success: readonly StoreOperation[]): Promise<void> {
    const compares = [unchanged(this.#claim.key, this.token)];
    const { succeeded, isRepeated } = await this.#context.store.txn({ kind: 'txn', compares, success, failure: [] });
    if (!succeeded && !isRepeated) throw toLostError(this.#claim);
  }

  #deletions(): StoreOperation[] {
    const { items, attempts, taken } = this.#queue.keys;
    return [items, attempts, taken].map((prefix) => deleting(`${prefix}${this.id}`));
  }
}
