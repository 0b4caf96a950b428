/** Runs a service in one of the participating processes at a time. */
import { onAbort } from '../../api/abortable.ts';
import type { Context } from '../context.ts';
import { isOutage, LostError } from '../errors.ts';
import { type ErrorListener, errorReporter } from '../failure-reports.ts';
import type { Hold, Term } from '../hold.ts';
import { takeTurn } from './wait-queue.ts';
import { pause } from '../store/outage-retry.ts';
import { delayAfterFailuresMs } from '../retry-policy.ts';
import { stallReporter } from '../stall-reports.ts';
import { StopSignal } from '../stop-signal.ts';

/**
 * The delay before this process rejoins the queue after its service has exited, so that the next process can take over
 * first.
 */
const REJOIN_DELAY_MS = 1_000;
/** A service that ran for at least this long before it failed is restarted with the shortest back-off. */
const STABLE_MS = 60_000;

/** A service, which should run until its `signal` is aborted. */
export type Service = (term: Term) => Promise<void> | void;

export interface SingletonOptions {
  /**
   * Receives errors that the service throws, and the reason why the store is unreachable or rejects requests, at most
   * once a minute. Default: errors are emitted as process warnings.
   */
  readonly onError?: (error: unknown) => void;
}

/** This process's part in a singleton, which lasts until it is stopped. */
export class Singleton implements AsyncDisposable {
  readonly name: string;
  readonly #context: Context;
  readonly #ended: AbortController = new AbortController();
  readonly #done: Promise<void>;
  #turn: Hold | undefined;
  /** Aborts the latest run's signal, which work that outlives the service's function may still use. */
  #endLatestRun: (() => void) | undefined;

  constructor(context: Context, name: string, service: Service, options: SingletonOptions = {}) {
    this.#context = context;
    this.name = name;
    const { stopping } = context.work;
    if (stopping.aborted) this.#ended.abort();
    const stopListening = onAbort(stopping, () => this.#ended.abort());
    this.#done = this.#run(service, options).finally(stopListening);
  }

  /** Returns true if this process is currently allowed to run the service. */
  held(): boolean {
    return !this.#ended.signal.aborted && this.#turn?.held() === true;
  }

  /** Aborts the service's signal, waits for the service to finish, and lets the next process start it. */
  async stop(): Promise<void> {
    this.#ended.abort();
    await this.#done;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  async #run(service: Service, { onError }: SingletonOptions): Promise<void> {
    const report = errorReporter(`singleton ${this.name}`, onError);
    const reportStall = stallReporter(this.#context, `singleton ${this.name}`, onError);
    const { clocks } = this.#context;
    const { signal } = this.#ended;
    const waiter = { what: `singleton ${this.name}`, name: this.name, value: this.#context.me, onOutage: reportStall };
    const keyPrefix = this.#context.keyPrefix('singleton', this.name);
    for (let failures = 0; !signal.aborted && !this.#context.closed.aborted;) {
      let startedAt: number | undefined;
      try {
        await using turn = await takeTurn(this.#context, { ...waiter, keyPrefix }, { signal });
        this.#turn = turn;
        startedAt = clocks.monotonic();
        await this.#serve(turn, service, report);
        failures = 0;
      } catch (error) {
        // Any error that the service throws is a failure, even one that indicates an outage.
        if (startedAt !== undefined) {
          failures = clocks.monotonic() - startedAt >= STABLE_MS ? 1 : failures + 1;
          report(error);
        } else if (!signal.aborted) {
          if (!isOutage(error)) failures += 1;
          reportStall(error);
        }
      }
      const delayMs = Math.max(REJOIN_DELAY_MS, delayAfterFailuresMs(failures));
      if (!signal.aborted) await pause(this.#context, delayMs, signal).catch(() => undefined);
    }
  }

  async #serve(turn: Hold, service: Service, report: ErrorListener): Promise<void> {
    const { work } = this.#context;
    const stop = new StopSignal();
    const { signal } = stop;
    const unfollow = stop.follow([turn.signal, this.#ended.signal]);
    this.#endLatestRun?.();
    this.#endLatestRun = () => {
      unfollow();
      stop.abort(new LostError('the service was started again'));
    };
    const endWork = work.add((errorFor) => report(errorFor(`singleton ${this.name}`)));
    try {
      await service({ token: turn.token, signal, held: () => this.held() });
    } catch (error) {
      // Once its signal has been aborted, a service may throw anything.
      if (!signal.aborted) throw error;
    } finally {
      endWork();
    }
  }
}
