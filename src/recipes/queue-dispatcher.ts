/**
 * Claims items for all of a process's consumers of one queue.
 *
 * Processes that all claimed the oldest items would mostly fail. When several consume a queue, each therefore first
 * writes how many items it wants, and then skips the items that earlier requests will get. This only avoids conflicts:
 * the claim itself is what gives an item to one consumer.
 */
import { abortable } from '../api/abortable.ts';
import { utf8 } from '../base/bytes.ts';
import { TIMER_MS_MAX } from '../base/timer-limit.ts';
import { TimedOutError } from '../client/client-errors.ts';
import type { Revision, StoreOperation } from '../model/kv.ts';
import type { Timer } from '../model/ports/timers.ts';
import type { Context } from './context.ts';
import { LostError, StoreRefusedError } from './errors.ts';
import { claimItems } from './queue-claims.ts';
import { type Claim, Delivery, type QueueSettings } from './queue-delivery.ts';
import { type QueueKeys, queueKeys } from './queue-keys.ts';
import { promoteDueItems, sweepAttemptLogs } from './queue-upkeep.ts';
import { type ListedItem, QueueView } from './queue-view.ts';
import type { Session } from './session.ts';
import { deleting, isMissingRevision, putting } from './store.ts';
import type { WaitOptions } from './waiting.ts';

/** A claim takes three of a transaction's operations. */
const CLAIMS_MAX = 32;
/** A process that has not claimed its items after this time is skipped, because it may be paused or dead. */
const RESERVED_MS = 500;
/** The view is reloaded if a change that is known to have happened does not arrive within this time. */
const WATCH_LAG_MS_MAX = 2_000;
/** How long the view is kept without consumers. Its watch keeps the process alive. */
const LINGER_MS = 250;
/** The time allowed for a last look at the store after a wait has timed out. */
const LAST_LOOK_MS = 250;
/** Each process leaves delayed items to the one ahead of it for this long. */
const PROMOTION_STAGGER_MS = 50;
const SHORT_JOB_MS_MAX = 20;
const CLOCK_CHECK_MS = 1_000;
const SWEEP_EVERY_MS = 60_000;

export interface Consumer {
  readonly settings: QueueSettings;
  readonly resolve: (delivery: Delivery) => void;
  readonly reject: (error: unknown) => void;
}

export class QueueDispatcher {
  readonly #context: Context;
  readonly #keys: QueueKeys;
  readonly #consumers: Set<Consumer> = new Set();
  /** The consumers whose time is up, and whether the view has been loaded since. */
  readonly #expired: Map<Consumer, boolean> = new Map();
  #view: QueueView | undefined;
  /** The view is out of date until it has reached this revision. */
  #awaited: Revision = 0;
  /** The session whose request for items is in the store. */
  #wanting: Session | undefined;
  /** Whether the dispatcher has found nothing to claim, and has not claimed anything since. */
  #isStarved = false;
  /** Whether the last jobs ended sooner than a write takes. A claim then also requests the items that follow it. */
  #areJobsShort = false;
  #claimsMax = CLAIMS_MAX;
  #deliveries = 0;
  #sweepAt = Number.NEGATIVE_INFINITY;
  #wake: (() => void) | undefined;

  constructor(context: Context, name: string, onUnused: () => void) {
    this.#context = context;
    this.#keys = queueKeys(context, name);
    queueMicrotask(() => void this.#run(onUnused));
  }

  /** Waits for one item. Returns a function that cancels the wait. */
  add(consumer: Consumer): () => void {
    this.#consumers.add(consumer);
    this.#wake?.();
    return () => {
      if (this.#remove(consumer)) this.#wake?.();
    };
  }

  async take(
    settings: QueueSettings,
    { signal, timeoutMs = Number.POSITIVE_INFINITY }: WaitOptions,
  ): Promise<Delivery> {
    const { timers } = this.#context;
    let timer: Timer | undefined;
    try {
      return await abortable<Delivery>(signal, (resolve, reject) => {
        const consumer = { settings, resolve, reject };
        const expire = (): void => {
          this.#expired.set(consumer, false);
          if (timeoutMs > 0 && this.#isStarved) timer = timers.after(LAST_LOOK_MS, () => this.#timeOut(consumer));
          this.#wake?.();
        };
        if (timeoutMs === 0) expire();
        else if (timeoutMs <= TIMER_MS_MAX) timer = timers.after(timeoutMs, expire);
        return this.add(consumer);
      });
    } finally {
      timer?.cancel();
    }
  }

  async #run(onUnused: () => void): Promise<void> {
    const { closing } = this.#context;
    const onClosing = (): void => this.#rejectAll(closing.reason);
    closing.addEventListener('abort', onClosing);
    while (!closing.aborted) {
      try {
        if (this.#consumers.size > 0) await this.#step(await this.#context.session());
        else if (this.#wanting !== undefined) await this.#withdraw(this.#wanting);
        else if (this.#deliveries > 0) await this.#sleep(Number.POSITIVE_INFINITY);
        else if (!(await this.#sleep(LINGER_MS)) && this.#consumers.size === 0) break;
      } catch (error) {
        this.#view?.close();
        this.#view = undefined;
        if (!(error instanceof LostError || isMissingRevision(error))) this.#rejectAll(error);
      }
    }
    closing.removeEventListener('abort', onClosing);
    onClosing();
    this.#view?.close();
    onUnused();
  }

  /** Performs the next request that the consumers need, or waits for a change. */
  async #step(session: Session): Promise<void> {
    const view = this.#view;
    if (this.#consumers.size === 0) return;
    if (view?.end?.error !== undefined) throw view.end.error;
    if (view === undefined || view.end !== undefined || view.lease !== session.lease) return await this.#load(session);
    if (view.revision < this.#awaited) return await this.#catchUp(view);
    let wanted = this.#claimsMax;
    for (const { count } of view.wants.values()) wanted += count;
    const free = view.free(wanted);
    if (free.length < wanted && !view.hasAllItems) return await view.listMore();
    const own = view.wants.get(session.lease);
    const { reserved, position, changesInMs } = this.#findPlace(view, free.length);
    const staggerMs = this.#expired.size > 0 ? 0 : position * PROMOTION_STAGGER_MS;
    const dueInMs = view.nextDue + staggerMs - this.#context.clocks.wall();
    if (free.length <= reserved) {
      if (dueInMs <= 0) return await this.#promote(view);
      this.#isStarved = true;
      if (free.length === 0 && this.#context.clocks.monotonic() >= this.#sweepAt) return await this.#sweep(view);
      if (this.#expired.size > 0) return await this.#serveExpired(session, view, free);
    }
    if (own === undefined && view.isShared) return await this.#request(session);
    const items = free.slice(reserved, reserved + (own?.count ?? CLAIMS_MAX));
    const checkInMs = Number.isFinite(dueInMs) ? Math.min(dueInMs, CLOCK_CHECK_MS) : dueInMs;
    if (items.length === 0) return void (await this.#sleep(Math.min(changesInMs, checkInMs)));
    const sentAt = this.#context.clocks.monotonic();
    await this.#claim(session, view, items, this.#consumers);
    if (view.isShared) await this.#awaitJobs(this.#context.clocks.monotonic() - sentAt);
    if (dueInMs <= 0) await this.#promote(view);
  }

  /** Gives the running jobs the time of one write to ask for more, before the request for items is withdrawn. */
  async #awaitJobs(writeMs: number): Promise<void> {
    const isBusy = this.#consumers.size === 0;
    if (isBusy) await this.#sleep(Math.min(writeMs, SHORT_JOB_MS_MAX));
    this.#areJobsShort = isBusy && this.#consumers.size > 0;
  }

  async #load(session: Session): Promise<void> {
    this.#view?.close();
    this.#awaited = 0;
    for (const consumer of this.#expired.keys()) this.#expired.set(consumer, true);
    this.#view = new QueueView(this.#context, this.#keys, session.lease);
    await this.#view.open(() => {
      if (this.#consumers.size > 0) this.#wake?.();
    });
  }

  async #catchUp(view: QueueView): Promise<void> {
    const { clocks, closing } = this.#context;
    const until = clocks.monotonic() + WATCH_LAG_MS_MAX;
    const awaited = this.#awaited;
    while (view.revision < awaited && view.end === undefined && !closing.aborted && this.#consumers.size > 0)
      if (!(await this.#sleep(Math.max(0, until - clocks.monotonic())))) view.close();
  }

  /** Returns the number of processes ahead of this one, and the number of items that are reserved for them. */
  #findPlace(view: QueueView, free: number): { reserved: number; position: number; changesInMs: number } {
    const now = this.#context.clocks.monotonic();
    const place = { reserved: 0, position: 0, changesInMs: Number.POSITIVE_INFINITY };
    for (const [lease, want] of view.wants) {
      if (lease === view.lease) break;
      const leftMs = (want.servableSince ?? now) + RESERVED_MS - now;
      if (leftMs <= 0) continue;
      want.servableSince = place.reserved < free ? (want.servableSince ?? now) : undefined;
      if (want.servableSince !== undefined) place.changesInMs = Math.min(place.changesInMs, leftMs);
      place.reserved += want.count;
      place.position += 1;
    }
    return place;
  }

  /** A consumer times out only if a fresh view has no free item, even among those that are reserved. */
  async #serveExpired(session: Session, view: QueueView, free: readonly ListedItem[]): Promise<void> {
    if (free.length > 0) return await this.#claim(session, view, free, this.#expired.keys());
    for (const [consumer, isViewFresh] of this.#expired) if (isViewFresh) this.#timeOut(consumer);
    if (this.#expired.size > 0) view.close();
  }

  async #request(session: Session): Promise<void> {
    const operations = [this.#putWant(session, this.#consumers.size)];
    const { revision } = await session.write({ compares: [], operations, subject: this.#keys.all });
    this.#wanting = session;
    this.#await(revision);
  }

  #putWant({ lease }: Session, count: number): StoreOperation {
    return putting(this.#keys.wants + lease, utf8(`${Math.min(count, this.#claimsMax)}`), lease);
  }

  async #withdraw(session: Session): Promise<void> {
    this.#wanting = undefined;
    await session.commit([], [deleting(this.#keys.wants + session.lease)]);
  }

  async #claim(
    session: Session,
    view: QueueView,
    free: readonly ListedItem[],
    from: Iterable<Consumer>,
  ): Promise<void> {
    const consumers: Consumer[] = [];
    for (const consumer of from) if (consumers.push(consumer) >= Math.min(free.length, this.#claimsMax)) break;
    const items = free.slice(0, consumers.length);
    const keys = this.#keys;
    const looksAhead = view.isShared && this.#areJobsShort;
    const rest = view.isShared ? this.#consumers.size - (looksAhead ? 0 : items.length) : 0;
    const withdrawal = view.wants.has(session.lease) ? [deleting(keys.wants + session.lease)] : [];
    const also = rest > 0 ? [this.#putWant(session, rest)] : withdrawal;
    const [chosenAt, readsLogs] = [view.revision, items.some(({ wasDelivered }) => wasDelivered)];
    const allowClose = this.#context.keepOpen(() => undefined);
    try {
      const claimed = await claimItems(this.#context, { session, keys, items, consumers, also });
      if (claimed === undefined) {
        // Either an item has an attempt log, or the queue has changed.
        for (const item of items) item.wasDelivered = true;
        if (readsLogs) this.#await(chosenAt + 1);
        return;
      }
      this.#isStarved = false;
      this.#wanting = rest > 0 ? session : undefined;
      this.#await(claimed.revision);
      // With a current view, the next claim can share a transaction with these items' acknowledgements.
      if (looksAhead) await this.#catchUp(view);
      await Promise.all(claimed.claims.flatMap((claim, at) => this.#deliver(claim, consumers[at] as Consumer) ?? []));
    } catch (error) {
      // The store may have lower limits than etcd's defaults, or little free space.
      if (!(error instanceof StoreRefusedError) || items.length === 1) throw error;
      this.#claimsMax = items.length >> 1;
    } finally {
      allowClose();
    }
  }

  /** Returns a promise if the item has to be given up instead. */
  #deliver(claim: Claim | undefined, consumer: Consumer): Promise<void> | undefined {
    if (claim === undefined) return undefined;
    this.#deliveries += 1;
    const delivery = new Delivery(this.#context, consumer.settings, claim, this.#onDeliveryEnd);
    if (claim.finalError !== undefined) return delivery.fail(claim.finalError);
    // After a pause, another process may already have completed the item.
    if (!claim.session.held() || !this.#remove(consumer)) return delivery.release();
    consumer.resolve(delivery);
    return undefined;
  }

  readonly #onDeliveryEnd = (returnedAt: Revision): void => {
    this.#deliveries -= 1;
    this.#await(returnedAt);
    if (this.#deliveries === 0 && this.#consumers.size === 0) this.#wake?.();
  };

  async #promote(view: QueueView): Promise<void> {
    view.nextDue = Number.POSITIVE_INFINITY;
    const { nextDue, revision } = await promoteDueItems(this.#context, this.#keys).catch((error: unknown) => {
      if (!(error instanceof StoreRefusedError)) throw error;
      // The store may be full, which consuming the other items can fix.
      const [first] = this.#consumers;
      first?.settings.report(error);
      return { nextDue: this.#context.clocks.wall() + CLOCK_CHECK_MS, revision: 0 };
    });
    view.nextDue = Math.min(view.nextDue, nextDue);
    this.#await(revision);
  }

  async #sweep(view: QueueView): Promise<void> {
    this.#sweepAt = this.#context.clocks.monotonic() + SWEEP_EVERY_MS;
    await sweepAttemptLogs(this.#context, this.#keys, view.taken);
  }

  #await(revision: Revision): void {
    this.#awaited = Math.max(this.#awaited, revision);
  }

  /** Resolves with true when something has changed, and with false after `ms`. */
  #sleep(ms: number): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (hasChanged: boolean): void => {
        this.#wake = undefined;
        timer?.cancel();
        resolve(hasChanged);
      };
      const timer = Number.isFinite(ms) ? this.#context.timers.after(ms, () => end(false)) : undefined;
      this.#wake = () => end(true);
    });
  }

  #remove(consumer: Consumer): boolean {
    this.#expired.delete(consumer);
    return this.#consumers.delete(consumer);
  }

  #timeOut(consumer: Consumer): void {
    this.#remove(consumer);
    consumer.reject(new TimedOutError(`no item arrived in queue ${consumer.settings.name} in time`));
    this.#wake?.();
  }

  #rejectAll(error: unknown): void {
    for (const consumer of [...this.#consumers]) if (this.#remove(consumer)) consumer.reject(error);
    this.#wake?.();
  }
}
