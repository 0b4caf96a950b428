/** One delivery of a queue item, and the writes that end it. */
import { utf8 } from '../../base/bytes.ts';
import type { Revision, StoreCompare, StoreOperation } from '../../model/kv/kv.ts';
import { asideName, BACK_OFF } from '../../model/workloads/recipe-keys.ts';
import type { Context } from '../context.ts';
import { isOutage, LostError, WorkFailedError } from '../errors.ts';
import type { ErrorListener } from '../failure-reports.ts';
import { type Claim, undoClaim } from './queue-claims.ts';
import { deletingItem, isLatestClaim, isUnusedId, type QueueKeys } from './queue-keys.ts';
import { type AttemptLog, failedLog, formatLog, releasedLog, sizeHint } from './queue-log.ts';
import { commitDeletion } from './queue-removal.ts';
import { delayAfterFailuresMs, itemDelayMs, type RetryOptions } from '../retry-policy.ts';
import { StopSignal } from '../stop-signal.ts';
import { created, deleting, isLeaseNotFound, putting, unchanged } from '../store/store.ts';
import { errorMessage, STORED_ERROR_CHARS_MAX } from '../../model/text/error-text.ts';

/**
 * The redelivery delay for an item that could not be moved to the list of failed items. It keeps the item from blocking
 * the queue.
 */
const PARKED_MS = 60_000;
const NOT_DONE = 'it was released without being marked as done';
/** An item is redelivered immediately after this many consecutive releases. Then it backs off, to let others pass. */
const IMMEDIATE_RELEASES = 3;
const RELEASES_REPORTED_AT = 10;
/** With the back-off, an item reaches this limit after about 100 minutes. */
const RELEASES_MAX = 100;

/** Identifies the delivery that an error belongs to. */
export interface ItemAttempt {
  readonly id: string;
  readonly attempt: number;
}

/** How a delivery ends if its item is not done. An interrupted job has stopped because it was told to. */
type Outcome =
  ({ readonly kind: 'failed'; readonly error: string } & FailOptions) | { readonly kind: 'released' | 'interrupted' };

export interface QueueSettings extends RetryOptions {
  readonly name: string;
  readonly keys: QueueKeys;
  readonly maxAttempts: number;
  readonly report: (error: unknown, item?: ItemAttempt) => void;
  /** Receives the errors that keep a consumer from using the store. */
  readonly reportStall: ErrorListener;
}

export class Delivery {
  readonly claim: Claim;
  readonly #context: Context;
  readonly #queue: QueueSettings;
  readonly #takenKey: string;
  #onEnd: ((returnedAt: Revision) => void) | undefined;
  readonly #stop: StopSignal = new StopSignal();
  #isLost = false;
  #hasCalledHeld = false;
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
    const allowClose = context.keepOpen(
      () => this.#stop.abort(new LostError('the Coordination instance was closed')),
      (errorFor) => {
        this.#stop.abort(new LostError('the node is stopping'));
        this.report(errorFor(this.#description));
      },
    );
    const unguard = claim.session.guard(this.#takenKey, (error) => {
      // The key may be missing because of this delivery's own write.
      if (claim.session.signal.aborted || (this.#removing ?? this.#returning) === undefined) this.#lose(error);
    });
    this.#onEnd = (returnedAt) => {
      unguard();
      claim.seat.leave();
      allowClose();
      onEnd(returnedAt);
    };
  }

  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  /** Whether the job may have ended because it was told to stop. */
  get isInterrupted(): boolean {
    return (this.#hasCalledHeld || this.#stop.isUsed) && this.#stop.reason !== undefined;
  }

  /** The write that marks the item as done, once it has started. */
  get removal(): Promise<void> | undefined {
    return this.#removing;
  }

  held(): boolean {
    this.#hasCalledHeld = true;
    return this.#isClaimed && this.#returning === undefined && this.#stop.reason === undefined;
  }

  async done(): Promise<void> {
    if (this.#returning !== undefined && !(this.#isConfirmed && this.#isRemoved))
      throw new LostError('the item was already released');
    this.#isConfirmed = true;
    await this.#context.guardCall(this.#remove());
  }

  /**
   * Ends the delivery after the job has returned. The item is done, unless the job has decided otherwise or may have
   * stopped early. During an outage, the error is reported and the item is redelivered.
   */
  async acknowledge(): Promise<void> {
    // The order matters: checking the lease may be what detects its expiry, which the job cannot have reacted to.
    const { isInterrupted } = this;
    try {
      if (this.#returning !== undefined || this.#isRemoved) return;
      if (!this.#isClaimed && (isInterrupted || this.claim.session.held())) throw this.#lostError;
      if (isInterrupted) this.#warnOfRepetition();
      else await this.#remove();
    } catch (error) {
      if (this.#context.released.aborted) return;
      if (!isOutage(error)) throw error;
      this.report(error);
    } finally {
      if (!this.#isRemoved || this.#returning !== undefined) await this.fail();
    }
  }

  fail(error?: unknown, { retry, retryDelayMs }: FailOptions = {}): Promise<void> {
    if (this.isInterrupted) return this.release();
    const options = { ...(retry !== undefined && { retry }), ...(retryDelayMs !== undefined && { retryDelayMs }) };
    const text =
      error === undefined ? NOT_DONE : errorMessage(error, STORED_ERROR_CHARS_MAX) || 'the error has no message';
    this.#returning ??= this.#returnItem({ kind: 'failed', error: text, ...options });
    return this.#returning;
  }

  release(): Promise<void> {
    this.#returning ??= this.#returnItem({ kind: this.#stop.reason === undefined ? 'released' : 'interrupted' });
    return this.#returning;
  }

  /** Fails the attempt of a job that is still running, and tells the job to stop. */
  abandon(error: Error): Promise<void> {
    this.#returning ??= this.#returnItem({ kind: 'failed', error: errorMessage(error, STORED_ERROR_CHARS_MAX) });
    this.#stop.abort(error);
    return this.#returning;
  }

  /** Returns an item that the application has not seen, as if it had not been claimed. Never rejects. */
  undo(): Promise<void> {
    const { id, token, session, previous } = this.claim;
    this.#returning ??= undoClaim(this.#context, this.#queue.keys, { id, token, session, previous }).then((revision) =>
      this.#end(revision),
    );
    return this.#returning;
  }

  report(error: unknown): void {
    const { id, attempt } = this.claim;
    this.#queue.report(error, { id, attempt });
  }

  get #isClaimed(): boolean {
    return this.claim.session.held() && !this.#isLost && !this.#isRemoved;
  }

  get #lostError(): LostError {
    return this.#stop.reason instanceof LostError ? this.#stop.reason : new LostError('its key was deleted');
  }

  get #description(): string {
    return `item ${this.claim.id} of queue ${this.#queue.name}`;
  }

  #warnOfRepetition(): void {
    // A stopping node has already reported the abort.
    if (this.#isConfirmed || !this.#context.closing.aborted) return;
    this.#context.warnOnce(
      'interrupted job',
      `${this.#description} will run again, because its job has read signal or called held(), and returned after close() had aborted it: call item.done() when the work is complete, throw if it is not, or await worker.close() first`,
    );
  }

  #remove(): Promise<void> {
    if (this.#removing !== undefined) return this.#removing;
    // A new item that reuses the ID must wait for this write, which itself never waits behind new items.
    const turn = this.#context.order.enter([this.#queue.keys.items + this.claim.id]);
    this.#removing = this.#delete().then(
      () => {
        turn.end();
        this.#isRemoved = true;
        this.#end(0);
      },
      (error: unknown) => {
        turn.end();
        this.#removing = undefined;
        throw error;
      },
    );
    return this.#removing;
  }

  /**
   * Deletes the item. If the lease has expired, for example because jobs have blocked the event loop, the work is still
   * recorded unless another consumer has claimed the item since.
   */
  async #delete(): Promise<void> {
    const { keys } = this.#queue;
    const { id, token, session } = this.claim;
    const write = { operations: deletingItem(keys, id), subject: this.#takenKey };
    try {
      const compares = [unchanged(this.#takenKey, token)];
      if ((await commitDeletion(this.#context, { ...write, compares }, session)).succeeded) return;
    } catch (error) {
      if (!(error instanceof LostError)) throw error;
    }
    const late = { ...write, compares: isLatestClaim(keys, id, token) };
    if (session.held() || !(await commitDeletion(this.#context, late)).succeeded) throw this.#lostError;
  }

  /** Returns the item to the queue, or moves it to the list of failed items. Never rejects. */
  async #returnItem(outcome: Outcome): Promise<void> {
    const { session, token } = this.claim;
    // A failed removal is reported to the caller that started it.
    await this.#removing?.catch(() => undefined);
    if (this.#isRemoved) return await this.#restore(outcome);
    try {
      if (this.#isClaimed) return this.#end(await this.#record(outcome));
    } catch (problem) {
      // The attempt has already been counted, so only its back-off and its error message are lost.
      if (!isOutage(problem) && !this.#context.released.aborted) this.report(problem);
    }
    await session.remove(this.#takenKey, token, unchanged(this.#takenKey, token));
    this.#end(0);
  }

  /** Handles a job that ends after its item was removed, which happens if the consumer does not await the job. */
  async #restore(outcome: Outcome): Promise<void> {
    const error = outcome.kind === 'failed' ? outcome.error : undefined;
    const what = `${this.#description} ${error === undefined ? 'was released' : `failed (${error})`}`;
    const report = (rest: string): void => this.report(new WorkFailedError(`${what} after ${rest}`));
    if (this.#isConfirmed) {
      if (error !== undefined && error !== NOT_DONE) report('done() was called, so it is not retried');
      return;
    }
    const result = await this.#record(outcome).then(
      () => 'it was restored',
      (problem: unknown) => `it could not be restored (${errorMessage(problem, STORED_ERROR_CHARS_MAX)})`,
    );
    report(`it had been marked as done automatically, and ${result}: await each job, or use work() with concurrency`);
  }

  async #record(outcome: Outcome): Promise<Revision> {
    const claimed = { ...this.claim.log, ...sizeHint(this.claim.value) };
    if (outcome.kind === 'failed') {
      const log = failedLog(claimed, outcome.error);
      if (outcome.retry === false || log.attempts >= this.#queue.maxAttempts) return await this.#giveUp(log);
      return await this.#delay(outcome.retryDelayMs ?? itemDelayMs(log.attempts, this.#queue), log);
    }
    if (outcome.kind === 'interrupted') return await this.#delay(0, releasedLog(claimed));
    const releases = (claimed.releases ?? 0) + 1;
    const summary = `released ${releases} times in a row`;
    if (releases >= RELEASES_MAX) return await this.#giveUp(failedLog(claimed, `it was ${summary}`));
    if (releases === RELEASES_REPORTED_AT)
      this.report(new WorkFailedError(`${this.#description} was ${summary}, and fails after ${RELEASES_MAX} times`));
    return await this.#delay(delayAfterFailuresMs(releases - IMMEDIATE_RELEASES + 1), {
      ...releasedLog(claimed),
      releases,
    });
  }

  async #giveUp(log: AttemptLog): Promise<Revision> {
    const { keys } = this.#queue;
    const { id, value, token } = this.claim;
    const { attempts, error } = log;
    const summary = formatLog({ attempts, error });
    const movingTo = (name: string): StoreOperation[] => [
      putting(keys.failed + name, value),
      putting(keys.errors + name, summary),
      ...deletingItem(keys, id),
    ];
    try {
      // An earlier dead letter with the same ID must not be overwritten.
      if ((await this.#tryWrite(movingTo(id), [created(keys.failed + id, 0)])) === undefined)
        await this.#write(movingTo(asideName({ id, failedAt: token })));
    } catch (problem) {
      if (!isOutage(problem)) await this.#delay(PARKED_MS, { ...log, isFinal: true });
      throw problem;
    }
    this.report(new WorkFailedError(`gave up on ${this.#description} after attempt ${attempts}: ${error}`));
    return 0;
  }

  async #delay(ms: number, log: AttemptLog): Promise<Revision> {
    const { keys } = this.#queue;
    const { id, value } = this.claim;
    const lease = ms <= 0 ? undefined : await this.#context.grantTimer(ms);
    try {
      return await this.#write([
        lease === undefined ? deleting(this.#takenKey) : putting(this.#takenKey, utf8(BACK_OFF), lease),
        putting(keys.attempts + id, formatLog(log)),
        ...(this.#isRemoved ? [putting(keys.items + id, value)] : []),
      ]);
    } catch (error) {
      if (lease === undefined || !isLeaseNotFound(error)) throw error;
      // The timer expired or was revoked before the write reached the store, so the back-off is over.
      return await this.#delay(0, log);
    }
  }

  async #write(operations: readonly StoreOperation[]): Promise<Revision> {
    const revision = await this.#tryWrite(operations);
    if (revision !== undefined) return revision;
    throw this.#isRemoved ? new LostError('another item has the same ID') : this.#lostError;
  }

  /** Writes only if the claim is unchanged or, for a removed item, if its ID has not been used again. */
  async #tryWrite(
    operations: readonly StoreOperation[],
    conditions: readonly StoreCompare[] = [],
  ): Promise<Revision | undefined> {
    const { keys } = this.#queue;
    const { id, token } = this.claim;
    const compares = [...(this.#isRemoved ? isUnusedId(keys, id) : [unchanged(this.#takenKey, token)]), ...conditions];
    const subject = this.#isRemoved ? keys.items + id : this.#takenKey;
    const { succeeded, revision } = await this.#context.commit({ compares, operations, subject });
    return succeeded ? revision : undefined;
  }

  #lose(error: LostError): void {
    this.#isLost = true;
    this.#stop.abort(error);
    this.#end(0);
  }

  #end(returnedAt: Revision): void {
    this.#onEnd?.(returnedAt);
    this.#onEnd = undefined;
  }
}

export interface FailOptions {
  /** With false, the item is moved to the list of failed items, even if it has attempts left. Default: true. */
  readonly retry?: boolean;
  /**
   * The delay before the next attempt, in milliseconds, of at most 24 hours. A negative delay counts as 0. Default: the
   * queue's back-off.
   */
  readonly retryDelayMs?: number;
}
