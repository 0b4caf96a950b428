/** Queues the calls to one entity, runs them one at a time, and fails those that wait for each other in a cycle. */
import type { Timer, Timers } from '../model/ports/timers.ts';
import { EntityError } from './errors.ts';
import type { Reply, Request } from './messages.ts';
import type { MethodRun } from './method-run.ts';
import { encodeError } from './sent-errors.ts';

export interface Job {
  readonly request: Request;
  /** The deadline, and the time at which a postponed call continues, on the monotonic clock. */
  readonly until: number;
  readonly waitUntil: number;
  /** Whether the connection has closed. The caller then retries on another one. */
  readonly isCanceled: () => boolean;
  readonly reply: (reply: Reply) => void;
}

const PROBE_INTERVAL_MS = 200;
/** The limit for the depth of nested calls, and for the number of entities that a probe visits. */
export const CHAIN_LENGTH_MAX = 32;

export class Mailbox {
  /** The method that is running. It is undefined while the entity is being loaded or saved. */
  current: MethodRun | undefined;
  readonly #entity: string;
  readonly #timers: Timers;
  readonly #handle: (job: Job) => Promise<Reply | undefined>;
  readonly #onEmpty: () => void;
  #queue: Job[] = [];
  readonly #postponed: Map<Job, Timer> = new Map();
  #isDraining = false;
  #probeTimer: Timer | undefined;

  /** `handle` resolves with undefined to postpone a job. The mailbox must not be used after it has called `onEmpty`. */
  constructor(entity: string, timers: Timers, handle: (job: Job) => Promise<Reply | undefined>, onEmpty: () => void) {
    this.#entity = entity;
    this.#timers = timers;
    this.#handle = handle;
    this.#onEmpty = onEmpty;
  }

  /** The number of calls that are queued or postponed. */
  get size(): number {
    return this.#queue.length + this.#postponed.size;
  }

  add(job: Job): void {
    const { chain } = job.request;
    if (this.current !== undefined && chain.includes(this.current.id)) return job.reply(cycle([this.#entity]));
    this.#queue.push(job);
    if (!this.#isDraining) void this.#drain();
    else if (chain.length > 0) this.#probeTimer ??= this.#timers.after(PROBE_INTERVAL_MS, () => void this.#findCycle());
  }

  /** Lets the postponed calls run next, so that they see the change. It must be called while a job is handled. */
  resumePostponed(): void {
    for (const timer of this.#postponed.values()) timer.cancel();
    if (this.#postponed.size > 0) this.#queue = [...this.#postponed.keys(), ...this.#queue];
    this.#postponed.clear();
  }

  /** Answers all calls that have not started with `reply`. */
  reject(reply: Reply): void {
    this.resumePostponed();
    for (const job of this.#queue.splice(0)) job.reply(reply);
    if (!this.#isDraining) this.#end();
  }

  /**
   * Follows the calls that this entity is waiting for. If they lead to one of the runs in `chain`, it resolves with
   * that run's ID and the entities on the way. Otherwise, it resolves with an empty list.
   */
  async probe(chain: readonly string[], visited: readonly string[]): Promise<readonly string[]> {
    const run = this.current;
    if (run === undefined || visited.includes(this.#entity) || visited.length > CHAIN_LENGTH_MAX) return [];
    const path = [...visited, this.#entity];
    if (chain.includes(run.id)) return [run.id, ...path];
    const found = await Promise.all([...run.nested].map((call) => call.probe(chain, path)));
    return found.find((one) => one.length > 0) ?? [];
  }

  async #drain(): Promise<void> {
    this.#isDraining = true;
    // A call from the same process must not run the method before the caller's own code has continued.
    await Promise.resolve();
    for (let job = this.#queue.shift(); job !== undefined; job = this.#queue.shift()) {
      const isWanted = this.#timers.now() < job.until && !job.isCanceled();
      const reply = isWanted ? await this.#handle(job) : EXPIRED;
      if (reply === undefined) this.#postpone(job);
      else job.reply(reply);
    }
    this.#isDraining = false;
    if (this.size === 0) this.#end();
  }

  #end(): void {
    this.#probeTimer?.cancel();
    this.#onEmpty();
  }

  #postpone(job: Job): void {
    const resume = (): void => {
      this.#postponed.delete(job);
      this.add(job);
    };
    this.#postponed.set(job, this.#timers.after(Math.max(0, job.waitUntil - this.#timers.now()), resume));
  }

  /** Finds a cycle that several independent calls have formed, such as A calling B while B calls A. */
  async #findCycle(): Promise<void> {
    const run = this.current;
    const chain = [...new Set(this.#queue.flatMap(({ request }) => request.chain))];
    const [id, ...path] = chain.length === 0 ? [] : await this.probe(chain, []);
    const isBlocking = (job: Job): boolean =>
      id !== undefined && this.current === run && job.request.chain.includes(id);
    const blocking = this.#queue.filter(isBlocking);
    this.#queue = this.#queue.filter((job) => !isBlocking(job));
    for (const job of blocking) job.reply(cycle(path));
    const isNeeded = this.#queue.some(({ request }) => request.chain.length > 0);
    this.#probeTimer = isNeeded ? this.#timers.after(PROBE_INTERVAL_MS, () => void this.#findCycle()) : undefined;
  }
}

const EXPIRED: Reply = { kind: 'retry', payload: 'the call waited for earlier calls to the entity' };

function cycle(path: readonly string[]): Reply {
  const waits = path.length === 1 ? 'is itself waiting for this call' : `waits for ${path.slice(1).join(', then ')}`;
  const message = `call cycle: ${path[0]} ${waits}, and an entity runs one call at a time`;
  return { kind: 'refused', payload: encodeError(new EntityError('FUNK_CALL_CYCLE', message)) };
}
