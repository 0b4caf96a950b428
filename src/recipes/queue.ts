/**
 * A work queue that any process can consume. Items are delivered oldest first, each to one consumer at a time, until
 * they are done or have exhausted their attempts.
 */
import {
  type Check,
  InvalidArgumentError,
  kind,
  callback,
  optional,
  text,
  textOrBytes,
  wholeNumber,
} from '../base/arguments.ts';
import { EMPTY_BYTES } from '../base/bytes.ts';
import { checkArguments } from '../api/checked-methods.ts';
import type { KvBytes } from '../api/kv/kv-arguments.ts';
import { toKvEntry } from '../api/kv/kv-entries.ts';
import { optionFields } from '../io/option-fields.ts';
import type { StoreOperation } from '../model/kv.ts';
import { queueCountQueries, type QueueCounts, toQueueCounts } from '../model/recipe-keys.ts';
import type { Context } from './context.ts';
import { errorReporter } from './failure-reports.ts';
import { FOLLOW_OPTIONS, type FollowOptions } from './follow.ts';
import { retryDuringOutage } from './outage-retry.ts';
import type { QueueSettings } from './queue-delivery.ts';
import { QueueDispatcher } from './queue-dispatcher.ts';
import { QueueItem } from './queue-item.ts';
import { isUnusedId, itemIdFromKey, parseLog, queueKeys, timerKey } from './queue-keys.ts';
import { type QueueJob, QueueWorker, type WorkOptions } from './queue-worker.ts';
import type { RetryOptions } from './retry-policy.ts';
import { SharedByName } from './shared-by-name.ts';
import { deleting, putting, reading, unchanged } from './store.ts';
import { WAIT_OPTIONS, type WaitOptions } from './waiting.ts';

const ATTEMPTS = 10;
const DEFAULT_FAILED_LIMIT = 100;
const CONCURRENCY_MAX = 10_000;
const ID_CHARS_MAX = 256;
const DELAY_MS_MAX: number = 3_650 * 86_400_000;
const OLDEST_FIRST = { target: 'createRevision', order: 'ascend' } as const;
const DISPATCHERS: SharedByName<QueueDispatcher> = new SharedByName((...parts) => new QueueDispatcher(...parts));

const itemId: Check = (value, name) => {
  text(value, name);
  const { length } = value as string;
  if (length === 0 || length > ID_CHARS_MAX)
    throw new InvalidArgumentError(`${name} must have 1 to ${ID_CHARS_MAX} characters, not ${length}`);
};
const itemDelay: Check = kind(
  `milliseconds from 0 to ${DELAY_MS_MAX} (ten years)`,
  (value) => typeof value === 'number' && value >= 0 && value <= DELAY_MS_MAX,
);

export interface QueuePutOptions {
  /**
   * The item's ID, of at most 256 characters. The call has no effect if a waiting, delayed, active or failed item has
   * this ID. Default: a new unique ID.
   */
  readonly id?: string;
  /** The time after which the item joins the back of the queue, in milliseconds. Default: 0. */
  readonly delayMs?: number;
}

/**
 * Options for a queue's consumers. `maxAttempts` defaults to 10. The store rounds delays up to whole seconds, and to at
 * least its minimum lease TTL.
 */
export interface QueueOptions extends RetryOptions {
  /**
   * Receives a `WorkFailedError` for each item that this process gives up on, errors that a worker's job throws, and
   * any errors that a consumer recovers from. Default: errors are emitted as process warnings.
   */
  readonly onError?: (error: unknown) => void;
}

/** An item that has exhausted its attempts. It stays in the store until it is retried or removed. */
export interface FailedItem {
  readonly id: string;
  readonly value: Uint8Array;
  /** The value as UTF-8 text. */
  readonly text: string;
  readonly attempts: number;
  /** The reason why the last attempt failed. */
  readonly error: string;
  /**
   * Puts the item at the back of the queue, and resets its attempt count. Does nothing if the item has already been
   * retried or removed.
   */
  retry(): Promise<void>;
  remove(): Promise<void>;
}

export class Queue implements AsyncIterable<QueueItem> {
  static {
    checkArguments(Queue, {
      rejecting: {
        put: {
          value: textOrBytes,
          options: optional(optionFields({ id: optional(itemId), delayMs: optional(itemDelay) })),
        },
        take: { options: WAIT_OPTIONS },
        failed: { options: optional(optionFields({ limit: optional(wholeNumber(1)) })) },
      },
      throwing: {
        items: { options: FOLLOW_OPTIONS },
        work: {
          job: callback,
          options: optional(optionFields({ concurrency: optional(wholeNumber(1, CONCURRENCY_MAX)) })),
        },
      },
    });
  }

  readonly name: string;
  readonly #context: Context;
  readonly #settings: QueueSettings;

  constructor(context: Context, name: string, { onError, maxAttempts = ATTEMPTS, ...delay }: QueueOptions = {}) {
    this.#context = context;
    this.name = name;
    const report = errorReporter(`queue ${name}`, onError);
    this.#settings = { ...delay, name, keys: queueKeys(context, name), maxAttempts, report };
  }

  /** Adds an item to the back of the queue. */
  async put(value: KvBytes, options?: QueuePutOptions): Promise<void> {
    const context = this.#context;
    const { keys } = this.#settings;
    const { id = context.newId(), delayMs = 0 } = options ?? {};
    const [subject, bytes] = [keys.items + id, Buffer.from(value)];
    let operations: StoreOperation[] = [putting(subject, bytes)];
    if (delayMs > 0) {
      const due = Math.ceil(context.clocks.wall() + delayMs);
      operations = [putting(timerKey(keys, due, id), bytes), putting(keys.delayed + id, EMPTY_BYTES)];
    }
    // The conditions are nested, so that a duplicate does not fail its batch. They also make a delayed item's request
    // larger than the one that later moves it, so an item that is too large is rejected now.
    if (options?.id !== undefined || delayMs > 0)
      operations = [{ kind: 'txn', compares: isUnusedId(keys, id), success: operations, failure: [] }];
    await context.commit({ compares: [], operations, subject });
  }

  /** Calls `job` for each item, until the worker or the coordination is closed. */
  work(job: QueueJob, options?: WorkOptions): QueueWorker {
    const dependencies = { context: this.#context, settings: this.#settings, dispatcher: () => this.#dispatcher };
    return new QueueWorker(dependencies, job, options);
  }

  /** Returns the number of items in each state, across all processes. */
  async counts(): Promise<QueueCounts> {
    const { store, clocks } = this.#context;
    const queries = queueCountQueries(this.#settings.keys.all, clocks.wall());
    const success = queries.map((query): StoreOperation => ({ kind: 'range', ...query }));
    const { results } = await store.txn({ kind: 'txn', compares: [], success, failure: [] });
    return toQueueCounts(results.filter((result) => result.kind === 'range'));
  }

  /**
   * Takes the next item, waiting until there is one that no other consumer has claimed and that is not waiting for a
   * retry.
   */
  async take(options?: WaitOptions): Promise<QueueItem> {
    return new QueueItem(await this.#dispatcher.take(this.#settings, options ?? {}));
  }

  /**
   * Yields items one at a time. An item is marked as done when the loop requests the next one, unless you have called
   * `fail` on it or its claim was lost. Its attempt fails if the loop exits early. The iteration ends when the
   * coordination is closed.
   */
  async *items({ signal }: FollowOptions = {}): AsyncGenerator<QueueItem, void, undefined> {
    const take = () =>
      this.#dispatcher.take(this.#settings, signal ? { signal } : {}).catch((error: unknown) => {
        if (!this.#context.closing.aborted) throw error;
        return undefined;
      });
    for (;;) {
      const delivery = await retryDuringOutage(this.#context, take, signal);
      if (delivery === undefined) return;
      let hasExited = true;
      try {
        yield new QueueItem(delivery);
        hasExited = false;
      } finally {
        await (hasExited ? delivery.fail() : delivery.acknowledge());
      }
    }
  }

  [Symbol.asyncIterator](): AsyncGenerator<QueueItem, void, undefined> {
    return this.items();
  }

  /** Returns the items that have exhausted their attempts, oldest first. `limit` defaults to 100. */
  async failed({
    limit = DEFAULT_FAILED_LIMIT,
  }: {
    /** The maximum number of items to return. Default: 100. */
    readonly limit?: number;
  } = {}): Promise<FailedItem[]> {
    const { store } = this.#context;
    const { keys } = this.#settings;
    const { kvs, revision } = await store.read(reading({ prefix: keys.failed }, { ...OLDEST_FIRST, limit }));
    const maxCreateRevision = kvs.at(-1)?.createRevision ?? 1;
    const logs = await store.read(reading({ prefix: keys.errors }, { maxCreateRevision, revision }));
    const logById = new Map(logs.kvs.map((kv) => [itemIdFromKey(kv, keys.errors), kv]));
    return kvs.map((kv) => {
      const id = itemIdFromKey(kv, keys.failed);
      const { keyText, value, text } = toKvEntry(kv);
      const isListed = [unchanged(keyText, kv.modRevision)];
      const removal = [deleting(keyText), deleting(`${keys.errors}${id}`)];
      return {
        id,
        value,
        text,
        ...parseLog(logById.get(id)),
        retry: async () =>
          void (await this.#context.write(isListed, [...removal, putting(`${keys.items}${id}`, value)])),
        remove: async () => void (await this.#context.write(isListed, removal)),
      };
    });
  }

  get #dispatcher(): QueueDispatcher {
    return DISPATCHERS.get(this.#context, this.name);
  }
}
