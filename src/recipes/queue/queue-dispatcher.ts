/**
 * Claims items for all of a process's consumers of one queue.
 *
 * Processes that all claimed the oldest items would mostly fail. When several consume a queue, each therefore first
 * writes how many items it wants, and then skips the items that earlier requests will get. This only avoids conflicts:
 * the claim itself is what gives an item to one consumer.
 *
 * A watch on a follower lags by several writes. While there is a backlog, a process therefore does not wait for the
 * watch to report its claim. It reads the requests as part of the claim, and skips the unreported ones' items too.
 */
import { abortable, onAbort } from '../../api/abortable.ts';
import { utf8 } from '../../base/bytes.ts';
import { TIMER_MS_MAX } from '../../base/timer-limit.ts';
import { TimedOutError } from '../../client/client-errors.ts';
import type { Revision, StoreOperation } from '../../model/kv/kv.ts';
import type { Timer } from '../../model/ports/timers.ts';
import { LARGE_ITEM_BYTES } from '../../model/workloads/recipe-keys.ts';
import type { Context, WaitOptions } from '../context.ts';
import { LostError, StoreRefusedError, WorkFailedError } from '../errors.ts';
import { type Claim, type ClaimedItem, claimItems, readLogs } from './queue-claims.ts';
import { Delivery, type QueueSettings } from './queue-delivery.ts';
import { type Isolation, isolationOf, suspicionOf } from './queue-isolation.ts';
import { type QueueKeys, queueKeys } from './queue-keys.ts';
import { NO_LOG } from './queue-log.ts';
import { type JobPacer, pacerOf } from './queue-pacer.ts';
import { BATCH_VALUE_BYTES_MAX, SizeEstimate } from './queue-sizes.ts';
import { promoteDueItems, sweepAttemptLogs } from './queue-upkeep.ts';
import { forgetLog, type ListedItem, QueueView } from './queue-view.ts';
import type { Session } from '../session.ts';
import { deleting, isMissingRevision, putting, reading } from '../store/store.ts';
import { Waiting } from '../waiting.ts';

/** A claim takes three of a transaction's operations. */
const CLAIMS_MAX = 32;
/** A process that has not claimed its items after this time is skipped, because it may be paused or dead. */
const RESERVED_MS = 500;
/** The view is reloaded if a change that is known to have happened does not arrive within this time. */
const WATCH_LAG_MS = 2_000;
/** After a slow load, the watch gets twice that time, up to this limit, because reloads would add to an overload. */
const WATCH_LAG_MS_MAX = 30_000;
/** How long the view is kept without consumers. Its watch keeps the process alive. */
const LINGER_MS = 250;
/** After the store has rejected a claim, smaller claims are used for this long. */
const SMALL_CLAIMS_MS = 60_000;
/** Each process leaves delayed items to the one ahead of it for this long. */
const PROMOTION_STAGGER_MS = 50;
const SHORT_JOB_MS_MAX = 20;
/** The longest time for which a claim waits for the consumers that are marking their items as done. */
const REMOVAL_WAIT_MS = RESERVED_MS / 2;
const CLOCK_CHECK_MS = 1_000;
const SWEEP_EVERY_MS = 60_000;
/** Consumers are told why they get no items after this long. */
const HELD_BACK_REPORT_MS = 30_000;

export interface Consumer {
  readonly settings: QueueSettings;
  readonly resolve: (delivery: Delivery) => void;
  readonly reject: (error: unknown) => void;
}

interface Position {
  /** The number of items that are reserved for the processes ahead of this one. */
  reserved: number;
  /** The number of those processes. */
  position: number;
  /** The time after which one of them is skipped. */
  changesInMs: number;
}

export class QueueDispatcher {
  readonly #context: Context;
  readonly #keys: QueueKeys;
  readonly #isolation: Isolation;
  readonly #pacer: JobPacer;
  readonly #consumers: Set<Consumer> = new Set();
  readonly #sizes: SizeEstimate = new SizeEstimate();
  readonly #timerSizes: SizeEstimate = new SizeEstimate();
  /** The IDs of the items that this process has claimed, each with its latest claim. */
  readonly #active: Map<string, Claim> = new Map();
  /** The IDs of the items whose claims are being undone. A new claim would keep the attempt counted. */
  readonly #undoing: Set<string> = new Set();
  /** The consumers whose time is up, and whether the view has been loaded since. */
  readonly #expired: Map<Consumer, boolean> = new Map();
  #view: QueueView | undefined;
  /** The view is out of date until it has reached this revision. */
  #awaited: Revision = 0;
  /** The time that the view took to load. */
  #loadMs = 0;
  /** The session whose request for items is in the store. */
  #wanting: Session | undefined;
  /** Whether the last step skipped an item that must wait for other suspects in this process. */
  #isHeldBack = false;
  /** The time since which consumers have waited for such items, without getting any. */
  #heldBackSince: number | undefined;
  /** Whether the last step found more items than all processes want, or any item if there are no others. */
  #hasBacklog = false;
  #hasReportedDuplicate = false;
  /** Whether the last jobs ended sooner than a write takes. A claim then also requests the items that follow it. */
  #areJobsShort = false;
  #smallClaims = { max: CLAIMS_MAX, until: Number.NEGATIVE_INFINITY };
  #deliveries = 0;
  #sweepAt = Number.NEGATIVE_INFINITY;
  #wake: (() => void) | undefined;

  constructor(context: Context, name: string, onUnused: () => void) {
    this.#context = context;
    this.#keys = queueKeys(context, name);
    this.#isolation = isolationOf(context);
    this.#pacer = pacerOf(context);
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

  async take(settings: QueueSettings, options: WaitOptions): Promise<Delivery> {
    const { signal, timeoutMs = Number.POSITIVE_INFINITY } = options;
    let timer: Timer | undefined;
    let cancelDeadline: (() => void) | undefined;
    try {
      return await abortable<Delivery>(signal, (resolve, reject) => {
        const consumer = { settings, resolve, reject };
        const expire = (): void => {
          this.#expired.set(consumer, false);
          this.#wake?.();
        };
        if (timeoutMs === 0) expire();
        else if (timeoutMs <= TIMER_MS_MAX) timer = this.#context.timers.after(timeoutMs, expire);
        const cancel = this.add(consumer);
        cancelDeadline = new Waiting(this.#context, options).whenOverdue(`queue ${settings.name}`, (error) => {
          cancel();
          reject(error);
        });
        return cancel;
      });
    } finally {
      timer?.cancel();
      cancelDeadline?.();
    }
  }

  /** Reports, once, that `put` has dropped an item whose ID belongs to a job that is running in this process. */
  onDuplicate({ name, report }: QueueSettings, id: string): void {
    const claim = this.#active.get(id);
    if (claim === undefined || this.#hasReportedDuplicate) return;
    this.#hasReportedDuplicate = true;
    const message =
      `put() had no effect, because this process is working on item ${id} of queue ${name}. To run a job again, ` +
      'give it a new ID. If duplicates are expected, use add(), which returns whether the item was added';
    report(new WorkFailedError(message), { id, attempt: claim.attempt });
  }

  get #claimsMax(): number {
    return this.#context.clocks.monotonic() < this.#smallClaims.until ? this.#smallClaims.max : CLAIMS_MAX;
  }

  async #run(onUnused: () => void): Promise<void> {
    const { closing, work } = this.#context;
    const onClosing = (): void => this.#rejectAll(closing.reason);
    const stopListening = onAbort(closing, onClosing);
    const stopWaking = onAbort(work.stopping, () => this.#wake?.());
    while (!closing.aborted) {
      try {
        if (work.stopping.aborted) await this.#standBy();
        else if (this.#consumers.size > 0) await this.#step(await this.#context.session());
        else if (this.#wanting !== undefined) await this.#withdraw(this.#wanting);
        else if (this.#deliveries > 0) await this.#sleep(Number.POSITIVE_INFINITY);
        else if (!(await this.#sleep(LINGER_MS)) && this.#consumers.size === 0) break;
      } catch (error) {
        this.#view?.close();
        this.#view = undefined;
        if (!(error instanceof LostError || isMissingRevision(error))) this.#rejectAll(error);
      }
    }
    stopListening();
    stopWaking();
    onClosing();
    this.#view?.close();
    onUnused();
  }

  /** While the node is stopping, the consumers wait as if the queue were empty. */
  async #standBy(): Promise<void> {
    this.#view?.close();
    this.#view = undefined;
    for (const consumer of this.#expired.keys()) this.#timeOut(consumer);
    // If the withdrawal fails, the request is deleted with the lease.
    if (this.#wanting !== undefined) await this.#withdraw(this.#wanting).catch(() => undefined);
    else await this.#sleep(Number.POSITIVE_INFINITY);
  }

  /** Performs the next request that the consumers need, or waits for a change. */
  async #step(session: Session): Promise<void> {
    const view = this.#view;
    if (this.#consumers.size === 0 || this.#context.work.stopping.aborted) return;
    if (view?.end?.error !== undefined) throw view.end.error;
    if (view === undefined || view.end !== undefined || view.lease !== session.lease) return await this.#load(session);
    if (view.revision < this.#awaited) return await this.#catchUp(view, this.#awaited);
    const unreported = view.countUnreportedWants();
    if (unreported === undefined) return await this.#catchUp(view, view.claimedAt);
    let wanted = this.#claimsMax + unreported;
    for (const { count } of view.wants.values()) wanted += count;
    this.#isHeldBack = false;
    const free = view.free(wanted, this.#mayClaim);
    if (free.length < wanted && !view.hasAllItems) return await view.listMore();
    this.#hasBacklog = free.length >= (view.isShared ? wanted : 1);
    if (!this.#hasBacklog && isBehind(view, view.claimedAt)) return await this.#catchUp(view, view.claimedAt);
    const own = view.wants.get(session.lease);
    const { reserved, position, changesInMs } = this.#findPosition(view, free.length, unreported);
    const staggerMs = this.#expired.size > 0 ? 0 : position * PROMOTION_STAGGER_MS;
    const dueInMs = view.nextDue + staggerMs - this.#context.clocks.wall();
    if (free.length <= reserved) {
      if (dueInMs <= 0) return await this.#promote(view);
      if (free.length === 0 && this.#context.clocks.monotonic() >= this.#sweepAt) return await this.#sweep(view);
      if (this.#expired.size > 0) return await this.#serveExpired(session, view, free);
    }
    if (own === undefined && view.isShared) return await this.#request(session);
    const items = free.slice(reserved, reserved + (own?.count ?? CLAIMS_MAX));
    if (items.length > 0 && (await this.#claim(session, view, items, this.#consumers))) {
      if (dueInMs <= 0) await this.#promote(view);
    } else if (items.length > 0 && this.#expired.size > 0) await this.#serveExpired(session, view, items);
    else {
      this.#reportIfHeldBack();
      const isPolling = Number.isFinite(dueInMs) || this.#isHeldBack;
      const checkInMs = isPolling ? Math.min(dueInMs > 0 ? dueInMs : CLOCK_CHECK_MS, CLOCK_CHECK_MS) : dueInMs;
      await this.#sleep(Math.min(changesInMs, checkInMs));
    }
  }

  #suspicionOf({ log = NO_LOG }: ListedItem): number {
    if (log === NO_LOG) return 0;
    const [first] = this.#consumers;
    return suspicionOf(log.log, first?.settings.maxAttempts ?? Number.POSITIVE_INFINITY);
  }

  readonly #mayClaim = (item: ListedItem): boolean =>
    !this.#undoing.has(item.id) && (this.#expired.size > 0 || this.#admits(this.#suspicionOf(item)));

  #admits(suspicion: number): boolean {
    if (this.#isolation.admits(suspicion)) return true;
    this.#isHeldBack = true;
    this.#isolation.onceChanged(this.#onChange);
    return false;
  }

  #reportIfHeldBack(): void {
    const now = this.#context.clocks.monotonic();
    const [first] = this.#consumers;
    this.#heldBackSince = this.#isHeldBack ? (this.#heldBackSince ?? now) : undefined;
    if (first === undefined || now - (this.#heldBackSince ?? now) < HELD_BACK_REPORT_MS) return;
    const message =
      `items of queue ${first.settings.name} are waiting for another job in this process: they were interrupted by a ` +
      'crash or a lost lease, and such jobs run separately if that happens repeatedly';
    this.#reportStall(new WorkFailedError(message));
  }

  readonly #onChange = (): void => {
    if (this.#consumers.size > 0) this.#wake?.();
  };

  async #load(session: Session): Promise<void> {
    this.#view?.close();
    this.#awaited = 0;
    for (const consumer of this.#expired.keys()) this.#expired.set(consumer, true);
    const startedAt = this.#context.clocks.monotonic();
    this.#view = new QueueView(this.#context, this.#keys, session.lease);
    await this.#view.open(this.#onChange, (error) => this.#reportStall(error));
    this.#loadMs = this.#context.clocks.monotonic() - startedAt;
  }

  async #catchUp(view: QueueView, awaited: Revision): Promise<void> {
    const { clocks, closing } = this.#context;
    const until = clocks.monotonic() + Math.min(Math.max(WATCH_LAG_MS, 2 * this.#loadMs), WATCH_LAG_MS_MAX);
    while (isBehind(view, awaited) && !closing.aborted && this.#consumers.size > 0)
      if (!(await this.#sleep(Math.max(0, until - clocks.monotonic())))) view.close();
  }

  #findPosition(view: QueueView, free: number, unreported: number): Position {
    const now = this.#context.clocks.monotonic();
    const place = { reserved: unreported, position: 0, changesInMs: Number.POSITIVE_INFINITY };
    for (const [lease, want] of view.wants) {
      // A claim that has not been reported has moved this process's request behind all others.
      if (lease === view.lease && isBehind(view, view.claimedAt)) continue;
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
    if (free.length > 0 && (await this.#claim(session, view, free, this.#expired.keys()))) return;
    for (const [consumer, isViewFresh] of this.#expired) if (isViewFresh) this.#timeOut(consumer);
    if (this.#expired.size > 0) view.close();
  }

  async #request(session: Session): Promise<void> {
    const operations = [this.#putWant(session, this.#consumers.size)];
    const { revision } = await session.write({ compares: [], operations, subject: this.#keys.all });
    this.#wanting = session;
    this.#await(revision);
  }

  /** Requests no more than one claim can take, because a smaller claim shifts the items of the processes behind it. */
  #putWant({ lease }: Session, consumers: number): StoreOperation {
    const count = Math.min(consumers, this.#claimsMax, this.#sizes.batchItems);
    return putting(this.#keys.wants + lease, utf8(`${count}`), lease);
  }

  async #withdraw(session: Session): Promise<void> {
    this.#wanting = undefined;
    await session.commit([], [deleting(this.#keys.wants + session.lease)]);
  }

  /** Tries to claim an item for each consumer. Returns false at once if all items must wait for running jobs. */
  async #claim(
    session: Session,
    view: QueueView,
    free: readonly ListedItem[],
    from: Iterable<Consumer>,
  ): Promise<boolean> {
    const consumers: Consumer[] = [];
    const count = Math.min(free.length, this.#claimsMax);
    for (const consumer of from) if (consumers.push(consumer) >= count) break;
    const items = free.slice(0, consumers.length);
    const chosenAt = view.revision;
    const sentAt = this.#context.clocks.monotonic();
    const expectsLogs = this.#sizes.bytes > LARGE_ITEM_BYTES && this.#sizes.isMeasured;
    const readsLogs = items.some(({ hasLog, log }) => log === undefined && (hasLog || expectsLogs));
    if (readsLogs) await readLogs(this.#context, this.#keys, items);
    const chosen = this.#choose(items, consumers);
    if (chosen.length === 0) return readsLogs;
    const keys = this.#keys;
    const looksAhead = view.isShared && this.#areJobsShort;
    const rest = view.isShared ? this.#consumers.size - (looksAhead ? 0 : chosen.length) : 0;
    const withdrawal = view.wants.has(session.lease) ? [deleting(keys.wants + session.lease)] : [];
    const also = rest > 0 ? [this.#putWant(session, rest)] : withdrawal;
    // If the items are too large or must wait, other processes do not claim as many as they have requested either.
    const readsWants = this.#hasBacklog && chosen.length === items.length && (rest > 0 || !view.isShared);
    if (readsWants) also.push({ kind: 'range', ...reading({ prefix: keys.wants }) });
    const allowClose = this.#context.keepOpen(() => undefined);
    try {
      const claimed = await claimItems(this.#context, { session, keys, chosen, also, onUndo: this.#onUndo });
      if (claimed === undefined) {
        // Either an item has an attempt log, or the queue has changed.
        for (const item of items) forgetLog(item);
        this.#await(Math.max(view.claimedAt, readsLogs ? chosenAt + 1 : 0));
        return true;
      }
      this.#sizes.observe(claimed.claims.map((claim) => claim?.value.length ?? 0));
      this.#wanting = rest > 0 ? session : undefined;
      const wants = claimed.last?.kind === 'range' ? claimed.last.kvs : undefined;
      view.onClaimed(
        chosen.map(({ item }) => item),
        claimed.revision,
        wants,
      );
      // If the next items are known, their claim can share a transaction with these items' acknowledgements.
      if (looksAhead && view.countUnreportedWants() === undefined) await this.#catchUp(view, claimed.revision);
      const writeMs = this.#context.clocks.monotonic() - sentAt;
      const unserved = Math.max(0, this.#consumers.size - chosen.length);
      const deliveries: Delivery[] = [];
      const starts = claimed.claims.map((claim, at) => {
        if (claim === undefined) return undefined;
        const consumer = consumers[at] as Consumer;
        const delivery = this.#newDelivery(claim, consumer);
        deliveries.push(delivery);
        return this.#deliver(delivery, consumer);
      });
      // The additional turn lets the last job ask for its next item, if it is short.
      await Promise.all([...starts, this.#pacer.turn()]);
      if (view.isShared) await this.#awaitConsumers(deliveries, unserved, writeMs);
      this.#areJobsShort = (unserved === 0 || this.#hasBacklog) && this.#consumers.size > unserved;
    } catch (error) {
      if (!(error instanceof StoreRefusedError)) this.#sizes.assumeLarge();
      // The store may have lower limits than etcd's defaults, or little free space.
      if (!(error instanceof StoreRefusedError) || chosen.length === 1) throw error;
      this.#smallClaims = { max: chosen.length >> 1, until: this.#context.clocks.monotonic() + SMALL_CLAIMS_MS };
    } finally {
      allowClose();
    }
    return true;
  }

  /** Lets the consumers that have just got items ask for more, before the request for items is changed or withdrawn. */
  async #awaitConsumers(deliveries: readonly Delivery[], unserved: number, writeMs: number): Promise<void> {
    if (this.#consumers.size === 0) await this.#sleep(Math.min(writeMs, SHORT_JOB_MS_MAX));
    const removals = deliveries.flatMap(({ removal }) => removal ?? []);
    if (this.#consumers.size >= unserved + removals.length || this.#expired.size > 0) return;
    // A worker asks as soon as its job has ended, but a loop around `take` only after `done` has resolved.
    await this.#context.awaitAll(removals, Math.min(REMOVAL_WAIT_MS, SHORT_JOB_MS_MAX + 2 * writeMs));
    await this.#pacer.turn();
  }

  /** Returns the items that fit in one claim and may start now. Each has a seat, which the claim takes over. */
  #choose(items: readonly ListedItem[], consumers: readonly Consumer[]): ClaimedItem[] {
    const chosen: ClaimedItem[] = [];
    let bytes = 0;
    for (const item of items) {
      const consumer = consumers[chosen.length] as Consumer;
      const { log: previous = NO_LOG } = item;
      const { maxAttempts } = consumer.settings;
      bytes += item.bytes ?? previous.log.bytes ?? this.#sizes.bytes;
      if (bytes > BATCH_VALUE_BYTES_MAX && chosen.length > 0) break;
      const suspicion = this.#suspicionOf(item);
      // A call that must not wait any longer would otherwise time out on a queue that has items.
      if (this.#expired.has(consumer) || this.#admits(suspicion))
        chosen.push({ item, previous, maxAttempts, seat: this.#isolation.enter(suspicion) });
    }
    return chosen;
  }

  #newDelivery(claim: Claim, { settings }: Consumer): Delivery {
    const { id } = claim;
    this.#deliveries += 1;
    this.#active.set(id, claim);
    return new Delivery(this.#context, settings, claim, (returnedAt) => {
      this.#deliveries -= 1;
      if (this.#active.get(id) === claim) this.#active.delete(id);
      this.#await(returnedAt);
      if (this.#deliveries === 0 && this.#consumers.size === 0) this.#wake?.();
    });
  }

  /** Resolves when the consumer has received the item, or when the item has been given up or returned instead. */
  async #deliver(delivery: Delivery, consumer: Consumer): Promise<void> {
    const { id, finalError, session } = delivery.claim;
    if (finalError !== undefined) return await delivery.fail(finalError, { retry: false });
    await this.#pacer.turn();
    // After a pause, another process may already have completed the item.
    if (session.held() && this.#remove(consumer)) consumer.resolve(delivery);
    else this.#onUndo(id, delivery.undo());
  }

  readonly #onUndo = (id: string, undoing: Promise<unknown>): void => {
    this.#undoing.add(id);
    void undoing.then(() => {
      this.#undoing.delete(id);
      this.#onChange();
    });
  };

  async #promote(view: QueueView): Promise<void> {
    view.nextDue = Number.POSITIVE_INFINITY;
    const promotion = promoteDueItems(this.#context, this.#keys, this.#timerSizes);
    const { nextDue, revision } = await promotion.catch((error: unknown) => {
      if (!(error instanceof StoreRefusedError)) throw error;
      // The store may be full, which consuming the other items can fix.
      this.#reportStall(error);
      return { nextDue: this.#context.clocks.wall() + CLOCK_CHECK_MS, revision: 0 };
    });
    view.nextDue = Math.min(view.nextDue, nextDue);
    this.#await(revision);
  }

  #reportStall(error: unknown): void {
    for (const settings of new Set([...this.#consumers].map(({ settings }) => settings))) settings.reportStall(error);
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
    this.#heldBackSince = undefined;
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

/** Returns true if the view is still open and has not reached `revision`. */
function isBehind(view: QueueView, revision: number): boolean {
  return view.revision < revision && view.end === undefined;
}
