/** Runs a function for each item of a queue, for a limited number of items at a time. */
import type { Context } from './context.ts';
import { isNodeStarting, isOutage, pause } from './outage-retry.ts';
import type { Delivery, QueueSettings } from './queue-delivery.ts';
import type { QueueDispatcher } from './queue-dispatcher.ts';
import { QueueItem } from './queue-item.ts';
import { backoffMs } from './retry-policy.ts';
import { manyListeners } from './session.ts';

const STORE_RETRY_MS = 500;

/** Handles one item. The item is done when the function returns, and has failed if the function throws. */
export type QueueJob = (item: QueueItem) => unknown;

export interface WorkOptions {
  /** The maximum number of items that this worker handles at the same time, up to 10,000. Default: 1. */
  readonly concurrency?: number;
}

interface WorkerDependencies {
  readonly context: Context;
  readonly settings: QueueSettings;
  readonly dispatcher: () => QueueDispatcher;
}

export class QueueWorker implements AsyncDisposable {
  readonly #deps: WorkerDependencies;
  readonly #stopped: AbortController = manyListeners(new AbortController());
  /** For each wait for an item, a function that cancels it. */
  readonly #waits: Set<() => void> = new Set();
  readonly #done: Promise<unknown>;
  /** All waits fail with the same error, which is reported once. */
  #lastError: unknown;

  constructor(deps: WorkerDependencies, job: QueueJob, { concurrency = 1 }: WorkOptions = {}) {
    this.#deps = deps;
    this.#done = Promise.all(Array.from({ length: concurrency }, () => this.#run(job)));
  }

  /** Stops taking items. Resolves when the running jobs have finished and their outcomes have been recorded. */
  async close(): Promise<void> {
    this.#stopped.abort();
    for (const cancel of this.#waits) cancel();
    await this.#done;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  get #isOver(): boolean {
    return this.#stopped.signal.aborted || this.#deps.context.closing.aborted;
  }

  async #run(job: QueueJob): Promise<void> {
    const { report } = this.#deps.settings;
    let acknowledging: Promise<void> | undefined;
    for (let errors = 0; !this.#isOver; ) {
      // The next item is requested first, so that the request can share a transaction with the acknowledgement.
      const delivery = await this.#next().catch((error: unknown) => {
        if (!isOutage(error)) errors += 1;
        return this.#backOff(error, errors);
      });
      await acknowledging;
      if (delivery === undefined) continue;
      errors = 0;
      try {
        if (this.#isOver || !delivery.claim.session.held()) await delivery.release();
        else {
          await job(new QueueItem(delivery));
          acknowledging = delivery.acknowledge().catch(report);
        }
      } catch (error) {
        // Once its signal has been aborted, a job may throw anything.
        if (!delivery.isInterrupted) report(error);
        await delivery.fail(error);
      }
    }
    await acknowledging;
  }

  /** Resolves with undefined if the worker is closed first. */
  async #next(): Promise<Delivery | undefined> {
    const { dispatcher, settings } = this.#deps;
    let cancel = (): void => undefined;
    try {
      return await new Promise<Delivery | undefined>((resolve, reject) => {
        const remove = dispatcher().add({ settings, resolve, reject });
        cancel = () => {
          remove();
          resolve(undefined);
        };
        this.#waits.add(cancel);
      });
    } finally {
      this.#waits.delete(cancel);
    }
  }

  async #backOff(error: unknown, errors: number): Promise<undefined> {
    const { context, settings } = this.#deps;
    if (this.#isOver) return;
    if (!isOutage(error) && !isNodeStarting(error, errors) && error !== this.#lastError) settings.report(error);
    this.#lastError = error;
    const ms = Math.max(STORE_RETRY_MS, backoffMs(errors, { retryDelayMs: STORE_RETRY_MS }));
    // An abort only ends the pause early.
    await pause(context, ms, this.#stopped.signal).catch(() => undefined);
  }
}
