/** One delivery of a queue item, and the writes that end it. */
import { utf8 } from '../base/bytes.ts';
import type { Revision, StoreCompare, StoreOperation } from '../model/kv.ts';
import { BACK_OFF } from '../model/recipe-keys.ts';
import type { Context } from './context.ts';
import { LostError, WorkFailedError } from './errors.ts';
import { describeError, type ErrorListener } from './failure-reports.ts';
import { isOutage } from './outage-retry.ts';
import { formatLog, isUnusedId, type QueueKeys } from './queue-keys.ts';
import { backoffMs, type RetryOptions } from './retry-policy.ts';
import type { Session } from './session.ts';
import { deleting, putting, unchanged } from './store.ts';

/**
 * The redelivery delay for an item that could not be moved to the list of failed items. It keeps the item from blocking
 * the queue.
 */
const PARKED_MS = 60_000;
const NOT_DONE = 'it was released without being marked as done';

export interface QueueSettings extends RetryOptions {
  readonly name: string;
  readonly keys: QueueKeys;
  readonly maxAttempts: number;
  readonly report: ErrorListener;
}

export interface Claim {
  readonly id: string;
  readonly value: Uint8Array;
  readonly attempt: number;
  /** The last error, if the item had already exhausted its attempts. */
  readonly finalError: string | undefined;
  readonly session: Session;
  /** The revision that created the item's key in `taken/`. */
  readonly token: Revision;
}

export class Delivery {
  readonly claim: Claim;
  readonly #context: Context;
  readonly #queue: QueueSettings;
  readonly #takenKey: string;
  #onEnd: ((returnedAt: Revision) => void) | undefined;
  #controller: AbortController | undefined;
  /** The reason why the job must stop. */
  #stopReason: LostError | undefined;
  #isLost = false;
  /** Whether the job has used `signal` or `held`, and may thus have stopped with its work half done. */
  #isObserved = false;
  #isRemoved = false;
  /** Whether the application itself has called `done`. */
  #isConfirmed = false;
  #removing: Promise<void> | undefined;
  #returning: Promise<void> | undefined;

  /** `onEnd` is called once, with the revision at which the item returned to the queue, or with 0. */
  constructor(context: Context, queue: QueueSettings, claim: Claim, onEnd: (returnedAt: Revision) => void) {
    this.claim = claim;
    this.#context = context;
    this.#queue = queue;
    this.#takenKey = queue.keys.taken + claim.id;
    const allowClose = context.keepOpen(() => this.#stop(new LostError('the Coordination instance was closed')));
    const unguard = claim.session.guard(this.#takenKey, (error) => {
      // The key may be missing because of this delivery's own write.
      if (claim.session.signal.aborted || (this.#removing ?? this.#returning) === undefined) this.#lose(error);
    });
    this.#onEnd = (returnedAt) => {
      unguard();
      allowClose();
      onEnd(returnedAt);
    };
  }

  get signal(): AbortSignal {
    this.#isObserved = true;
    this.#controller ??= new AbortController();
    if (this.#stopReason !== undefined) this.#controller.abort(this.#stopReason);
    return this.#controller.signal;
  }

  /** Whether the job may have ended because it was told to stop. */
  get isInterrupted(): boolean {
    return this.#isObserved && this.#stopReason !== undefined;
  }

  held(): boolean {
    this.#isObserved = true;
    return this.#isClaimed && this.#returning === undefined && this.#stopReason === undefined;
  }

  async done(): Promise<void> {
    if (this.#returning !== undefined && !(this.#isConfirmed && this.#isRemoved))
      throw new LostError('the item was already released');
    this.#isConfirmed = true;
    await this.#remove();
  }

  /**
   * Ends the delivery after the job has returned. The item is done, unless the job has decided otherwise or may have
   * stopped early. During an outage, the error is reported and the item is redelivered.
   */
  async acknowledge(): Promise<void> {
    try {
      if (this.#returning !== undefined || this.#isRemoved) return;
      if (!this.#isClaimed) throw this.#lostError;
      if (!this.isInterrupted) await this.#remove();
    } catch (error) {
      if (this.#context.closed.aborted) return;
      if (!isOutage(error)) throw error;
      this.#queue.report(error);
    } finally {
      if (!this.#isRemoved || this.#returning !== undefined) await this.fail();
    }
  }

  fail(error?: unknown): Promise<void> {
    if (this.isInterrupted) return this.release();
    this.#returning ??= this.#giveBack(error === undefined ? NOT_DONE : describeError(error));
    return this.#returning;
  }

  release(): Promise<void> {
    this.#returning ??= this.#giveBack(undefined);
    return this.#returning;
  }

  get #isClaimed(): boolean {
    return this.claim.session.held() && !this.#isLost && !this.#isRemoved;
  }

  get #lostError(): LostError {
    return this.#stopReason ?? new LostError('its key was deleted');
  }

  get #description(): string {
    return `item ${this.claim.id} of queue ${this.#queue.name}`;
  }

  #remove(): Promise<void> {
    this.#removing ??= this.#write(this.#deletions()).then(
      () => {
        this.#isRemoved = true;
        this.#end(0);
      },
      (error: unknown) => {
        this.#removing = undefined;
        throw error;
      },
    );
    return this.#removing;
  }

  /** Returns the item to the queue. Without an error, the attempt is not counted. Never rejects. */
  async #giveBack(error: string | undefined): Promise<void> {
    const { session, token } = this.claim;
    // A failed removal is reported to the caller that started it.
    await this.#removing?.catch(() => undefined);
    if (this.#isRemoved) return await this.#restore(error);
    try {
      if (this.#isClaimed) return this.#end(await this.#record(error));
    } catch (problem) {
      // The attempt has already been counted, so only its back-off and its error message are lost.
      if (!isOutage(problem) && !this.#context.closed.aborted) this.#queue.report(problem);
    }
    await session.remove(this.#takenKey, token, unchanged(this.#takenKey, token));
    this.#end(0);
  }

  /** Handles a job that ends after its item was removed, which happens if the consumer does not await the job. */
  async #restore(error: string | undefined): Promise<void> {
    const what = `${this.#description} ${error === undefined ? 'was released' : `failed (${error})`}`;
    const report = (rest: string): void => this.#queue.report(new WorkFailedError(`${what} after ${rest}`));
    if (this.#isConfirmed) {
      if (error !== undefined && error !== NOT_DONE) report('done() was called, so it is not retried');
      return;
    }
    const outcome = await this.#record(error).then(
      () => 'it was restored',
      (problem: unknown) => `it could not be restored (${describeError(problem)})`,
    );
    report(`it had been marked as done automatically, and ${outcome}: await each job, or use work() with concurrency`);
  }

  async #record(error: string | undefined): Promise<Revision> {
    const { keys, maxAttempts, report } = this.#queue;
    const { id, value, attempt } = this.claim;
    const log = formatLog(error === undefined ? { attempts: attempt - 1, error: '' } : { attempts: attempt, error });
    if (error === undefined) return await this.#delay(0, log);
    if (attempt < maxAttempts) return await this.#delay(backoffMs(attempt, this.#queue), log);
    try {
      await this.#write([putting(keys.failed + id, value), putting(keys.errors + id, log), ...this.#deletions()]);
    } catch (problem) {
      if (!isOutage(problem)) await this.#delay(PARKED_MS, log);
      throw problem;
    }
    report(new WorkFailedError(`gave up on ${this.#description} after attempt ${attempt}: ${error}`));
    return 0;
  }

  async #delay(ms: number, log: Uint8Array): Promise<Revision> {
    const { keys } = this.#queue;
    const { id, value } = this.claim;
    const lease = ms === 0 ? undefined : await this.#context.grantTimer(ms);
    return await this.#write([
      lease === undefined ? deleting(this.#takenKey) : putting(this.#takenKey, utf8(BACK_OFF), lease),
      putting(keys.attempts + id, log),
      ...(this.#isRemoved ? [putting(keys.items + id, value)] : []),
    ]);
  }

  /** Writes only if the claim is unchanged or, for a removed item, if its ID has not been used again. */
  async #write(operations: readonly StoreOperation[]): Promise<Revision> {
    const { keys } = this.#queue;
    const { id, token } = this.claim;
    const compares: StoreCompare[] = this.#isRemoved ? isUnusedId(keys, id) : [unchanged(this.#takenKey, token)];
    const { succeeded, revision } = await this.#context.commit({ compares, operations, subject: keys.items + id });
    if (succeeded) return revision;
    throw this.#isRemoved ? new LostError('another item has the same ID') : this.#lostError;
  }

  #deletions(): StoreOperation[] {
    const { items, attempts } = this.#queue.keys;
    return [deleting(items + this.claim.id), deleting(attempts + this.claim.id), deleting(this.#takenKey)];
  }

  #lose(error: LostError): void {
    this.#isLost = true;
    this.#stop(error);
    this.#end(0);
  }

  #stop(reason: LostError): void {
    this.#stopReason ??= reason;
    this.#controller?.abort(reason);
  }

  #end(returnedAt: Revision): void {
    this.#onEnd?.(returnedAt);
    this.#onEnd = undefined;
  }
}
