/** A lease of this process at the store, kept alive, and all that hangs on it. */
import { setMaxListeners } from 'node:events';
import { binaryText, EMPTY_BYTES, utf8 } from '../base/bytes.ts';
import { OutcomeUnknownError } from '../api/handle-errors.ts';
import type { KvResult, LeaseId, Revision, StoreCompare, StoreOperation, StoreTransaction } from '../model/kv.ts';
import { timersOf } from '../api/timers-of.ts';
import type { Timer, Timers } from '../model/ports/timers.ts';
import { LostError, StoreRefusedError } from './errors.ts';
import { type Clocks, LeaseClock } from './lease-clock.ts';
import { SessionAudit } from './session-audit.ts';
import { created, deleting, putting, reading, type Store, type TxnAnswer, unchanged } from './store.ts';

/** The lease is renewed when this part of its time has passed. */
const RENEW_AFTER = 1 / 3;
/** Time between two tries to reach the store, for what must be tried until the lease is over. */
const AGAIN_MS = 250;
/** Each may take what is left of the lease. */
const WRITE_TRIES = 3;
const NO_LEASE_TEXT = /requested lease not found/;

export interface SessionParts {
  readonly store: Store;
  readonly clocks: Clocks;
  /** Default: those of the process. */
  readonly timers?: Timers | undefined;
  readonly lease: LeaseId;
  /** Prefix of the keys by which repeated writes are recognized. */
  readonly lanes: string;
}

/** A key that numbers the writes: each one changes it, so that a repeated or late copy of a write finds it changed and does nothing. */
interface Lane {
  readonly key: string;
  revision: Revision;
}

export interface Committed {
  /** False: a compare was false, and nothing changed. */
  readonly succeeded: boolean;
  /** Of the write. */
  readonly revision: Revision;
  /** Of the operations; empty when only an earlier, unanswered attempt of the write has succeeded. */
  readonly results: readonly KvResult[];
}

export class Session {
  readonly lease: LeaseId;
  readonly #parts: SessionParts;
  readonly #clock: LeaseClock;
  readonly #lost: AbortController = manyListeners(new AbortController());
  /** By key: called when the store has the key no more. */
  readonly #keys: Map<string, (error: LostError) => void> = new Map();
  readonly #lanes: Lane[] = [];
  readonly #audit: SessionAudit = new SessionAudit();
  #isAuditing = false;
  #keyCount = 0;
  /** Free ones below the count. */
  readonly #numbers: number[] = [];
  #numberCount = 0;
  #renewal: Timer | undefined;
  #end: Timer | undefined;

  /** Rejects when the store cannot be reached or refuses. */
  static async open(parts: SessionParts, ttlSeconds: number): Promise<Session> {
    const clock = new LeaseClock(parts.clocks);
    const asked = clock.now();
    const granted = await parts.store.grant(parts.lease, ttlSeconds);
    clock.renewed(asked, granted);
    return new Session(parts, clock, granted);
  }

  private constructor(parts: SessionParts, clock: LeaseClock, ttlSeconds: number) {
    this.#parts = parts;
    this.lease = parts.lease;
    this.#clock = clock;
    this.#renewLater(this.#untilRenewal(ttlSeconds));
    this.#watchEnd();
  }

  /** Fires with a {@link LostError} when the lease is over. */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  /** Whether the lease lasts at this moment. Once false, it stays so. */
  held(): boolean {
    if (this.#lost.signal.aborted) return false;
    if (this.#clock.remainingMs() > 0) return true;
    this.#lose('the lease expired: the store did not respond, or this process was blocked, for too long');
    return false;
  }

  /** A number that no other place in a line has now. They are used again: each new key costs etcd time until its history is compacted. */
  takeNumber(): number {
    const free = this.#numbers.pop();
    if (free !== undefined) return free;
    this.#numberCount += 1;
    return this.#numberCount;
  }

  giveNumber(number: number): void {
    this.#numbers.push(number);
  }

  /** A key that nobody else uses, ever. */
  newKey(prefix: string): string {
    this.#keyCount += 1;
    return `${prefix}${this.lease}-${this.#keyCount}`;
  }

  /**
   * Writes once, however often the request must be repeated. Rejects with a {@link LostError} when the lease was over before: then
   * nothing has changed; with an OutcomeUnknownError when there was no answer: then no key of it stays on the lease.
   */
  async commit(compares: readonly StoreCompare[], operations: readonly StoreOperation[]): Promise<Committed> {
    if (!this.held()) throw this.#reason;
    const lane = this.#lanes.pop() ?? { key: this.newKey(this.#parts.lanes), revision: 0 };
    const transaction: StoreTransaction = {
      kind: 'txn',
      compares: [unchanged(lane.key, lane.revision), ...compares],
      success: [...operations, putting(lane.key, EMPTY_BYTES, this.lease)],
      failure: [{ kind: 'range', ...reading(lane.key) }],
    };
    // After an error the lane is not used again, since a late copy of the write may still arrive.
    const makesKey = operations.some((one) => one.kind === 'put' && one.lease === this.lease);
    const answer = await this.#untilAnswered(transaction, makesKey);
    const { succeeded, results, isRepeated } = answer;
    const revision = succeeded ? answer.revision : revisionIn(results);
    // The compares failed because an earlier copy of this write had succeeded, because the lane is gone with the lease, or because it was restored.
    const isOther = !succeeded && revision !== lane.revision;
    if (isOther && revision < lane.revision) {
      this.#lose(revision === 0 ? GONE : RESTORED);
      throw isRepeated ? new OutcomeUnknownError('the lease ended while the write was being retried') : this.#reason;
    }
    lane.revision = revision;
    this.#audit.wrote(lane.key, revision);
    this.#lanes.push(lane);
    return { succeeded: succeeded || isOther, revision, results: succeeded ? results : [] };
  }

  /** Tells when somebody else deletes the key, with the next renewal of the lease. Returns the function that ends this. */
  guard(key: string, onGone: (error: LostError) => void): () => void {
    const name = binaryText(utf8(key));
    this.#keys.set(name, onGone);
    this.#end?.keepAlive(true);
    return () => {
      this.#keys.delete(name);
      if (this.#keys.size === 0) this.#end?.keepAlive(false);
    };
  }

  /** Resolves when the key that was created at this revision is gone: deleted, or with the lease. Tries until then. */
  async remove(
    key: string,
    createRevision: Revision,
    only: StoreCompare = created(key, createRevision),
  ): Promise<void> {
    const transaction = {
      kind: 'txn',
      compares: [only],
      success: [deleting(key)],
      failure: [],
    } as const;
    while (this.held()) {
      try {
        const { succeeded } = await this.#parts.store.txn(transaction, Math.max(1, this.#clock.remainingMs()));
        if (succeeded) this.#audit.deleted(key, createRevision);
        return;
      } catch {
        // Nobody answers, or the store has no space or no leader: without renewals the lease will end.
        await new Promise<void>((resolve) => {
          timersOf(this.#parts).after(AGAIN_MS, resolve);
        });
      }
    }
  }

  /** Fires the signal, awaits `beforeRevoke`, and revokes the lease, which deletes the keys that are attached to it. */
  async close(beforeRevoke?: () => Promise<void>): Promise<void> {
    if (this.signal.aborted) return;
    this.#stop(new LostError('the coordination was closed'));
    await beforeRevoke?.();
    // When nobody answers, the lease ends by itself.
    await this.#parts.store.revoke(this.lease).catch(() => undefined);
  }

  get #reason(): LostError {
    return this.signal.reason as LostError;
  }

  /**
   * A key that a write may have made would stand in the way of others for as long as the lease is renewed. So a write without an answer is repeated, and
   * when that does not clear it up, the lease is given up.
   */
  async #untilAnswered(transaction: StoreTransaction, makesKey: boolean): Promise<TxnAnswer> {
    let doubt: OutcomeUnknownError | undefined;
    for (let tries = 1; ; tries++) {
      try {
        const answer = await this.#parts.store.txn(transaction, Math.max(1, this.#clock.remainingMs()));
        return doubt === undefined ? answer : { ...answer, isRepeated: true };
      } catch (error) {
        if (error instanceof OutcomeUnknownError) doubt = error;
        const isRefused = error instanceof StoreRefusedError;
        const isGone = isRefused && NO_LEASE_TEXT.test(error.message);
        if (isGone) this.#lose(GONE);
        if (doubt === undefined) throw isGone ? this.#reason : error;
        if (this.held() && !isRefused && tries < WRITE_TRIES) continue;
        if (makesKey)
          this.#lose(`the lease was abandoned because a write attached to it has an unknown outcome: ${doubt.message}`);
        throw doubt;
      }
    }
  }

  /** Counted from the last request, not from its answer, which may have taken most of the lease. */
  #untilRenewal(ttlSeconds: number): number {
    return Math.max(0, this.#clock.remainingMs() - ttlSeconds * 1_000 * (1 - RENEW_AFTER));
  }

  #renewLater(ms: number): void {
    this.#renewal = timersOf(this.#parts).after(ms, () => void this.#renew());
    this.#renewal.keepAlive(false);
  }

  async #renew(): Promise<void> {
    const { store } = this.#parts;
    const asked = this.#clock.now();
    try {
      const ttlSeconds = await store.renew(this.lease, Math.max(1, this.#clock.remainingMs()));
      if (!this.held()) return;
      if (ttlSeconds === 0) return this.#lose(GONE);
      this.#clock.renewed(asked, ttlSeconds);
      this.#renewLater(this.#untilRenewal(ttlSeconds));
      if (!this.#isAuditing) void this.#auditKeys();
    } catch {
      // Why does not matter: either a later try succeeds, or the lease ends.
      if (this.held()) this.#renewLater(AGAIN_MS);
    }
  }

  /** Beside the renewals, so that a slow read does not cost the lease. */
  async #auditKeys(): Promise<void> {
    const { store } = this.#parts;
    const guarded = [...this.#keys];
    this.#isAuditing = true;
    try {
      if (await this.#audit.hasLostWrites(store)) this.#lose(RESTORED);
      else if (guarded.length > 0) this.#compare(guarded, await store.keysOf(this.lease));
    } catch {
      // The audit is repeated after the next renewal.
    }
    this.#isAuditing = false;
  }

  #compare(guarded: readonly (readonly [string, (error: LostError) => void])[], there: readonly Uint8Array[]): void {
    const names = new Set(there.map(binaryText));
    for (const [name, onGone] of guarded)
      if (!names.has(name) && this.#keys.get(name) === onGone) onGone(new LostError('its key was deleted'));
  }

  #watchEnd(): void {
    const timers = timersOf(this.#parts);
    this.#end = timers.after(Math.max(1, Math.ceil(this.#clock.remainingMs())), () =>
      // After a blocked event loop, an answer of the store may wait in a socket: it is read first.
      timers.soon(() => {
        if (this.held()) this.#watchEnd();
      }),
    );
    if (this.#keys.size === 0) this.#end.keepAlive(false);
  }

  #lose(why: string): void {
    if (this.signal.aborted) return;
    this.#stop(new LostError(why));
    // So that others need not wait for the lease to end at the store, which may last longer there. It ends without this, too.
    this.#parts.store.revoke(this.lease).catch(() => undefined);
  }

  #stop(error: LostError): void {
    this.#renewal?.cancel();
    this.#end?.cancel();
    this.#lost.abort(error);
  }
}

/** When the key that was read was last written; 0: it does not exist. */
function revisionIn([found]: readonly KvResult[]): Revision {
  return found?.kind === 'range' ? (found.kvs[0]?.modRevision ?? 0) : 0;
}

const RESTORED = 'the store has lost writes of this process: it was restored from a backup, or their keys were deleted';
const GONE = 'the store expired or revoked the lease';

/** Each lock listens to its session, and a process may have thousands. */
export function manyListeners(controller: AbortController): AbortController {
  setMaxListeners(0, controller.signal);
  return controller;
}
