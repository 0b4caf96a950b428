/** The state that is shared by all recipes in one `Coordination`. */
import { randomInt } from 'node:crypto';
import { hostname } from 'node:os';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { settledWithin } from '../io/with-timeout.ts';
import type { LeaseId, StoreCompare, StoreOperation } from '../model/kv/kv.ts';
import { whenAborted } from '../api/abortable.ts';
import { CallOrder } from '../api/call-order.ts';
import { timersOf } from '../api/timers-of.ts';
import { UnreachableError } from '../client/client-errors.ts';
import type { LocalProcesses } from '../io/platform/local-processes.ts';
import type { Timers } from '../model/ports/timers.ts';
import { recipePrefix } from '../model/workloads/recipe-keys.ts';
import { CoordinationClosedError, LostError } from './errors.ts';
import type { Clocks } from './lease-clock.ts';
import { type AbortWork, RunningWork } from './running-work.ts';
import type { ScheduleDefinition } from './schedule/schedule-definition.ts';
import { manyListeners, Session } from './session.ts';
import { stallReporter } from './stall-reports.ts';
import { type Caller, reading } from './store/store.ts';
import type { Committed, LaneWrite, Write } from './store/write-batches.ts';
import { emitWarning } from '../io/process-warning.ts';
import { errorMessage } from '../model/text/error-text.ts';
import type { QueuedStore } from './store/queued-store.ts';

/** The largest range that `randomInt` supports. */
const LEASE_IDS = 2 ** 48 - 1;

/** The maximum time that `close` waits for a new lease, or for the store to record the outcome of scheduled runs. */
const CLOSE_WAIT_MS = 500;
/** The maximum time that `close` waits for queue items that are being worked on. */
const JOBS_WAIT_MS = 10_000;

export interface ContextDependencies {
  readonly store: QueuedStore;
  readonly clocks: Clocks;
  /** The timers to use. Default: the process's timers. */
  readonly timers?: Timers | undefined;
  /** Identifies the processes on this machine. It is available only with an embedded node. */
  readonly processes?: LocalProcesses | undefined;
  readonly namespace: string;
  readonly ttlSeconds: number;
}

/** What a test cluster supplies to the recipes. */
export interface SimulatedRecipes {
  openRecipeContext(options: Pick<ContextDependencies, 'namespace' | 'ttlSeconds'>): Context;
}

export class Context {
  readonly store: QueuedStore;
  /** A human-readable name for this process. It is stored as the value of the keys that the process holds. */
  readonly me: string = `${hostname()}:${process.pid}`;
  readonly order: CallOrder<LaneWrite> = new CallOrder(() => this.clocks.monotonic());
  /** The default for `stopTimeoutMs`. */
  readonly stopTimeoutMs: number = JOBS_WAIT_MS;
  readonly #applicationErrors: WeakSet<object> = new WeakSet();
  readonly #work: RunningWork;
  readonly #warnedOf: Set<string> = new Set();
  readonly #deps: ContextDependencies;
  readonly #closed: AbortController = manyListeners(new AbortController());
  /** The work that `close` waits for. */
  readonly #unfinished: Set<Promise<unknown>> = new Set();
  readonly #closing: AbortController = manyListeners(new AbortController());
  readonly #closeCalled: AbortController = manyListeners(new AbortController());
  readonly #released: AbortController = manyListeners(new AbortController());
  readonly #jobs: Set<() => void> = new Set();
  #stopWaitingForJobs: (() => void) | undefined;
  #closure: Promise<void> = Promise.resolve();
  readonly #idSuffix: string = randomInt(LEASE_IDS).toString(36);
  #lastId = 0;
  #isDisconnected = false;
  #session: Session | undefined;
  #opening: Promise<Session> | undefined;

  constructor(deps: ContextDependencies) {
    this.#deps = deps;
    this.store = deps.store;
    this.#work = new RunningWork();
    this.store.transport.onReplaced = () => this.#session?.onStoreReplaced();
  }

  /** A signal that is aborted when the `Coordination` is closed. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  /** A signal that is aborted as soon as `close` is called. Running jobs can use the store until `closed` follows. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  /**
   * A signal that is aborted when the lease is given up for good. That happens together with `closed`, or earlier if
   * the node stops.
   */
  get released(): AbortSignal {
    return this.#released.signal;
  }

  get work(): RunningWork {
    return this.#work;
  }

  /** Whether `close` has finished. */
  get isDisconnected(): boolean {
    return this.#isDisconnected;
  }

  get ttlMs(): number {
    return this.#deps.ttlSeconds * 1_000;
  }

  get clocks(): Clocks {
    return this.#deps.clocks;
  }

  get processes(): LocalProcesses | undefined {
    return this.#deps.processes;
  }

  get timers(): Timers {
    return timersOf(this.#deps);
  }

  /**
   * Returns the context and definition for a new schedule. A test cluster overrides this, so that a test can trigger
   * the schedule.
   */
  prepareSchedule(definition: ScheduleDefinition, _timezone: string | undefined): [Context, ScheduleDefinition] {
    return [this, definition];
  }

  /** Returns the full store key for one of the application's keys. */
  key(name: string): string {
    return `${this.#deps.namespace}/${name}`;
  }

  /**
   * Returns the prefix for a recipe's keys, which are kept separate from the application's keys. Slashes in the name
   * are escaped, because the keys for `a/b` would otherwise fall under the prefix for `a`.
   */
  keyPrefix(recipe: string, name: string): string {
    return recipePrefix(this.#deps.namespace, recipe, name);
  }

  /** Returns a unique ID that sorts after this instance's earlier IDs, and roughly by time among all others. */
  newId(): string {
    this.#lastId = Math.max(this.#lastId + 1, Math.floor(this.clocks.wall()) * 1_000);
    return `${this.#lastId.toString(36).padStart(11, '0')}-${this.#idSuffix}`;
  }

  /**
   * Returns a live session, opening a new one if the previous one was lost. Rejects if the store is unreachable or
   * rejects the request.
   */
  async session(): Promise<Session> {
    // A stopping node gets no new lease, and closes this context as soon as it has left the cluster.
    if (this.released.aborted) await whenAborted(this.closed);
    this.closed.throwIfAborted();
    if (this.#session?.held() === true) return this.#session;
    this.#opening ??= this.#open().finally(() => {
      this.#opening = undefined;
    });
    return await this.#opening;
  }

  /** Applies a write exactly once. Resolves with false if a condition failed, in which case nothing has changed. */
  async write(compares: readonly StoreCompare[], operations: readonly StoreOperation[]): Promise<boolean> {
    return (await this.commit({ compares, operations })).succeeded;
  }

  /** Applies a write that does not depend on the session's lease exactly once. */
  async commit(write: Write): Promise<Committed> {
    for (;;) {
      const session = await this.session();
      try {
        return await session.write(write);
      } catch (error) {
        // Retry if the lease expired before the write, because nothing has changed in that case.
        if (!(error instanceof LostError) || this.closed.aborted) throw error;
      }
    }
  }

  /**
   * Runs `work` after this instance's earlier calls that use the same keys. If one of those finds the store
   * unreachable, the calls behind it fail too, instead of timing out one after the other.
   */
  async inOrder<T>(
    writes: readonly string[],
    reads: readonly string[],
    work: () => Promise<T>,
    caller?: Caller,
  ): Promise<T> {
    const turn = this.order.enter(writes, reads);
    if (!turn.isFirst) await turn.untilFirst();
    let { outage } = turn;
    try {
      if (outage !== undefined) throw outage;
      return await work();
    } catch (error) {
      // A caller that has given up may have done so long before the others would.
      if (error instanceof UnreachableError && caller?.isOver() !== true) outage = error;
      throw error;
    } finally {
      turn.end(outage);
    }
  }

  /** Emits a process warning, unless this instance has already warned of the topic. */
  warnOnce(topic: string, message: string): void {
    if (this.#warnedOf.has(topic)) return;
    this.#warnedOf.add(topic);
    emitWarning(message);
  }

  /**
   * Returns true if a lease belongs to another client's session, and that session is alive and has written at
   * least once.
   */
  async isOtherSessionAlive(lease: LeaseId): Promise<boolean> {
    if (lease === this.#session?.lease) return false;
    const lanes = reading({ prefix: `${this.#lanes}${lease}-` }, { keysOnly: true, limit: 1 });
    return (await this.store.read(lanes)).kvs.length > 0;
  }

  /** Grants a lease that is never renewed, so that a key attached to it disappears after the given time. */
  async grantTimer(ms: number): Promise<LeaseId> {
    const lease = newLeaseId();
    await this.store.grant(lease, Math.ceil(ms / 1_000));
    return lease;
  }

  /** Makes `close` wait briefly for `work` before it revokes the lease and disconnects. */
  async delayClose(work: Promise<void>): Promise<void> {
    this.#unfinished.add(work);
    await work.finally(() => this.#unfinished.delete(work));
  }

  /**
   * Makes `close` and a stopping node wait for a running job, until the returned function is called. `onClosing` must
   * tell the job to stop.
   */
  keepOpen(onClosing: () => void, abort?: AbortWork): () => void {
    const endWork = this.work.add(abort);
    this.#jobs.add(onClosing);
    return () => {
      endWork();
      this.#jobs.delete(onClosing);
      if (this.#jobs.size === 0) this.#stopWaitingForJobs?.();
    };
  }

  /** Resolves when the running work has finished or `close` has given up on it, or after `limitMs`. */
  awaitWork(limitMs: number): Promise<void> {
    return this.awaitAll([Promise.race([this.work.whenIdle(), whenAborted(this.closed)])], limitMs);
  }

  /** Revokes the lease. Calls that need a new one wait until `close` rejects them. */
  async release(waitMs: number = CLOSE_WAIT_MS): Promise<void> {
    this.#released.abort(closedError());
    // A lease that is granted even later has no keys, and expires. An error goes to the caller that opened the session.
    if (this.#opening !== undefined) await this.awaitAll([this.#opening], CLOSE_WAIT_MS);
    const session = this.#session;
    if (session === undefined || session.signal.aborted) return;
    await session.close(() => this.awaitAll([...this.#unfinished], waitMs));
  }

  /** With a `waitMs` of 0, it does not wait for jobs either. */
  close(waitMs: number = CLOSE_WAIT_MS): Promise<void> {
    this.#closeCalled.abort();
    if (waitMs === 0) this.#stopWaitingForJobs?.();
    if (!this.#closing.signal.aborted) this.#closure = this.#close(waitMs);
    return this.#closure;
  }

  /** Closes the context because its node has stopped. Unlike `close`, it leaves unlimited waits pending. */
  closeWithNode(): void {
    this.#stopWaitingForJobs?.();
    if (!this.closing.aborted) this.#closure = this.#close(0);
  }

  /** Applies the stop rule to a call of the application: if the stop or `close` makes it fail, it rejects as closed. */
  guardCall<Result>(call: Promise<Result>, options?: WaitOptions): Promise<Result> {
    return call.catch(async (cause: unknown) => {
      const error = this.#attribute(cause, options?.signal);
      await this.paceAfterStop();
      throw error;
    });
  }

  /**
   * Works like `guardCall`, for a call that waits for its turn. A standby cannot end a wait that has no signal or timeout,
   * and rarely handles its rejection. If the node's stop interrupts such a wait, it stays pending until `close`.
   * A call that is made after `late` has been aborted is not waiting yet, so it rejects.
   */
  guardWait<Result>(wait: Promise<Result>, options?: WaitOptions, late: AbortSignal = this.released): Promise<Result> {
    const isLimited = options?.signal !== undefined || options?.timeoutMs !== undefined;
    if (isLimited || late.aborted) return this.guardCall(wait, options);
    return wait.catch(async () => {
      if (this.released.aborted) await whenAborted(this.#closeCalled.signal);
      return await this.guardCall(wait);
    });
  }

  /** During and after a stop, calls can end without any I/O, so a loop around them would starve the event loop. */
  async paceAfterStop(): Promise<void> {
    if (this.work.stopping.aborted || this.closing.aborted) await this.yieldToEventLoop();
  }

  protected yieldToEventLoop(): Promise<void> {
    return nextTurn();
  }

  /**
   * Records an error from the application's callback. Another client's error can have the class of one of this store's.
   * @internal
   */
  onApplicationError(error: unknown): void {
    if (error instanceof Error) this.#applicationErrors.add(error);
  }

  /**
   * Returns the error that a call rejects with. Once the lease has been given up, the store is unreachable only because
   * it is being closed. An unknown outcome and a lost hold are still reported as such.
   */
  #attribute(error: unknown, signal?: AbortSignal): unknown {
    if (!this.released.aborted || error === signal?.reason || this.#applicationErrors.has(error as object))
      return error;
    return error instanceof UnreachableError ? closedError(error) : error;
  }

  async #close(waitMs: number): Promise<void> {
    this.#closing.abort(closedError());
    for (const onClosing of this.#jobs) onClosing();
    if (waitMs > 0 && this.#jobs.size > 0) {
      const finished = new Promise<void>((resolve) => {
        this.#stopWaitingForJobs = resolve;
      });
      await settledWithin(finished, JOBS_WAIT_MS, this.timers);
    }
    this.#closed.abort(this.closing.reason);
    await this.release(waitMs);
    this.#isDisconnected = true;
    this.store.close();
  }

  /** Resolves when all promises have settled, or after `limitMs`. */
  async awaitAll(work: readonly Promise<unknown>[], limitMs: number): Promise<void> {
    const settled = Promise.allSettled(work);
    if (limitMs > 0 && work.length > 0) await settledWithin(settled, limitMs, this.timers);
  }

  get #lanes(): string {
    return this.key('.writes/');
  }

  async #open(): Promise<Session> {
    const { store, clocks, timers, ttlSeconds } = this.#deps;
    const onRefused = stallReporter(this, 'releasing a key');
    const deps = { store, clocks, timers, lease: newLeaseId(), lanes: this.#lanes, onRefused };
    this.#session = await Session.open(deps, ttlSeconds);
    if (this.#isDisconnected) await this.#session.close();
    return this.#session;
  }
}

function closedError(cause?: Error): CoordinationClosedError {
  const message = 'the Coordination instance was closed, or its node was stopped';
  return new CoordinationClosedError(cause ? `${message}: ${errorMessage(cause)}` : message, cause && { cause });
}

function newLeaseId(): LeaseId {
  return String(randomInt(1, LEASE_IDS));
}

export interface WaitOptions {
  /** Aborts the wait. The call then rejects with the signal's abort reason, and does not acquire anything. */
  readonly signal?: AbortSignal;
  /**
   * How long to wait, in milliseconds. The call ends at most 400 ms later, even if the store is unreachable. With 0,
   * the call makes one attempt, and succeeds only if it does not have to wait. Default: no limit.
   */
  readonly timeoutMs?: number;
}
