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
import type { KvBytes } from '../../api/kv/kv-arguments.ts';
import { toKvEntry } from '../../api/kv/kv-entries.ts';
import { optionFields } from '../../io/option-fields.ts';
import type { KeyValue, StoreOperation } from '../../model/kv/kv.ts';
import type { Timer } from '../../model/ports/timers.ts';
import { queueCountQueries, type QueueCounts, toQueueCounts } from '../../model/workloads/recipe-keys.ts';
import type { Context } from '../context.ts';
import { checkBacklog } from '../ordered-writes.ts';
import { describeError, errorReporter } from '../failure-reports.ts';
import { FOLLOW_OPTIONS, type FollowOptions } from '../follow.ts';
import { retryDuringOutage } from '../store/outage-retry.ts';
import type { ItemAttempt, QueueSettings } from './queue-delivery.ts';
import { QueueDispatcher } from './queue-dispatcher.ts';
import { QueueItem } from './queue-item.ts';
import { itemIdFromKey, queueKeys } from './queue-keys.ts';
import { parseLog, puttingItem } from './queue-log.ts';
import { type Addition, QueueProducer } from './queue-producer.ts';
import { clearQueue, commitDeletion, removeItem } from './queue-removal.ts';
import { SizeEstimate } from './queue-sizes.ts';
import { type QueueJob, QueueWorker, type WorkOptions } from './queue-worker.ts';
import type { RetryOptions } from '../retry-policy.ts';
import { SharedByName } from '../shared-by-name.ts';
import { stallReporter } from '../stall-reports.ts';
import { deleting, firstIn, getting, reading, unchanged } from '../store/store.ts';
import { WAIT_OPTIONS, type WaitOptions } from '../waiting.ts';
import { BATCH_PARTS_MAX } from '../store/write-batches.ts';

const ATTEMPTS = 10;
const DEFAULT_FAILED_LIMIT = 100;
const CONCURRENCY_MAX = 10_000;
const ID_CHARS_MAX = 256;
const DELAY_MS_MAX: number = 3_650 * 86_400_000;
const ABORTED_WAIT_MS = 400;
/** The longest time by which a delayed item is postponed to keep its place. */
const POSTPONED_MS_MAX = 1_000;
const OLDEST_FIRST = { target: 'createRevision', order: 'ascend' } as const;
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
   * The item's ID, of at most 256 characters. The call has no effect if a waiting, delayed, active or failed item has
   * this ID. Default: a new unique ID.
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
  /** False if the queue already has an item with this ID, in which case nothing has changed. */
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
   * retried or removed.
   */
  retry(): Promise<void>;
  remove(): Promise<void>;
}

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

  /** Adds an item to the back of the queue. To learn its ID, or whether it was a duplicate, use {@link add}. */
  async put(value: KvBytes, options?: QueuePutOptions): Promise<void> {
    const id = options?.id ?? this.#context.newId();
    if ((await this.#write(id, value, options)).added === false)
      DISPATCHERS.find(this.#context, this.name)?.onDuplicate(this.#settings, id);
  }

  /** Like {@link put}, but resolves with the item's ID, and with whether it was added or was a duplicate. */
  async add(value: KvBytes, options?: QueuePutOptions): Promise<QueueAddResult> {
    const id = options?.id ?? this.#context.newId();
    const { added, revision } = await this.#write(id, value, options);
    if (options?.id === undefined) return { id, added: true };
    if (added !== undefined) return { id, added };
    // The response was lost, so look up what the write has done.
    const { items, delayed } = this.#settings.keys;
    const key = ((options.delayMs ?? 0) > 0 ? delayed : items) + id;
    const { kvs } = await this.#context.store
      .read(reading(key, { revision, keysOnly: true }))
      .catch((error: unknown) => {
        throw new OutcomeUnknownError(`item ${id} was either added or a duplicate: ${describeError(error)}`);
      });
    return { id, added: kvs[0]?.createRevision === revision };
  }

  /**
   * Removes a waiting, delayed or failed item. Resolves with false if there is no item with this ID, or if a consumer
   * is working on it.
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
    return this.#context.outlastCleanup(pass.done);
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
    const { results } = await this.#context.outlastCleanup(
      store.txn({ kind: 'txn', compares: [], success, failure: [] }),
    );
    return toQueueCounts(results.filter((result) => result.kind === 'range'));
  }

  /**
   * Takes the next item, waiting until there is one that no other consumer has claimed and that is not waiting for a
   * retry.
   */
  async take(options?: WaitOptions): Promise<QueueItem> {
    const taking = this.#dispatcher.take(this.#settings, options ?? {});
    return new QueueItem(await this.#context.outlastStop(options, taking, `queue ${this.name}`));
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

  /** Returns the items that have exhausted their attempts, oldest first. `limit` defaults to 100. */
  failed({
    limit = DEFAULT_FAILED_LIMIT,
  }: {
    /** The maximum number of items to return. Default: 100. */
    readonly limit?: number;
  } = {}): Promise<FailedItem[]> {
    return this.#context.outlastCleanup(this.#readFailed(limit));
  }

  async #readFailed(limit: number): Promise<FailedItem[]> {
    const { store } = this.#context;
    const { keys } = this.#settings;
    const { kvs } = await store.read(reading({ prefix: keys.failed }, { ...OLDEST_FIRST, limit, keysOnly: true }));
    const sizes = new SizeEstimate();
    const failed: FailedItem[] = [];
    for (let from = 0; from < kvs.length; ) {
      const page = kvs.slice(from, from + Math.min(sizes.batchItems, BATCH_PARTS_MAX / 2));
      const success = page.flatMap((kv) => [getting(kv.key), getting(keys.errors + itemIdFromKey(kv, keys.failed))]);
      const found = (await store.txn({ kind: 'txn', compares: [], success, failure: [] })).results.map(firstIn);
      sizes.observe(found.map((kv) => kv?.value.length ?? 0));
      for (let at = 0; at < found.length; at += 2) {
        const kv = found[at];
        if (kv !== undefined) failed.push(this.#toFailedItem(kv, found[at + 1]));
      }
      from += page.length;
    }
    return failed;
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

  #toFailedItem(kv: KeyValue, log: KeyValue | undefined): FailedItem {
    const context = this.#context;
    const { keys } = this.#settings;
    const id = itemIdFromKey(kv, keys.failed);
    const { keyText, value, text } = toKvEntry(kv);
    const { attempts, error } = parseLog(log);
    const compares = [unchanged(keyText, kv.modRevision)];
    const operations = [deleting(keyText), deleting(keys.errors + id)];
    const retry = (): Promise<boolean> => context.write(compares, [...operations, ...puttingItem(keys, id, value)]);
    return {
      id,
      value,
      text,
      attempts,
      error,
      retry: async () => void (await this.#inOrder(id, retry)),
      remove: async () => void (await this.#inOrder(id, () => commitDeletion(context, { compares, operations }))),
    };
  }

  async #inOrder<T>(id: string, work: () => Promise<T>): Promise<T> {
    const { items, all } = this.#settings.keys;
    CLEARS.find(this.#context, this.name)?.stopSharing();
    checkBacklog(this.#context, items + id);
    return await this.#context.outlastCleanup(this.#context.inOrder([items + id], [all], work));
  }

  #write(id: string, value: KvBytes, { id: given, delayMs = 0 }: QueuePutOptions = {}): Promise<Addition> {
    const due = delayMs > 0 ? this.#nextDue(id, delayMs) : undefined;
    const item = { id, mayBeDuplicate: given !== undefined, value: Buffer.from(value), due };
    CLEARS.find(this.#context, this.name)?.stopSharing();
    return this.#context.outlastCleanup(PRODUCERS.get(this.#context, this.name).add(item));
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
