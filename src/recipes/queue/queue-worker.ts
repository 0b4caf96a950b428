/** Runs a function for each item of a queue, for a limited number of items at a time. */
import { onAbort } from '../../api/abortable.ts';
import { TimedOutError } from '../../client/client-errors.ts';
import type { Context } from '../context.ts';
import { isOutage, WorkFailedError } from '../errors.ts';
import { isNodeStarting, pause } from '../store/outage-retry.ts';
import type { Delivery, QueueSettings } from './queue-delivery.ts';
import type { QueueDispatcher } from './queue-dispatcher.ts';
import { QueueItem } from './queue-item.ts';
import { delayAfterFailuresMs } from '../retry-policy.ts';
import { manyListeners } from '../session.ts';

const STORE_RETRY_MS = 500;
/** `close` reports the jobs that it is still waiting for after this long. */
const SLOW_CLOSE_MS = 30_000;

/** Handles one item. The item is done when the function returns, and has failed if the function throws. */
export type QueueJob = (item: QueueItem) => unknown;

export interface WorkOptions {
  /** The maximum number of items that this worker handles at the same time, up to 10,000. Default: 1. */
  readonly concurrency?: number;
  /**
   * The time limit for each attempt, in milliseconds. When it has passed, the item's signal is aborted with a
   * `TimedOutError`, the attempt fails, and the worker no longer waits for the job. Default: no limit.
   */
  readonly timeoutMs?: number;
}

interface WorkerDependencies {
  readonly context: Context;
  readonly settings: QueueSettings;
  readonly dispatcher: () => QueueDispatcher;
}

/** The result of `queue.work`, which runs jobs in this process until it is stopped. */
export class QueueWorker implements AsyncDisposable {
  readonly #deps: WorkerDependencies;
  readonly #stopped: AbortController = manyListeners(new AbortController());
  /** For each wait for an item, a function that cancels it. */
  readonly #waits: Set<() => void> = new Set();
  readonly #running: Set<Delivery> = new Set();
  readonly #timeoutMs: number | undefined;
  readonly #done: Promise<unknown>;

  constructor(deps: WorkerDependencies, job: QueueJob, { concurrency = 1, timeoutMs }: WorkOptions = {}) {
    this.#deps = deps;
    this.#timeoutMs = timeoutMs;
    this.#done = Promise.all(Array.from({ length: concurrency }, () => this.#run(job)));
  }

  /**
   * Stops taking items. Resolves when the running jobs have finished or timed out and their outcomes have been
   * recorded, or when the coordination has been closed.
   */
  async close(): Promise<void> {
    const { timers, closed } = this.#deps.context;
    this.#stopped.abort();
    for (const cancel of this.#waits) cancel();
    const timer =
      this.#timeoutMs === undefined ? timers.after(SLOW_CLOSE_MS, () => this.#reportSlowClose()) : undefined;
    timer?.keepAlive(false);
    await waitUntilAbort(this.#done, closed);
    timer?.cancel();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  get #isOver(): boolean {
    const { closing, work } = this.#deps.context;
    return this.#stopped.signal.aborted || closing.aborted || work.stopping.aborted;
  }

  async #run(job: QueueJob): Promise<void> {
    let acknowledging: Promise<void> | undefined;
    for (let errors = 0; !this.#isOver;) {
      // The next item is requested first, so that the request can share a transaction with the acknowledgement.
      const delivery = await this.#next().catch((error: unknown) => {
        if (!isOutage(error)) errors += 1;
        return this.#backOff(error, errors);
      });
      await acknowledging;
      if (delivery === undefined) continue;
      errors = 0;
      if (this.#isOver || !delivery.claim.session.held()) {
        // In an outage, the claim is undone in the background once the lease has expired.
        await waitUntilAbort(delivery.undo(), delivery.claim.session.signal);
        continue;
      }
      this.#running.add(delivery);
      try {
        const timeout = await this.#runWithTimeout(job, delivery);
        if (timeout !== undefined) delivery.report(timeout);
        const ending = timeout === undefined ? delivery.acknowledge() : delivery.abandon(timeout);
        acknowledging = ending.catch((error: unknown) => delivery.report(error));
      } catch (error) {
        // Once its signal has been aborted, a job may throw anything.
        if (!delivery.isInterrupted) delivery.report(error);
        await delivery.fail(error);
      }
      this.#running.delete(delivery);
    }
    await acknowledging;
  }

  /** Resolves with an error if the job times out. Whatever the job returns or throws after that is ignored. */
  #runWithTimeout(job: QueueJob, delivery: Delivery): Promise<TimedOutError | undefined> {
    const { context, settings } = this.#deps;
    const timeoutMs = this.#timeoutMs;
    const result = (async () => void (await job(new QueueItem(delivery))))();
    if (timeoutMs === undefined) return result;
    return new Promise((resolve, reject) => {
      const timer = context.timers.after(timeoutMs, () =>
        resolve(
          new TimedOutError(`item ${delivery.claim.id} of queue ${settings.name} timed out after ${timeoutMs} ms`),
        ),
      );
      const stopListening = onAbort(context.closed, () => timer.cancel());
      result.then(resolve, reject).finally(() => {
        timer.cancel();
        stopListening();
      });
    });
  }

  #reportSlowClose(): void {
    const [first] = this.#running;
    first?.report(
      new WorkFailedError(
        `close() is still waiting for item ${first.claim.id} of queue ${this.#deps.settings.name} after ` +
          `${SLOW_CLOSE_MS} ms (running jobs: ${this.#running.size}): to limit the time of a job, pass timeoutMs to work()`,
      ),
    );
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
    if (!isNodeStarting(error, errors)) settings.reportStall(error);
    const ms = Math.max(STORE_RETRY_MS, delayAfterFailuresMs(errors, { retryDelayMs: STORE_RETRY_MS }));
    // An abort only ends the pause early.
    await pause(context, ms, this.#stopped.signal).catch(() => undefined);
  }
}

/** Waits for `work`, but not beyond the abort of the signal. */
function waitUntilAbort(work: Promise<unknown>, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) resolve();
    work.then(() => resolve(), reject).finally(onAbort(signal, resolve));
  });
}
