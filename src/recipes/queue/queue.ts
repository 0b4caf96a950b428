/**
 * A work queue that any process can consume. Items are delivered oldest first, each to one consumer at a time, until
 * they are done or have exhausted their attempts.
 */
import { AsyncResource } from 'node:async_hooks';
import {
  type ArgumentChecks,
  type Check,
  InvalidArgumentError,
  kind,
  callback,
  optional,
  text,
  textOrBytes,
  wholeNumber,
} from '../../base/arguments.ts';
import { TIMER_MS_MAX } from '../../base/timer-limit.ts';
import { onAbort } from '../../api/abortable.ts';
import { checkArguments } from '../../api/checked-methods.ts';
import { OutcomeUnknownError } from '../../api/handle-errors.ts';
import { countQueue, type RangeFound } from '../../api/queue-counts.ts';
import type { KvBytes } from '../../api/kv/kv-arguments.ts';
import { optionFields } from '../../io/option-fields.ts';
import type { StoreOperation, StoreQuery } from '../../model/kv/kv.ts';
import type { Timer } from '../../model/ports/timers.ts';
import type { QueueCounts } from '../../model/workloads/recipe-keys.ts';
import type { Context, WaitOptions } from '../context.ts';
import { checkBacklog } from '../ordered-writes.ts';
import { errorReporter } from '../failure-reports.ts';
import { FOLLOW_OPTIONS, type FollowOptions } from '../follow.ts';
import { retryDuringOutage } from '../store/outage-retry.ts';
import { type DeadLetter, listDeadLetters, removeDeadLetter, retryDeadLetter } from './dead-letters.ts';
import type { ItemAttempt, QueueSettings } from './queue-delivery.ts';
import { QueueDispatcher } from './queue-dispatcher.ts';
import { checkDuplicate } from './queue-duplicates.ts';
import { QueueItem } from './queue-item.ts';
import { queueKeys } from './queue-keys.ts';
import { type Addition, type NewItem, QueueProducer } from './queue-producer.ts';
import { clearQueue, removeItem } from './queue-removal.ts';
import { type QueueJob, QueueWorker, type WorkOptions } from './queue-worker.ts';
import type { RetryOptions } from '../retry-policy.ts';
import { SharedByName } from '../shared-by-name.ts';
import { stallReporter } from '../stall-reports.ts';
import { decodeText, reading } from '../store/store.ts';
import { WAIT_OPTIONS } from '../waiting.ts';
import { errorMessage, STORED_ERROR_CHARS_MAX } from '../../model/text/error-text.ts';

const ATTEMPTS = 10;
const CONCURRENCY_MAX = 10_000;
const ID_CHARS_MAX = 256;
const DELAY_MS_MAX: number = 3_650 * 86_400_000;
const ABORTED_WAIT_MS = 400;
/** The longest time by which a delayed item is postponed to keep its place. */
const POSTPONED_MS_MAX = 1_000;
const DISPATCHERS: SharedByName<QueueDispatcher> = new SharedByName((...parts) => new QueueDispatcher(...parts));
const PRODUCERS: SharedByName<QueueProducer> = new SharedByName((...parts) => new QueueProducer(...parts));
/** The next pass of `clear`, which calls share until it starts or another write follows it. */
const CLEARS: SharedByName<{ done?: Promise<void>; readonly stopSharing: () => void }> = new SharedByName(
  (_context, _name, stopSharing) => ({ stopSharing }),
);

const itemId: Check = (value, name) => {
  text(value, name);
  const { length } = value as string;
  if (length === 0 || length > ID_CHARS_MAX)
    throw new InvalidArgumentError(`${name} must have 1 to ${ID_CHARS_MAX} characters, not ${length}`);
};
const itemDelay: Check = kind(
  `at most ${DELAY_MS_MAX} milliseconds (ten years)`,
  (value) => Number.isFinite(value) && (value as number) <= DELAY_MS_MAX,
);
const PUT_CHECKS: ArgumentChecks = {
  value: textOrBytes,
  options: optional(optionFields({ id: optional(itemId), delayMs: optional(itemDelay) })),
};

export interface QueuePutOptions {
  /**
   * The item's ID, of at most 256 characters. Nothing is added while a waiting, delayed or active item has this ID.
   * A failed item with this ID is kept, and does not prevent the new one. Default: a new unique ID.
   */
  readonly id?: string;
  /**
   * The time after which the item joins the back of the queue, in milliseconds. A negative delay counts as 0.
   * Default: 0.
   */
  readonly delayMs?: number;
}

export interface QueueAddResult {
  /** The item's ID. */
  readonly id: string;
  /** False if a waiting, delayed or active item has this ID, in which case nothing has changed. */
  readonly added: boolean;
}

/**
 * Options for a queue's consumers. `maxAttempts` defaults to 10. The store rounds delays up to whole seconds, and to at
 * least its minimum lease TTL.
 */
export interface QueueOptions extends RetryOptions {
  /**
   * The delay before the first retry, in milliseconds. The delay then doubles, up to 64 times this value. Default: the
   * first retry starts immediately, and the second after 1,000 ms.
   */
  readonly retryDelayMs?: number;
  /**
   * Receives a `WorkFailedError` for each item that this process gives up on, errors that a worker's job throws, and
   * any errors that a consumer recovers from. `item` is given if the error belongs to one item. Default: errors are
   * emitted as process warnings.
   */
  readonly onError?: (error: unknown, item?: ItemAttempt) => void;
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
   * retried or removed. Rejects with an `IdInUseError` while a waiting, delayed or active item has its ID.
   */
  retry(): Promise<void>;
  remove(): Promise<void>;
}

/** A work queue that any process can fill and consume. Its calls can fail like those of `Coordination`. */
export class Queue implements AsyncIterable<QueueItem> {
  static {
    checkArguments(Queue, {
      rejecting: {
        put: PUT_CHECKS,
        add: PUT_CHECKS,
        remove: { id: itemId },
        take: { options: WAIT_OPTIONS },
        failed: { options: optional(optionFields({ limit: optional(wholeNumber(1)) })) },
      },
      throwing: {
        items: { options: FOLLOW_OPTIONS },
        work: {
          job: callback,
          options: optional(
            optionFields({
              concurrency: optional(wholeNumber(1, CONCURRENCY_MAX)),
              timeoutMs: optional(wholeNumber(1, TIMER_MS_MAX)),
            }),
          ),
        },
      },
    });
  }

  readonly name: string;
  readonly #context: Context;
  readonly #settings: QueueSettings;
  #lastDelayed: { readonly id: string; readonly delayMs: number; readonly due: number } | undefined;

  constructor(context: Context, name: string, options: QueueOptions = {}) {
    const { onError: listener, maxAttempts = ATTEMPTS, ...delay } = options;
    // All consumers of a queue share the task that reports its errors.
    const onError = listener && AsyncResource.bind(listener);
    this.#context = context;
    this.name = name;
    const report = (error: unknown, item?: ItemAttempt): void => {
      if (item === undefined) errorReporter(`queue ${name}`, onError)(error);
      else errorReporter(`queue ${name}, item ${item.id}`, onError && (() => onError(error, item)))(error);
    };
    const reportStall = stallReporter(context, `queue ${name}`, onError);
    this.#settings = { ...delay, name, keys: queueKeys(context, name), maxAttempts, report, reportStall };
  }

  /**
   * Adds an item to the back of the queue. Repeating a call with the same `id` and value has no effect until that item
   * has finished.
   * @throws {IdInUseError} if an unfinished item has this ID and another value, if that item is delayed and the new
   * one is not, or if the new item is delayed and that one has already started.
   */
  async put(value: KvBytes, options?: QueuePutOptions): Promise<void> {
    const item = this.#newItem(value, options);
    const { added, revision } = await this.#write(item);
    if (added === true || !item.mayBeDuplicate) return;
    await checkDuplicate(this.#context, this.#settings, item, revision);
    if (added === false) DISPATCHERS.find(this.#context, this.name)?.onDuplicate(this.#settings, item.id);
  }

  /** Like {@link put}, but resolves with the item's ID, and with `added: false` if any unfinished item has that ID. */
  async add(value: KvBytes, options?: QueuePutOptions): Promise<QueueAddResult> {
    const item = this.#newItem(value, options);
    const { id } = item;
    const { added, revision } = await this.#write(item);
    if (options?.id === undefined) return { id, added: true };
    if (added !== undefined) return { id, added };
    // The response was lost, so look up what the write has done.
    const { items, delayed } = this.#settings.keys;
    const key = ((options.delayMs ?? 0) > 0 ? delayed : items) + id;
    const { kvs } = await this.#context.store
      .read(reading(key, { revision, keysOnly: true }))
      .catch((error: unknown) => {
        throw new OutcomeUnknownError(
          `item ${id} was either added or a duplicate: ${errorMessage(error, STORED_ERROR_CHARS_MAX)}`,
        );
      });
    return { id, added: kvs[0]?.createRevision === revision };
  }

  /**
   * Removes the waiting or delayed item with this ID or, if there is none, the failed items with it. Resolves with false
   * if no item has this ID, or if a consumer is working on it.
   */
  remove(id: string): Promise<boolean> {
    return this.#inOrder(id, () => removeItem(this.#context, this.#settings.keys, id));
  }

  /** Removes all waiting and delayed items. Active and failed items remain, and other processes' new items may. */
  clear(): Promise<void> {
    const { keys } = this.#settings;
    const pass = CLEARS.get(this.#context, this.name);
    const run = (): Promise<void> =>
      Promise.resolve()
        .then(pass.stopSharing)
        .then(() => clearQueue(this.#context, keys));
    pass.done ??= this.#context.inOrder([keys.all], [], run).finally(pass.stopSharing);
    return this.#context.guardCall(pass.done);
  }

  /** Calls `job` for each item, until the worker or the coordination is closed. */
  work(job: QueueJob, options?: WorkOptions): QueueWorker {
    const dependencies = { context: this.#context, settings: this.#settings, dispatcher: () => this.#dispatcher };
    return new QueueWorker(dependencies, job, options);
  }

  /** Returns the number of items in each state, across all processes. */
  async counts(): Promise<QueueCounts> {
    const { store, clocks } = this.#context;
    const readAll = async (queries: readonly StoreQuery[]): Promise<RangeFound[]> => {
      const success = queries.map((query): StoreOperation => ({ kind: 'range', ...query }));
      const { results } = await store.txn({ kind: 'txn', compares: [], success, failure: [] });
      return results.filter((result) => result.kind === 'range');
    };
    return (await this.#context.guardCall(countQueue(readAll, this.#settings.keys.all, clocks.wall()))).counts;
  }

  /**
   * Takes the next item, waiting until there is one that no other consumer has claimed and that is not waiting for a
   * retry.
   */
  async take(options?: WaitOptions): Promise<QueueItem> {
    const taking = this.#dispatcher.take(this.#settings, options ?? {});
    return new QueueItem(await this.#context.guardWait(taking, options));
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
      const delivery = await retryDuringOutage(this.#context, take, signal, this.#settings.reportStall);
      if (delivery === undefined) return;
      let hasExited = true;
      try {
        yield new QueueItem(delivery);
        hasExited = false;
      } finally {
        await this.#awaitOutcome(hasExited ? delivery.fail() : delivery.acknowledge(), signal);
      }
    }
  }

  [Symbol.asyncIterator](): AsyncGenerator<QueueItem, void, undefined> {
    return this.items();
  }

  /** Returns the items that have exhausted their attempts, oldest first. Several of them can have the same ID. */
  async failed({
    limit,
  }: {
    /** The maximum number of items to return. Default: all of them. */
    readonly limit?: number;
  } = {}): Promise<FailedItem[]> {
    const letters = await this.#context.guardCall(listDeadLetters(this.#context, this.#settings.keys, limit));
    return letters.map((letter) => this.#toFailedItem(letter));
  }

  /** Waits for an outcome to be recorded. Shortly after the signal's abort, that continues in the background. */
  async #awaitOutcome(recording: Promise<void>, signal: AbortSignal | undefined): Promise<void> {
    if (signal === undefined) return await recording;
    let timer: Timer | undefined;
    let stopListening: (() => void) | undefined;
    const abandoned = new Promise<void>((resolve) => {
      const start = (): void => {
        timer = this.#context.timers.after(ABORTED_WAIT_MS, resolve);
      };
      if (signal.aborted) start();
      else stopListening = onAbort(signal, start);
    }).then(() => void recording.catch(this.#settings.report));
    try {
      await Promise.race([recording, abandoned]);
    } finally {
      timer?.cancel();
      stopListening?.();
    }
  }

  #toFailedItem(letter: DeadLetter): FailedItem {
    const { id, value, attempts, error } = letter;
    return {
      id,
      value: new Uint8Array(value),
      text: decodeText(value),
      attempts,
      error,
      retry: () => this.#inOrder(id, () => retryDeadLetter(this.#context, this.#settings, letter)),
      remove: () => this.#inOrder(id, () => removeDeadLetter(this.#context, this.#settings.keys, letter)),
    };
  }

  async #inOrder<T>(id: string, work: () => Promise<T>): Promise<T> {
    const { items, all } = this.#settings.keys;
    CLEARS.find(this.#context, this.name)?.stopSharing();
    checkBacklog(this.#context, items + id);
    return await this.#context.guardCall(this.#context.inOrder([items + id], [all], work));
  }

  #newItem(value: KvBytes, { id: given, delayMs = 0 }: QueuePutOptions = {}): NewItem {
    const id = given ?? this.#context.newId();
    const due = delayMs > 0 ? this.#nextDue(id, delayMs) : undefined;
    return { id, mayBeDuplicate: given !== undefined, value: Buffer.from(value), due };
  }

  async #write(item: NewItem): Promise<Addition> {
    CLEARS.find(this.#context, this.name)?.stopSharing();
    return await this.#context.guardCall(PRODUCERS.get(this.#context, this.name).add(item));
  }

  /** Items that are due in the same millisecond are ordered by ID, so an item may have to take the next one. */
  #nextDue(id: string, delayMs: number): number {
    const last = this.#lastDelayed;
    const wanted = Math.ceil(this.#context.clocks.wall() + delayMs);
    const earliest = last?.delayMs === delayMs ? last.due + Number(id < last.id) : wanted;
    const due = Math.min(Math.max(wanted, earliest), wanted + POSTPONED_MS_MAX);
    this.#lastDelayed = { id, delayMs, due };
    return due;
  }

  get #dispatcher(): QueueDispatcher {
    return DISPATCHERS.get(this.#context, this.name);
  }
}
