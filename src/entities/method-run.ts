/** One execution of an entity's method: what the method has requested so far, and the calls that it is waiting for. */
import { digest } from './digest.ts';
import type { Timer } from '../model/ports/timers.ts';
import type { EntityRuntime } from './entities.ts';
import type { Entity } from './entity.ts';
import { EntityError } from './errors.ts';
import type { Job } from './mailbox.ts';
import { type CallId, keyOf } from './messages.ts';
import type { ShardTenure } from './placement.ts';

/** A call that a method has made to another entity. */
export interface NestedCall {
  readonly settled: Promise<unknown>;
  /** Sends a probe to the entity that was called. See `Mailbox.probe`. */
  probe(chain: readonly string[], visited: readonly string[]): Promise<readonly string[]>;
}

export class MethodRun {
  readonly runtime: EntityRuntime;
  readonly job: Job;
  readonly tenure: ShardTenure;
  readonly id: string;
  /** The ID from which nested calls derive theirs. Without one, they are not recognized when the method runs again. */
  readonly #callId: CallId | undefined;
  readonly nested: Set<NestedCall> = new Set();
  instance: Entity | undefined;
  alarmAt: number | undefined;
  isDestroyed = false;
  isPostponed = false;
  isAbandoned = false;
  hasEnded = false;
  #ordinals: Map<string, number> | undefined;
  #controller: AbortController | undefined;
  #deadline: Timer | undefined;
  #onLost: (() => void) | undefined;

  constructor(runtime: EntityRuntime, job: Job, tenure: ShardTenure, callId: CallId | undefined) {
    this.runtime = runtime;
    this.job = job;
    this.tenure = tenure;
    this.id = `${runtime.caller.id}${runtime.host.runs++}`;
    this.#callId = callId;
  }

  get key(): string {
    return keyOf(this.job.request.entity);
  }

  /** The signal is created on first use, because most methods do not need one. */
  get signal(): AbortSignal {
    if (this.#controller !== undefined) return this.#controller.signal;
    const controller = new AbortController();
    const [{ timers }, { until }, { ownership }] = [this.runtime, this.job, this.tenure];
    this.#controller = controller;
    const timeOut = (): void => controller.abort(new EntityError('FUNK_TIMED_OUT', 'the deadline has passed'));
    if (until <= timers.now()) timeOut();
    else this.#deadline = timers.after(until - timers.now(), timeOut);
    this.#onLost = () => controller.abort(ownership.signal.reason);
    if (ownership.signal.aborted) this.#onLost();
    else ownership.signal.addEventListener('abort', this.#onLost);
    return controller.signal;
  }

  postpone(): void {
    if (this.runtime.timers.now() >= this.job.waitUntil) return;
    this.isPostponed = true;
    throw new Error('waitFor has postponed this call; do not catch this error');
  }

  /**
   * Returns the ID for a call to another entity. If the method runs again after a failover, its nth call with
   * these arguments gets the same ID, and therefore takes effect once.
   */
  nestedId(entity: string, method: string, payload: string): CallId | undefined {
    if (this.#callId === undefined) return undefined;
    const target = digest(`${method} ${entity} ${payload}`);
    this.#ordinals ??= new Map();
    const ordinal = this.#ordinals.get(target) ?? 0;
    this.#ordinals.set(target, ordinal + 1);
    const { caller, slot, seq, floor } = this.#callId;
    // The path through the call tree must be unique, because two branches can lead to the same entity.
    const via = this.job.request.chain.length > 0 ? this.job.request.entity : '';
    return { caller, seq, floor, slot: digest(`${slot} ${via} ${target} ${ordinal}`) };
  }

  end(): void {
    this.hasEnded = true;
    this.#deadline?.cancel();
    if (this.#onLost !== undefined) this.tenure.ownership.signal.removeEventListener('abort', this.#onLost);
  }
}
