/** A queue item as the application sees it. */
import { anything, booleanValue, kind, optional } from '../../base/arguments.ts';
import { checkArguments } from '../../api/checked-methods.ts';
import { optionFields } from '../../io/option-fields.ts';
import type { Revision } from '../../model/kv/kv.ts';
import type { Term } from '../hold.ts';
import type { Delivery, FailOptions } from './queue-delivery.ts';
import { RETRY_DELAY_MS_MAX } from '../retry-policy.ts';
import { decodeText } from '../store/store.ts';

/** An item that this process has taken from a queue. */
export class QueueItem implements Term, AsyncDisposable {
  static {
    const delay = kind(
      `at most ${RETRY_DELAY_MS_MAX} milliseconds (24 hours)`,
      (value) => Number.isFinite(value) && (value as number) <= RETRY_DELAY_MS_MAX,
    );
    const options = optional(optionFields({ retry: optional(booleanValue), retryDelayMs: optional(delay) }));
    checkArguments(QueueItem, { rejecting: { fail: { error: anything, options } }, throwing: {} });
  }

  /** The item's ID. It is the same in every attempt, so it can serve as an idempotency key. */
  readonly id: string;
  readonly value: Uint8Array;
  /** The value as UTF-8 text. */
  readonly text: string;
  /** The attempt number, which is 1 for the first delivery. */
  readonly attempt: number;
  readonly #delivery: Delivery;

  constructor(delivery: Delivery) {
    const { id, value, attempt } = delivery.claim;
    this.id = id;
    this.value = new Uint8Array(value);
    this.text = decodeText(value);
    this.attempt = attempt;
    this.#delivery = delivery;
  }

  /** The fencing token, which is higher than the token of any earlier delivery of this item. */
  get token(): Revision {
    return this.#delivery.claim.token;
  }

  get signal(): AbortSignal {
    return this.#delivery.signal;
  }

  held(): boolean {
    return this.#delivery.held();
  }

  /**
   * Marks the item as done and removes it from the queue. Rejects with a `LostError` if another process may already
   * have taken it.
   */
  done(): Promise<void> {
    return this.#delivery.done();
  }

  /**
   * Marks this attempt as failed, unless you have called `done`. The item is redelivered after its back-off. If this
   * was its last attempt, it is moved to the list of failed items instead. Rejects only if the options are invalid.
   */
  fail(error?: unknown, options?: FailOptions): Promise<void> {
    return this.#delivery.fail(error, options);
  }

  /**
   * Returns the item to the queue without counting the attempt, unless you have called `done`. An item that is released
   * more than 3 times in a row backs off, and after 100 times it is moved to the list of failed items. Never rejects.
   */
  release(): Promise<void> {
    return this.#delivery.release();
  }

  /** Calls {@link fail}, because the block may have ended with an error. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.fail();
  }
}
