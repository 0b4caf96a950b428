/** One execution of an entity's method: what the method has requested so far, and the calls that it is waiting for. */
import { digest } from './digest.ts';
import type { Timer, Timers } from '../model/ports/timers.ts';
import type { Entities } from './entities.ts';
import type { Entity } from './entity.ts';
import { EntityError } from './errors.ts';
import { type CallId, keyOf, type Request } from './messages.ts';

/** A call that a method has made to another entity. */
export interface NestedCall {
  readonly settled: Promise<unknown>;
  /** Sends a probe to the entity that was called. See `Mailbox.probe`. */
  probe(chain: readonly string[], visited: readonly string[]): Promise<readonly string[]>;
}

export interface RunSetup {
  readonly id: string;
  /** The ID from which nested calls derive theirs. Without one, they are not recognized when the method runs again. */
  readonly callId: CallId | undefined;
  readonly entities: Entities;
  readonly request: Request;
  /** The deadline on the monotonic clock. */
  readonly until: number;
  /** The time on the monotonic clock after which `waitFor` no longer postpones the call. */
  readonly waitUntil: number;
  readonly token: number;
  readonly alarmAt: number | undefined;
  readonly ownership: { readonly signal: AbortSignal };
  readonly timers: Timers;
  readonly wall: () => number;
}

export class MethodRun {
  readonly setup: RunSetup;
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

  constructor(setup: RunSetup) {
    this.setup = setup;
    this.alarmAt = setup.alarmAt;
  }

  get key(): string {
    return keyOf(this.setup.request.entity);
  }

  /** The signal is created on first use, because most methods do not need one. */
  get signal(): AbortSignal {
    if (this.#controller !== undefined) return this.#controller.signal;
    const controller = new AbortController();
    const { timers, until, ownership } = this.setup;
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
    if (this.setup.timers.now() >= this.setup.waitUntil) return;
    this.isPostponed = true;
    throw new Error('waitFor has postponed this call; do not catch this error');
  }

  /**
   * Returns the ID for a call to another entity. If the method runs again after a failover, its nth call with
   * these arguments gets the same ID, and therefore takes effect once.
   */
  nestedId(entity: string, method: string, payload: string): CallId | undefined {
    if (this.setup.callId === undefined) return undefined;
    const target = digest(`${method} ${entity} ${payload}`);
    this.#ordinals ??= new Map();
    const ordinal = this.#ordinals.get(target) ?? 0;
    this.#ordinals.set(target, ordinal + 1);
    const { caller, slot, seq, floor } = this.setup.callId;
    // The path through the call tree must be unique, because two branches can lead to the same entity.
    const via = this.setup.request.chain.length > 0 ? this.setup.request.entity : '';
    return { caller, seq, floor, slot: digest(`${slot} ${via} ${target} ${ordinal}`) };
  }

  end(): void {
    this.hasEnded = true;
    this.#deadline?.cancel();
    if (this.#onLost !== undefined) this.setup.ownership.signal.removeEventListener('abort', this.#onLost);
  }
}
