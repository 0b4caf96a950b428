/** Queues the calls to one entity, runs them one at a time, and fails those that wait for each other in a cycle. */
import { assert } from '../../base/assert.ts';
import { withoutContext } from '../../io/no-context.ts';
import type { Timer, Timers } from '../../model/ports/timers.ts';
import { EntityError } from '../errors.ts';
import type { Job } from './job.ts';
import { EXPIRED, OUT_OF_ORDER, type Reply, WITHDRAWN } from '../calls/messages.ts';
import { encodeError } from '../calls/sent-errors.ts';

const PROBE_INTERVAL_MS = 200;
/** The limit for the depth of nested calls, and for the number of entities that a probe visits. */
export const CHAIN_LENGTH_MAX = 32;

/** A call that a method has made to another entity. */
export interface NestedCall {
  readonly settled: Promise<unknown>;
  /** Sends a probe to the entity that was called. See `Mailbox.probe`. */
  probe(chain: readonly string[], visited: readonly string[]): Promise<readonly string[]>;
}

/** What the mailbox uses of a `MethodRun`. */
interface CurrentRun {
  readonly id: string;
  readonly job: Job;
  readonly nested: ReadonlySet<NestedCall>;
}

export class Mailbox {
  /** The method that is running. */
  current: CurrentRun | undefined;
  readonly entity: string;
  readonly #timers: Timers;
  readonly #handle: (job: Job) => Promise<void>;
  readonly #onEmpty: () => void;
  readonly #queue: Set<Job> = new Set();
  #postponed: Map<Job, Timer> | undefined;
  /** Whether the state has changed since the postponed calls last ran. */
  #mustResume = false;
  #isSaving = false;
  #hasEnded = false;
  #isDraining = false;
  #probeTimer: Timer | undefined;

  /** `handle` replies to a job or postpones it. The mailbox must not be used after it has called `onEmpty`. */
  constructor(entity: string, timers: Timers, handle: (job: Job) => Promise<void>, onEmpty: () => void) {
    this.entity = entity;
    this.#timers = timers;
    this.#handle = handle;
    this.#onEmpty = onEmpty;
  }

  /** The number of calls that are queued or postponed. */
  get size(): number {
    return this.#queue.size + (this.#postponed?.size ?? 0);
  }

  add(job: Job): void {
    const { chain } = job.request;
    if (this.current !== undefined && chain.includes(this.current.id)) return job.reply(cycle([this.entity]));
    job.mailbox = this;
    this.#queue.add(job);
    if (!this.#isDraining) this.#start();
    else if (chain.length > 0) this.#probeTimer ??= this.#probeLater();
  }

  /** Removes a job that is not running. Returns false if it was not waiting. */
  remove(job: Job): boolean {
    this.#postponed?.get(job)?.cancel();
    const wasWaiting = this.#queue.delete(job) || this.#postponed?.delete(job) === true;
    this.#endIfEmpty();
    return wasWaiting;
  }

  postpone(job: Job): void {
    job.onPostponed();
    if (job.isUnwanted || job.isOutOfOrder) return job.reply(job.isUnwanted ? WITHDRAWN : OUT_OF_ORDER);
    const resume = (): void => {
      this.#postponed?.delete(job);
      this.add(job);
    };
    this.#postponed ??= new Map();
    this.#postponed.set(job, this.#timers.after(Math.max(0, job.waitUntil - this.#timers.now()), resume));
  }

  /** Lets the postponed calls run next, so that they see a change. */
  resumePostponed(): void {
    if (!this.#postponed?.size) return;
    this.#mustResume = true;
    if (!this.#isDraining) this.#start();
  }

  /** Replies to the calls that have not started, or to those of them that match. */
  reject(reply: Reply, matches: (job: Job) => boolean = () => true): void {
    const jobs = [...(this.#postponed?.keys() ?? []), ...this.#queue].filter(matches);
    for (const job of jobs) this.remove(job);
    for (const job of jobs) job.reply(reply);
  }

  /** Keeps the entity busy while it is being saved. */
  keepOpen(): void {
    this.#isSaving = true;
  }

  allowClose(): void {
    this.#isSaving = false;
    this.#endIfEmpty();
  }

  /**
   * Follows the calls that this entity is waiting for. If they lead to one of the runs in `chain`, it resolves with
   * that run's ID and the entities on the way. Otherwise, it resolves with an empty list.
   */
  async probe(chain: readonly string[], visited: readonly string[]): Promise<readonly string[]> {
    const run = this.current;
    if (run === undefined || visited.includes(this.entity) || visited.length > CHAIN_LENGTH_MAX) return [];
    const path = [...visited, this.entity];
    if (chain.includes(run.id)) return [run.id, ...path];
    const found = await Promise.all([...run.nested].map((call) => call.probe(chain, path)));
    return found.find((one) => one.length > 0) ?? [];
  }

  /** The loop serves all callers, so it must neither expose the first one's context nor keep it in memory. */
  #start(): void {
    void withoutContext(() => this.#drain());
  }

  async #drain(): Promise<void> {
    assert(!this.#isDraining, 'an entity must run one call at a time');
    this.#isDraining = true;
    // A call from the same process must not run the method before the caller's own code has continued.
    await Promise.resolve();
    if (this.#mustResume) await this.#runPostponed();
    // The loop also visits the jobs that are added while it runs.
    for (const job of this.#queue) {
      await this.#run(job);
      if (this.#mustResume) await this.#runPostponed();
    }
    this.#isDraining = false;
    this.#endIfEmpty();
  }

  async #runPostponed(): Promise<void> {
    while (this.#mustResume) {
      this.#mustResume = false;
      for (const job of [...(this.#postponed?.keys() ?? [])]) await this.#run(job);
    }
  }

  #run(job: Job): Promise<void> | undefined {
    if (!this.remove(job)) return undefined;
    return job.isExpired ? void job.reply(EXPIRED) : this.#handle(job);
  }

  #endIfEmpty(): void {
    const isWorking = this.#isDraining || this.#isSaving;
    if (isWorking || this.#hasEnded || this.size > 0) return;
    this.#hasEnded = true;
    this.#probeTimer?.cancel();
    this.#onEmpty();
  }

  #probeLater(): Timer {
    return withoutContext(() => this.#timers.after(PROBE_INTERVAL_MS, () => void this.#findCycle()));
  }

  /** Finds a cycle that several independent calls have formed, such as A calling B while B calls A. */
  async #findCycle(): Promise<void> {
    const run = this.current;
    const chain = [...new Set([...this.#queue].flatMap(({ request }) => request.chain))];
    const [id, ...path] = chain.length === 0 ? [] : await this.probe(chain, []);
    if (id !== undefined && this.current === run) this.reject(cycle(path), (job) => job.request.chain.includes(id));
    const isNeeded = [...this.#queue].some(({ request }) => request.chain.length > 0);
    this.#probeTimer = isNeeded ? this.#probeLater() : undefined;
  }
}

function cycle(path: readonly string[]): Reply {
  const waits = path.length === 1 ? 'is itself waiting for this call' : `waits for ${path.slice(1).join(', then ')}`;
  const message = `call cycle: ${path[0]} ${waits}, and an entity runs one call at a time`;
  return { kind: 'refused', payload: encodeError(new EntityError('FUNK_CALL_CYCLE', message)) };
}
