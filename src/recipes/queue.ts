/**
 * A work queue that any process can consume. Items are delivered oldest first, each to one consumer at a time, until
 * they are done or have exhausted their attempts.
 */
import { fields, optional, textOrBytes, wholeNumber } from '../base/arguments.ts';
import { TimedOutError } from '../client/client-errors.ts';
import { checkArguments } from '../api/checked-methods.ts';
import { toKvBytes, type KvBytes } from '../api/kv/kv-arguments.ts';
import { toKvEntry } from '../api/kv/kv-entries.ts';
import type { KeyValue } from '../model/kv.ts';
import type { Context } from './context.ts';
import { errorReporter } from './failure-reports.ts';
import { FOLLOW_OPTIONS, type FollowOptions } from './follow.ts';
import { Hold } from './hold.ts';
import { isOutage, retryDuringOutage } from './outage-retry.ts';
import { QueueItem, type QueueSettings } from './queue-item.ts';
import { formatLog, itemIdFromKey, parseLog, queueKeys } from './queue-keys.ts';
import type { RetryOptions } from './retry-policy.ts';
import { created, deleting, putting, reading, unchanged } from './store.ts';
import { WAIT_OPTIONS, Waiting, type WaitOptions } from './waiting.ts';

const ATTEMPTS = 10;
const DEFAULT_FAILED_LIMIT = 100;
const SWEEP_EVERY_MS = 60_000;
/**
 * The maximum number of attempt logs to delete in one sweep. It is below etcd's limit of 128 operations per
 * transaction.
 */
const SWEPT_MAX = 100;
const OLDEST_FIRST = { target: 'createRevision', order: 'ascend' } as const;
const CONSUMER_LOST_MESSAGE = 'its consumer died or lost its lease';

/**
 * Options for a queue's consumers. `maxAttempts` defaults to 10. The store rounds delays up to whole seconds, and to at
 * least its minimum lease TTL.
 */
export interface QueueOptions extends RetryOptions {
  /**
   * Receives a `WorkFailedError` for each item that this process gives up on, and any errors that the consumer loop
   * recovers from. Default: errors are emitted as process warnings.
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
        put: { value: textOrBytes },
        take: { options: WAIT_OPTIONS },
        failed: { options: optional(fields({ limit: optional(wholeNumber(1)) })) },
      },
      throwing: { items: { options: FOLLOW_OPTIONS } },
    });
  }

  readonly name: string;
  readonly #context: Context;
  readonly #settings: QueueSettings;
  #sweepAt = Number.NEGATIVE_INFINITY;

  constructor(context: Context, name: string, { onError, maxAttempts = ATTEMPTS, ...delay }: QueueOptions = {}) {
    this.#context = context;
    this.name = name;
    const report = errorReporter(`queue ${name}`, onError);
    this.#settings = { ...delay, name, keys: queueKeys(context, name), maxAttempts, report };
  }

  async put(value: KvBytes): Promise<void> {
    const session = await this.#context.session();
    await this.#context.write([], [putting(session.newKey(this.#settings.keys.items), toKvBytes(value))]);
  }

  /**
   * Takes the next item, waiting until there is one that no other consumer has claimed and that is not waiting for a
   * retry.
   */
  async take(options?: WaitOptions): Promise<QueueItem> {
    const { store, closed } = this.#context;
    const { keys } = this.#settings;
    const waiting = new Waiting(this.#context, options);
    for (;;) {
      const claims = await store.read(reading({ prefix: keys.taken }, { keysOnly: true }));
      const taken = new Set(claims.kvs.map((kv) => itemIdFromKey(kv, keys.taken)));
      const oldest = { ...OLDEST_FIRST, limit: taken.size + 1, keysOnly: true };
      const items = await store.read(reading({ prefix: keys.items }, oldest));
      const free = items.kvs.map((kv) => itemIdFromKey(kv, keys.items)).find((id) => !taken.has(id));
      if (free !== undefined) {
        const item = await this.#claim(free);
        if (item !== undefined) return item;
      } else {
        await this.#sweep(taken);
        if (!(await waiting.event({ ...reading({ prefix: keys.all }), after: claims.revision }, closed)))
          throw new TimedOutError(`no item arrived in queue ${this.name} in time`);
      }
    }
  }

  /**
   * Yields items one at a time. An item is marked as done when the loop requests the next one, unless you have called
   * `fail` on it or its claim was lost. It is released if the loop exits early. The iteration ends when the
   * coordination is closed.
   */
  async *items({ signal }: FollowOptions = {}): AsyncGenerator<QueueItem, void, undefined> {
    for (;;) {
      const item = await retryDuringOutage(this.#context, () => this.take(signal && { signal }), signal);
      if (item === undefined) return;
      try {
        yield item;
        await this.#acknowledge(item);
      } finally {
        await item.release();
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
    const logs = await store.read(reading({ prefix: keys.errors }, { ...OLDEST_FIRST, limit, revision }));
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

  /**
   * Marks an item as done, unless its claim was lost. In that case, the loop body may have stopped on the item's signal
   * without finishing its work. An outage does not terminate the loop, and the item is redelivered.
   */
  async #acknowledge(item: QueueItem): Promise<void> {
    try {
      if (item.held()) await item.done();
      else item.signal.throwIfAborted();
    } catch (error) {
      if (this.#context.closed.aborted) return;
      if (!isOutage(error)) throw error;
      this.#settings.report(error);
    }
  }

  /**
   * Claims an item and counts the attempt immediately, so that an item that crashes its consumers also reaches the
   * attempt limit. Returns undefined if another consumer claimed it first or the item has exhausted its attempts.
   */
  async #claim(id: string): Promise<QueueItem | undefined> {
    const { keys, maxAttempts } = this.#settings;
    const [logKey, key] = [`${keys.attempts}${id}`, `${keys.taken}${id}`];
    const [item, log] = await Promise.all([this.#get(`${keys.items}${id}`), this.#get(logKey)]);
    if (item === undefined) return undefined;
    const entry = toKvEntry(item);
    const { attempts, error } = parseLog(log);
    const isExhausted = attempts >= maxAttempts;
    const attempt = isExhausted ? attempts : attempts + 1;
    const session = await this.#context.session();
    const { succeeded, revision } = await session.commit(
      [created(key, 0), created(entry.keyText, item.createRevision), unchanged(logKey, log?.modRevision ?? 0)],
      [
        putting(key, toKvBytes(this.#context.me), session.lease),
        ...(isExhausted ? [] : [putting(logKey, formatLog({ attempts: attempt, error: '' }))]),
      ],
    );
    if (!succeeded) return undefined;
    const claim = new Hold({ name: this.name, session, key, token: revision, releaseIf: unchanged(key, revision) });
    const delivered = new QueueItem(this.#context, this.#settings, { id, entry, attempt, claim });
    if (!isExhausted) return delivered;
    await delivered.fail(error || CONSUMER_LOST_MESSAGE);
    return undefined;
  }

  /**
   * Deletes the attempt logs for items that were removed by an operator or by a process that runs version 0.2.0. It is
   * called when all remaining items are claimed.
   */
  async #sweep(taken: ReadonlySet<string>): Promise<void> {
    const { store, clocks } = this.#context;
    const { keys } = this.#settings;
    if (clocks.monotonic() < this.#sweepAt) return;
    this.#sweepAt = clocks.monotonic() + SWEEP_EVERY_MS;
    const { kvs } = await store.read(reading({ prefix: keys.attempts }, { keysOnly: true }));
    const ids = kvs
      .map((kv) => itemIdFromKey(kv, keys.attempts))
      .filter((id) => !taken.has(id))
      .slice(0, SWEPT_MAX);
    if (ids.length === 0) return;
    const compares = ids.map((id) => created(`${keys.items}${id}`, 0));
    await store.txn({
      kind: 'txn',
      compares,
      success: ids.map((id) => deleting(`${keys.attempts}${id}`)),
      failure: [],
    });
  }

  async #get(key: string): Promise<KeyValue | undefined> {
    return (await this.#context.store.read(reading(key))).kvs[0];
  }
}
