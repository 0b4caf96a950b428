/**
 * Lets an entity run further calls while a save is in flight. Their changes are saved together by the next write, and
 * whatever depends on them waits at the gate until then. After a failed write, nothing passes the gate any more.
 */
import { assert } from '../../base/assert.ts';
import type { AlarmAttempts } from '../alarms/alarm-attempts.ts';
import type { BaseContext } from '../base-context.ts';
import type { Mailbox } from './mailbox.ts';
import { type Receipts, unexpired } from '../store/receipts.ts';
import { isRefusal } from '../store/store.ts';
import type { Alarm, StoredEntity } from '../store/stored-entity.ts';

interface Failure {
  readonly error: unknown;
}

type Waiter = (failure: Failure | undefined) => unknown;

interface Batch {
  readonly waiters: Waiter[];
  resultsLength: number;
}

/** The results of consecutive batches must fit in the receipts, because a failover can lose all of their replies. */
const RESULTS_LENGTH_MAX = 16 * 1024;
const WAITERS_MAX = 1_000;

export class OutputGate {
  readonly stored: StoredEntity;
  /** The next four fields include unsaved changes. The state is undefined if only the store has its text. */
  state: string | undefined;
  alarm: Alarm | undefined;
  attempts: AlarmAttempts | undefined;
  receipts: Receipts;
  failure: Failure | undefined;
  readonly #runtime: BaseContext;
  readonly #mailbox: Mailbox;
  readonly #onFailure: (error: unknown) => void;
  #inFlight: Batch | undefined;
  #next: Batch | undefined;

  constructor(runtime: BaseContext, stored: StoredEntity, mailbox: Mailbox, onFailure: (error: unknown) => void) {
    this.#runtime = runtime;
    this.stored = stored;
    this.#mailbox = mailbox;
    this.#onFailure = onFailure;
    this.alarm = stored.alarm;
    this.attempts = stored.attempts;
    this.receipts = unexpired(stored.receipts, runtime.wall());
  }

  /** Whether the next call must wait for the saves. */
  get isFull(): boolean {
    const batch = this.#next ?? this.#inFlight;
    return batch !== undefined && (batch.resultsLength > RESULTS_LENGTH_MAX || batch.waiters.length > WAITERS_MAX);
  }

  /** Resolves with the state as of this call. */
  async readState(): Promise<string> {
    const state = this.state ?? (await this.stored.readState());
    this.state ??= state;
    return state;
  }

  commit(state: string, alarm: Alarm | undefined): void {
    if (alarm !== this.alarm) {
      this.attempts = undefined;
      this.stored.nextAlarmAt = undefined;
    }
    this.state = state;
    this.alarm = alarm;
    this.stored.alarmNumber = alarm?.[1] ?? this.stored.alarmNumber;
    this.#mailbox.resumePostponed();
    this.save();
  }

  /** Schedules a write of the fields. */
  save(): void {
    if (this.failure !== undefined || this.#next !== undefined) return;
    this.#next = { waiters: [], resultsLength: 0 };
    if (this.#inFlight !== undefined) return;
    this.#mailbox.keepOpen();
    if (this.#mailbox.size === 0) void this.#write();
    else this.#runtime.timers.soon(() => void this.#write());
  }

  /**
   * Saves the fields, unless the store refuses the write. A full store must not stop an entity's reads, nor an alarm
   * that may free space. No other save may be in flight.
   */
  async trySave(attempts: AlarmAttempts | undefined = this.attempts): Promise<void> {
    try {
      await this.stored.save({ state: await this.readState(), alarm: this.alarm, attempts, receipts: this.receipts });
      this.attempts = attempts;
    } catch (error) {
      if (!isRefusal(error)) throw error;
    }
  }

  /** Calls `waiter` once all changes so far have been saved, or have failed. That may be at once. */
  afterSave(resultLength: number, waiter: Waiter): void {
    const batch = this.#next ?? this.#inFlight;
    if (batch === undefined) return void waiter(this.failure);
    batch.waiters.push(waiter);
    batch.resultsLength += resultLength;
  }

  saved(): Promise<void> {
    return new Promise((resolve, reject) =>
      this.afterSave(0, (failure) => (failure ? reject(failure.error) : resolve())),
    );
  }

  settled(): Promise<unknown> {
    return new Promise((resolve) => this.afterSave(0, resolve));
  }

  async #write(): Promise<void> {
    assert(this.#inFlight === undefined, 'an entity must have one save in flight at most, or a reply could pass early');
    for (let batch = this.#next; batch !== undefined; batch = this.#next) {
      this.#inFlight = batch;
      this.#next = undefined;
      const { state, alarm, attempts, receipts, stored } = this;
      try {
        if (this.failure === undefined)
          await stored.save({ state: state ?? (await this.readState()), alarm, attempts, receipts });
      } catch (error) {
        this.failure = { error };
        this.#onFailure(error);
        this.#mailbox.resumePostponed();
      }
      for (const waiter of batch.waiters) waiter(this.failure);
    }
    this.#inFlight = undefined;
    this.#mailbox.allowClose();
  }
}
