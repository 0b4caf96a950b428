/** A session keeps one of this process's leases alive, and manages everything that is attached to it. */
import { setMaxListeners } from 'node:events';
import { sleep } from '../api/abortable.ts';
import { withoutContext } from '../io/no-context.ts';
import type { LeaseId, Revision, StoreCompare, StoreOperation } from '../model/kv/kv.ts';
import { timersOf } from '../api/timers-of.ts';
import type { Timer, Timers } from '../model/ports/timers.ts';
import { LostError, StoreRefusedError } from './errors.ts';
import { type Clocks, LeaseClock } from './lease-clock.ts';
import { created, decodeText, deleting, reading, type Store, UNREACHABLE_AFTER_MS } from './store/store.ts';
import type { Committed, Write } from './store/write-batches.ts';
import { GONE, LaneWriter, RESTORED } from './store/lane-writer.ts';
import type { QueuedStore } from './store/queued-store.ts';

/** The lease is renewed when this fraction of its TTL has passed. */
const RENEW_AFTER = 1 / 3;
/** A short lease is renewed earlier, so that what is left of it outlasts an election in the store. */
const ELECTION_MS = 1_800;
/** The delay between attempts for operations that are retried until the lease expires. */
const RETRY_MS = 250;

export interface SessionDependencies {
  readonly store: QueuedStore;
  readonly clocks: Clocks;
  /** The timers to use. Default: the process's timers. */
  readonly timers?: Timers | undefined;
  readonly lease: LeaseId;
  /** The prefix of the keys that are used to detect duplicate writes. */
  readonly lanes: string;
  /** Receives the error if the store refuses to delete a key, which then continues to block other processes. */
  readonly onRefused: (error: StoreRefusedError) => void;
}

interface Guard {
  readonly key: string;
  readonly onLost: (error: LostError) => void;
}

export class Session {
  readonly lease: LeaseId;
  readonly #deps: SessionDependencies;
  readonly #clock: LeaseClock;
  readonly #lost: AbortController = manyListeners(new AbortController());
  readonly #guards: Set<Guard> = new Set();
  readonly #writer: LaneWriter;
  readonly #audit: SessionAudit = new SessionAudit();
  #isAuditing = false;
  #keyCount = 0;
  /** The waiter numbers up to `#numberCount` that are available for reuse. */
  readonly #numbers: number[] = [];
  #numberCount = 0;
  #renewal: Timer | undefined;
  #expiryTimer: Timer | undefined;

  /** Opens a session by granting a lease. Rejects if the store is unreachable or rejects the request. */
  static async open(deps: SessionDependencies, ttlSeconds: number): Promise<Session> {
    const clock = new LeaseClock(deps.clocks);
    const sentAt = clock.now();
    const granted = await deps.store.grant(deps.lease, ttlSeconds);
    clock.renewed(sentAt, granted);
    // A grant that waited for a quorum may leave too little of the TTL for the caller's first lock or job. No key is
    // attached yet, so it is safe to continue even if the lease expires on this process's clock during the renewal.
    if (untilRenewal(clock, granted) === 0) {
      const renewalSentAt = clock.now();
      clock.renewed(renewalSentAt, await deps.store.renew(deps.lease, UNREACHABLE_AFTER_MS));
    }
    return withoutContext(() => new Session(deps, clock, granted));
  }

  private constructor(deps: SessionDependencies, clock: LeaseClock, ttlSeconds: number) {
    this.#deps = deps;
    this.lease = deps.lease;
    this.#clock = clock;
    this.#writer = new LaneWriter(deps.store.transport, timersOf(deps), {
      id: deps.lease,
      signal: this.signal,
      held: () => this.held(),
      remainingMs: () => clock.remainingMs(),
      lose: (why) => this.#lose(why),
      newLane: () => this.newKey(deps.lanes),
      onWritten: (key, revision) => this.#audit.wrote(key, revision),
    });
    this.#renewLater(untilRenewal(clock, ttlSeconds));
    this.#watchExpiry();
  }

  /** Aborted with a {@link LostError} when the lease is lost. */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  /** Returns true if the lease is still valid. Once it has returned false, it never returns true again. */
  held(): boolean {
    if (this.#lost.signal.aborted) return false;
    if (this.#clock.remainingMs() > 0) return true;
    this.#lose('the lease expired: the store was unresponsive or this process was blocked for too long');
    return false;
  }

  /**
   * Returns a number that none of this session's other waiters is using. Numbers are reused because each new key slows
   * etcd down until its history is compacted.
   */
  takeNumber(): number {
    const free = this.#numbers.pop();
    if (free !== undefined) return free;
    this.#numberCount += 1;
    return this.#numberCount;
  }

  giveNumber(number: number): void {
    this.#numbers.push(number);
  }

  /** Returns a key that is unique and never reused. */
  newKey(prefix: string): string {
    this.#keyCount += 1;
    return `${prefix}${this.lease}-${this.#keyCount}`;
  }

  /**
   * Applies a write at most once, regardless of how often the request is retried. Rejects with a {@link LostError} if
   * the lease was lost before the write, in which case nothing has changed. Rejects with an `OutcomeUnknownError` if
   * there was no response, in which case none of the write's keys remains attached to the lease. If the write's timer
   * expires before the write is applied, it rejects with the store's refusal.
   */
  write(write: Write): Promise<Committed> {
    return this.#deps.store.write(write, this.#writer);
  }

  /** Like {@link write}, for a write that gets its own transaction. */
  commit(compares: readonly StoreCompare[], operations: readonly StoreOperation[]): Promise<Committed> {
    return this.write({ compares, operations });
  }

  /**
   * Calls `onLost` when the lease is lost, or if another client deletes the key, which is detected at the next lease
   * renewal. Returns a function that stops the monitoring.
   */
  guard(key: string, onLost: (error: LostError) => void): () => void {
    const guard = { key, onLost };
    if (this.#guards.add(guard).size === 1) this.#expiryTimer?.keepAlive(true);
    return () => {
      this.#guards.delete(guard);
      if (this.#guards.size === 0) this.#expiryTimer?.keepAlive(false);
    };
  }

  /**
   * Deletes the key that was created at the given revision. It retries until the key has been deleted or has expired
   * with the lease.
   */
  async remove(
    key: string,
    createRevision: Revision,
    only: StoreCompare = created(key, createRevision),
  ): Promise<void> {
    const write = { compares: [only], operations: [deleting(key)], subject: key, isIdempotent: true };
    while (this.held()) {
      try {
        const { succeeded } = await this.write(write);
        if (succeeded) this.#audit.deleted(key, createRevision);
        return;
      } catch (error) {
        // During an outage, renewals fail too, so the lease will expire.
        if (error instanceof StoreRefusedError) this.#deps.onRefused(error);
        await sleep(RETRY_MS, undefined, timersOf(this.#deps));
      }
    }
  }

  /**
   * Aborts the signal, awaits `beforeRevoke`, and revokes the lease, which deletes the keys that are attached to it.
   */
  async close(beforeRevoke?: () => Promise<void>): Promise<void> {
    if (this.signal.aborted) return;
    this.#stop(new LostError('the Coordination instance was closed'));
    await beforeRevoke?.();
    // If the store does not respond, the lease expires on its own.
    await this.#deps.store.revoke(this.lease).catch(() => undefined);
  }

  /** A restored cluster may still have the lease, but it is not the cluster that granted the locks. */
  onStoreReplaced(): void {
    this.#lose('the store was restored from a backup, or replaced by another cluster');
  }

  #renewLater(ms: number): void {
    this.#renewal = timersOf(this.#deps).after(ms, () => void this.#renew());
    this.#renewal.keepAlive(false);
  }

  async #renew(): Promise<void> {
    // After a long pause, the timer fires when the lease has already expired.
    if (!this.held()) return;
    const { store } = this.#deps;
    const sentAt = this.#clock.now();
    try {
      const ttlSeconds = await store.renew(this.lease, Math.max(1, this.#clock.remainingMs()));
      if (!this.held()) return;
      if (ttlSeconds === 0) return this.#lose(GONE);
      this.#clock.renewed(sentAt, ttlSeconds);
      this.#renewLater(untilRenewal(this.#clock, ttlSeconds));
      if (!this.#isAuditing) void this.#auditKeys();
    } catch {
      // The cause does not matter, because either a later attempt succeeds or the lease expires.
      if (this.held()) this.#renewLater(RETRY_MS);
    }
  }

  /**
   * Checks that the session's keys still exist. It runs independently of the renewals, so that a slow read cannot cause
   * the lease to expire.
   */
  async #auditKeys(): Promise<void> {
    const { store } = this.#deps;
    const guarded = [...this.#guards];
    this.#isAuditing = true;
    try {
      if (await this.#audit.hasLostWrites(store)) this.#lose(RESTORED);
      else if (guarded.length > 0) this.#compare(guarded, await store.keysOf(this.lease));
    } catch {
      // The audit is repeated after the next renewal.
    }
    this.#isAuditing = false;
  }

  #compare(guarded: readonly Guard[], storedKeys: readonly Uint8Array[]): void {
    const stored = new Set(storedKeys.map(decodeText));
    for (const guard of guarded)
      if (!stored.has(guard.key) && this.#guards.has(guard)) guard.onLost(new LostError('its key was deleted'));
  }

  #watchExpiry(): void {
    const timers = timersOf(this.#deps);
    this.#expiryTimer = timers.after(Math.max(1, Math.ceil(this.#clock.remainingMs())), () =>
      // If the event loop was blocked, the store's response may be waiting in a socket, so let it be read first.
      timers.soon(() => {
        if (this.held()) this.#watchExpiry();
      }),
    );
    if (this.#guards.size === 0) this.#expiryTimer.keepAlive(false);
  }

  #lose(why: string): void {
    if (this.signal.aborted) return;
    this.#stop(new LostError(why));
    // Revoke the lease, so that other processes need not wait for it to expire in the store, which may take longer. If
    // this fails, it expires anyway.
    this.#deps.store.revoke(this.lease).catch(() => undefined);
  }

  #stop(error: LostError): void {
    this.#renewal?.cancel();
    this.#expiryTimer?.cancel();
    this.#lost.abort(error);
    for (const { onLost } of this.#guards) onLost(error);
  }
}

/**
 * Returns the time until the next renewal. It is measured from the last request rather than from its response, which
 * may have taken most of the TTL.
 */
function untilRenewal(clock: LeaseClock, ttlSeconds: number): number {
  const ttlMs = ttlSeconds * 1_000;
  const leftMs = Math.max(ttlMs * (1 - RENEW_AFTER), Math.min(ELECTION_MS, ttlMs - RETRY_MS));
  return Math.max(0, clock.remainingMs() - leftMs);
}

/**
 * Removes the listener limit, because thousands of waiting calls may listen to one signal.
 */
export function manyListeners(controller: AbortController): AbortController {
  setMaxListeners(0, controller.signal);
  return controller;
}

interface AuditedWrite {
  readonly key: string;
  readonly revision: Revision;
}

/**
 * Detects when the store has lost a session's writes. A restored backup contains the leases that existed when it was
 * taken, so a renewal can succeed even though newer keys are missing and released keys have reappeared. Those keys
 * would block other processes for as long as the lease is renewed. It is enough to check the latest write, because if
 * any write was lost, the latest one was lost too.
 */
class SessionAudit {
  #written: AuditedWrite | undefined;
  #deleted: AuditedWrite | undefined;

  /** Records a write to a key that exists until the lease expires or is revoked. */
  wrote(key: string, revision: Revision): void {
    if (revision > (this.#written?.revision ?? 0)) this.#written = { key, revision };
  }

  deleted(key: string, createRevision: Revision): void {
    this.#deleted = { key, revision: createRevision };
  }

  async hasLostWrites(store: Store): Promise<boolean> {
    const written = this.#written;
    const deleted = this.#deleted;
    const find = async (write: AuditedWrite | undefined) =>
      write && (await store.read(reading(write.key, { keysOnly: true }))).kvs[0];
    const [lane, returned] = await Promise.all([find(written), find(deleted)]);
    if (written !== undefined && (lane?.modRevision ?? 0) < written.revision) return true;
    return returned !== undefined && returned.createRevision === deleted?.revision;
  }
}
