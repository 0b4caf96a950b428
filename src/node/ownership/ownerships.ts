/**
 * Tracks the ownerships that the application holds, and notifies it when they end (ownership.md section 9). It
 * runs in the application's thread. If the node has its own thread, events arrive later than the results of `owns`, so
 * a signal may be aborted although the shard is served again. The next call to `owns` then returns a new ownership.
 */
import { setMaxListeners } from 'node:events';
import { sleep } from '../../api/abortable.ts';
import { applicationErrorReporter, callHook } from '../../api/application-errors.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { HostedOwnerships } from '../../api/node-host.ts';
import { timersOf } from '../../api/timers-of.ts';
import { type LogIndex, NO_INDEX, type ShardId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import {
  type AcquireCall,
  HookOverError,
  OwnershipEndedError,
  type ReleaseCall,
  type ShardHooks,
  type ShardLoss,
  splitBySet,
} from '../../model/ports/shard-hooks.ts';
import type { Timer } from '../../model/ports/timers.ts';
import {
  endsResize,
  holdTimeMs,
  layoutOf,
  type Ownership,
  type ShardLayout,
  type ShardMap,
  SLOW_HOLD_MS,
  slotCount,
} from '../../model/shards/shard-map.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import { emitWarning } from '../../io/process-warning.ts';

/** How long free shards wait for held ones. Each part of a release costs the cluster another shard map. */
export const PART_INTERVAL_MS = 100;
/** How long `onRelease` waits for the work on a shard. It is short, because the hook may be what ends a long poll. */
const HOOK_WAIT_MS = 1_000;
/** The interval for checking whether lost shards are served again, where no event reports that. */
export const RESUME_CHECK_MS = 100;
/** Entities accept calls for a held shard during this fraction of a release, so that the last ones can still finish. */
const ENTITY_CALLS_SHARE = 0.6;
/** The interval at which a stop checks for holds that have outlived their ownership. */
const HOLD_POLL_MS = 10;
/** Such a hold is forgotten after this time, because an application does not have to end it. */
const FORGET_HOLD_MS = 10_000;

/** The events after which `owns` may have a different result. */
const CHANGES: ReadonlySet<NodeEvent['kind']> = new Set([
  'shardsStarted',
  'shardsReleasing',
  'shardMapChanged',
  'leaseGained',
  'eventsForgotten',
] as const);
const SHARDS_NAMED_MAX = 5;

interface OwnedSlot {
  readonly shard: ShardId;
  readonly epoch: LogIndex;
}

/** The node that serves the shards. */
export interface OwnershipHost {
  readonly node: Pick<NodeHandle, 'now' | 'timers'>;
  /** Returns the epoch under which the node is serving the shard at this moment, if it is. */
  servedEpoch(slot: ShardId): LogIndex | undefined;
  /** Like `servedEpoch` for a shard that the node has served, but it includes one that is being released. */
  assignedEpoch?(slot: ShardId): LogIndex | undefined;
  isStopping(): boolean;
  /** Returns the current map, if the events that report it can be dropped. */
  map?(): ShardMap | undefined;
  /** Called when the application starts to depend on notifications, by using a signal, a hold or `onLost`. */
  onWatched?(): void;
}

export interface OwnershipObserver {
  /** Called whenever a result of `owns` may have changed. It must not call application code. */
  onChange?(): void;
  /** Default: a process warning. */
  warn?(text: string): void;
}

interface TenureListener {
  onWatched(): void;
  onApplicationHolds(tenure: Tenure, count: number): void;
  onEndedWhileHeld(tenure: Tenure): void;
}

/** One ownership. Its signal is created on first use, because most callers only need the epoch. */
class Tenure {
  readonly ownership: Ownership;
  readonly #listener: TenureListener;
  #controller: AbortController | undefined;
  #ended: OwnershipEndedError | undefined;
  /** The time until which entities accept calls if the application holds the shard. */
  acceptsCallsUntil = Number.POSITIVE_INFINITY;
  /** The number of explicit holds that have ended. */
  finishedCount = 0;
  #holds = 0;
  /** The holds of the application's own code, which includes its tasks. */
  #applicationHolds = 0;
  #taskHolds = 0;
  #onFree: (() => void) | undefined;

  constructor(shard: ShardId, epoch: LogIndex, listener: TenureListener) {
    this.#listener = listener;
    const get = (): AbortSignal => {
      if (this.#controller === undefined) {
        this.#controller = new AbortController();
        // All requests for the shard share this signal.
        setMaxListeners(0, this.#controller.signal);
        if (this.#ended === undefined) listener.onWatched();
        else this.#controller.abort(this.#ended);
      }
      return this.#controller.signal;
    };
    // These are not enumerable, so an ownership can still be compared, logged and cloned as plain data.
    this.ownership = Object.defineProperties(
      { shard, epoch },
      { signal: { get }, hold: { value: () => this.hold('application') } },
    ) as Ownership;
  }

  hold(holder: 'application' | 'task' | 'entity'): () => void {
    const count = (change: 1 | -1): void => {
      this.#holds += change;
      if (holder === 'entity') return;
      if (holder === 'task') this.#taskHolds += change;
      this.#applicationHolds += change;
      this.#listener.onApplicationHolds(this, this.#applicationHolds);
    };
    this.#listener.onWatched();
    let isHeld = true;
    count(1);
    return () => {
      if (!isHeld) return;
      isHeld = false;
      if (holder === 'application') this.finishedCount += 1;
      count(-1);
      if (this.#holds === 0) this.#onFree?.();
    };
  }

  get isHeldByApplication(): boolean {
    return this.#ended === undefined && this.#applicationHolds > 0;
  }

  get hasExplicitHold(): boolean {
    return this.#applicationHolds > this.#taskHolds;
  }

  get isHeld(): boolean {
    return this.#ended === undefined && this.#holds > 0;
  }

  /** Resolves when the last hold or the ownership has ended. Only the latest caller is notified. */
  async whenFree(): Promise<void> {
    if (this.#holds > 0 && this.#ended === undefined) {
      await new Promise<void>((resolve) => {
        this.#onFree = resolve;
      });
    }
  }

  end(error: OwnershipEndedError): void {
    if (this.isHeldByApplication) this.#listener.onEndedWhileHeld(this);
    this.#ended ??= error;
    this.#controller?.abort(error);
    this.#onFree?.();
  }
}

/** A call to `onAcquire`, with the number of its shards that the node still has. */
interface Acquisition {
  readonly controller: AbortController;
  left: number;
  isResolved: boolean;
}

/** The calls to `onRelease` for one release. */
export interface HookProgress {
  /** Whether a call is still running, or is yet to be made. */
  readonly isRunning: boolean;
  /** Resolves when `isRunning` has become false. */
  readonly ended: Promise<void>;
  /** Returns true if the shard's call has not resolved, or has handed over state. */
  needs(slot: ShardId): boolean;
}

/** A release for which `onRelease` has been called. */
interface HookRelease {
  readonly call: ReleaseCall;
  readonly acceptsCallsUntil: number;
  /** The epochs of the shards that are waiting for the hook, or for the application's holds on other shards. */
  waiting: ReadonlyMap<ShardId, LogIndex> | undefined;
}

export class Ownerships implements HostedOwnerships {
  map: ShardMap | undefined;
  readonly #hooks: ShardHooks;
  readonly #observer: OwnershipObserver;
  readonly #tenures: Map<ShardId, Tenure> = new Map();
  /** The tenures in the new numbering during a resize, keyed by their number in it. */
  readonly #nextTenures: Map<ShardId, Tenure> = new Map();
  /** The epoch of each slot that has started and has not been released. It is kept only for `onLost` and `onResume`. */
  readonly #assigned: Map<ShardId, LogIndex> = new Map();
  /** The lost slots that `onResume` reports if they are served again under the same epoch. */
  readonly #lost: Map<ShardId, LogIndex> = new Map();
  readonly #acquisitions: Map<ShardId, Acquisition> = new Map();
  /** The number of calls to `onRelease` that are running for each slot. */
  readonly #runningHooks: Map<ShardId, number> = new Map();
  /** Only the latest one matters, because it has superseded the others. */
  #hookRelease: HookRelease | undefined;
  #layout: ShardLayout = { shardCount: 0 };
  #resumeCheck: Timer | undefined;
  #lapseCheck: Timer | undefined;
  readonly #report: ReportFailure = applicationErrorReporter('FunkNode', undefined);
  #host: OwnershipHost | undefined;
  #hasLease = false;
  /** The tenures that the application holds, including those that have recently ended. */
  readonly #held: Set<Tenure> = new Set();
  readonly #listener: TenureListener = {
    onWatched: () => this.#host?.onWatched?.(),
    onApplicationHolds: (tenure, count) => void (count > 0 ? this.#held.add(tenure) : this.#held.delete(tenure)),
    onEndedWhileHeld: (tenure) => {
      const timer = timersOf(this.#host?.node).after(FORGET_HOLD_MS, () => this.#held.delete(tenure));
      timer.keepAlive(false);
    },
  };

  constructor(hooks: ShardHooks = {}, observer: OwnershipObserver = {}) {
    this.#hooks = hooks;
    this.#observer = observer;
  }

  attach(host: OwnershipHost): void {
    this.#host = host;
    if (this.#reportsLosses) this.#listener.onWatched();
  }

  get #reportsLosses(): boolean {
    return (this.#hooks.onLost ?? this.#hooks.onResume) !== undefined;
  }

  /** Returns true if a resize is in progress, and the slot belongs to the new set. */
  isInNextSet(slot: number): boolean {
    return this.#layout.nextShardCount !== undefined && slot >= this.#layout.shardCount;
  }

  /** Returns the ownership of a shard that the node is serving under `epoch`. */
  of(shard: ShardId, epoch: LogIndex): Ownership {
    return this.#findOrStart(this.#tenures, shard, epoch);
  }

  /** Works like `of`, for a shard in the new numbering during a resize. */
  ofNext(shard: ShardId, epoch: LogIndex): Ownership {
    return this.#findOrStart(this.#nextTenures, shard, epoch);
  }

  hold(ownership: Ownership, holder: 'task' | 'entity'): () => void {
    const tenure = this.#tenures.get(ownership.shard);
    // An ownership that has ended has no release left to delay.
    return tenure?.ownership === ownership ? tenure.hold(holder) : () => undefined;
  }

  isReleaseHookRunning(shard: ShardId): boolean {
    return this.#runningHooks.has(shard);
  }

  isExclusive(ownership: Ownership): boolean {
    const { shard, epoch } = ownership;
    return this.#tenures.get(shard)?.ownership === ownership && this.#host?.assignedEpoch?.(shard) === epoch;
  }

  findHeld(shard: ShardId): Ownership | undefined {
    if (this.#host === undefined) return undefined;
    const now = this.#host.node.now();
    const tenure = this.#tenures.get(shard);
    if (tenure?.isHeldByApplication === true) return now < tenure.acceptsCallsUntil ? tenure.ownership : undefined;
    const release = this.#hookRelease;
    const isOpen = release !== undefined && !release.call.signal.aborted && now < release.acceptsCallsUntil;
    const epoch = isOpen ? release.waiting?.get(shard) : undefined;
    if (epoch === undefined || !this.isReleaseHeld()) return undefined;
    // The shard may not have been used yet. `whenFree` runs after this, so it sees the holds on a new tenure too.
    return tenure?.ownership ?? this.of(shard, epoch);
  }

  /** If it returns false during a release, the hook may be cleaning up. */
  isReleaseHeld(): boolean {
    for (const { isHeldByApplication, ownership } of this.#held)
      if (isHeldByApplication && this.#host?.servedEpoch(ownership.shard) === undefined) return true;
    return false;
  }

  get hasHolds(): boolean {
    return [...this.#held].some(({ isHeldByApplication }) => isHeldByApplication);
  }

  /** Records the shards of a release that cannot move until the application has finished something else. */
  #setWaiting(call: ReleaseCall, shards: readonly OwnedSlot[] | undefined): void {
    if (this.#hookRelease?.call !== call) return;
    this.#hookRelease.waiting = shards && new Map(shards.map(({ shard, epoch }) => [shard, epoch]));
  }

  /** Waits for at most `limitMs` until the application has ended all its holds, even those on shards that it has lost. */
  async whenHoldsEnd(limitMs: number): Promise<void> {
    const timers = timersOf(this.#host?.node);
    const deadline = timers.now() + limitMs;
    while (this.#held.size > 0 && timers.now() < deadline) await sleep(HOLD_POLL_MS, undefined, timers);
  }

  onEvent(event: NodeEvent): void {
    if (event.kind === 'shardsStarted') this.renumber(event.layout);
    if (event.kind === 'leaseGained') this.onLeaseValid();
    else if (event.kind === 'leaseLost') this.onLeaseEnded();
    else if (event.kind === 'shardsStarted') this.#onStarted(event.shards, event.epoch);
    else if (event.kind === 'shardsReleasing') this.#onReleasing(event.shards, event.epochs, event.deadline);
    else if (event.kind === 'shardMapChanged') this.#onMap(event.map);
    // Another cluster can have the same epochs.
    else if (event.kind === 'clusterDissolved') this.map = undefined;
    else if (event.kind === 'eventsForgotten') this.#revalidate();
    else if (event.kind === 'stopped') this.#onStopped();
    if (CHANGES.has(event.kind)) this.#observer.onChange?.();
  }

  /** Called when the node serves the shards for which `onAcquire` has resolved. No event reports that. */
  onAcquired(): void {
    this.#observer.onChange?.();
  }

  /**
   * Called when `owns` has denied a shard only because the lease had expired. If the lease is renewed before the expiry
   * has been noticed, no event reports that the shard is served again.
   */
  onLapse(): void {
    if (!this.#hasLease || this.#lapseCheck !== undefined) return;
    this.#lapseCheck = timersOf(this.#host?.node).after(RESUME_CHECK_MS, () => {
      this.#lapseCheck = undefined;
      this.#observer.onChange?.();
    });
    this.#lapseCheck.keepAlive(false);
  }

  /** Called when the lease is known to be valid, which the events do not report if it was renewed just in time. */
  onLeaseValid(): void {
    if (!this.#hasLease) this.#observer.onChange?.();
    this.#hasLease = true;
    this.#resume();
  }

  /** Whether lost shards are served again, and `onResume` has not been called for them yet. */
  get isResumeDue(): boolean {
    return this.#listResumable().length > 0;
  }

  #listResumable(): OwnedSlot[] {
    return listShards(this.#lost).filter(
      ({ shard, epoch }) =>
        this.#acquisitions.get(shard)?.isResolved !== false && this.#host?.servedEpoch(shard) === epoch,
    );
  }

  #resume(): void {
    this.#resumeCheck?.cancel();
    if (this.#lost.size === 0 || !this.#hasLease) return;
    const served = this.#listResumable();
    for (const { shard, epoch } of served) {
      this.#lost.delete(shard);
      this.#assigned.set(shard, epoch);
    }
    for (const set of splitBySet(served, this.#layout, this.#hooks))
      callHook(this.#report, 'onResume', () => this.#hooks.onResume?.(set));
    this.#resumeLater();
  }

  #resumeLater(): void {
    this.#resumeCheck?.cancel();
    if (this.#lost.size === 0) return;
    this.#resumeCheck = timersOf(this.#host?.node).after(RESUME_CHECK_MS, () => this.#resume());
    this.#resumeCheck.keepAlive(false);
  }

  #isIdle(): boolean {
    return this.#tenures.size + this.#nextTenures.size + this.#assigned.size + this.#lost.size === 0;
  }

  onLeaseEnded(): void {
    if (this.#isIdle()) this.#hasLease = false;
    else this.#endAll(this.#host?.isStopping() === true ? 'stopped' : 'leaseLost');
  }

  /**
   * Waits until the holds on a release's shards have ended, or the release is canceled or almost overdue. Meanwhile, it
   * releases the shards that are free, except those that the `hook` still needs (O-33). Resolves with the remaining ones.
   */
  async whenFree(call: ReleaseCall, hook?: HookProgress): Promise<readonly OwnedSlot[]> {
    const { deadlineMs, signal } = call;
    const node = this.#host?.node;
    let rest = call.shards;
    if (node === undefined || this.#isIdle()) return rest;
    const giveUpAt = node.now() + holdTimeMs(deadlineMs - node.now());
    const listHeld = (): Tenure[] => rest.flatMap((slot) => this.#listHeld(slot));
    let warnAt = node.now() + Math.min(SLOW_HOLD_MS, (deadlineMs - node.now()) / 2);
    const isBusy = (): boolean => listHeld().length > 0 || hook?.isRunning === true;
    const mustWait = (): boolean => !signal.aborted && node.now() < giveUpAt && isBusy();
    const isNeeded = ({ shard }: OwnedSlot): boolean => hook?.needs(shard) === true;
    const mustStay = (slot: OwnedSlot): boolean => isNeeded(slot) || this.#listHeld(slot).length > 0;
    for (let isFirst = true; mustWait(); isFirst = false) {
      if (hook !== undefined) this.#setWaiting(call, rest.filter(isNeeded));
      const ended = hook?.isRunning === true ? hook.ended : Promise.all(listHeld().map((tenure) => tenure.whenFree()));
      await this.#pause(giveUpAt, ended, signal);
      this.#setWaiting(call, undefined);
      if (!mustWait()) break;
      if (node.now() >= warnAt) {
        warnAt = Number.POSITIVE_INFINITY;
        this.#warnOfHolds(listHeld(), giveUpAt - node.now());
      }
      const free = rest.filter((shard) => !mustStay(shard));
      rest = rest.filter(mustStay);
      this.onReleased(free);
      if (isFirst || free.length > 0) call.releaseExcept?.(rest.map(({ shard }) => shard));
    }
    return rest;
  }

  /** Returns true if a hold or a routed request may still change the application's data for this shard. */
  isInUse(slot: OwnedSlot): boolean {
    return this.#listHeld(slot).some(({ hasExplicitHold }) => hasExplicitHold);
  }

  /** Returns a function that tells whether any of the work that now uses the shard has finished since. */
  watchUse(slot: OwnedSlot): () => boolean {
    const counts = this.#listHeld(slot).map((tenure) => [tenure, tenure.finishedCount] as const);
    return () => counts.some(([tenure, count]) => tenure.finishedCount > count);
  }

  /**
   * Yields these shards of a release in groups, as they stop being in use. After {@link HOOK_WAIT_MS}, it yields
   * the rest. It omits the shards that are served again, because the release was canceled.
   */
  async *whenUnused<Slot extends OwnedSlot>(call: ReleaseCall, slots: readonly Slot[]): AsyncGenerator<Slot[]> {
    const now = (): number => this.#host?.node.now() ?? call.deadlineMs;
    const giveUpAt = now() + Math.min(HOOK_WAIT_MS, (call.deadlineMs - now()) / 4);
    for (let rest = slots; rest.length > 0;) {
      const held = rest.flatMap((slot) => this.#listHeld(slot));
      await this.#pause(giveUpAt, Promise.all(held.map((tenure) => tenure.whenFree())));
      const released = rest.filter(({ shard, epoch }) => this.#host?.servedEpoch(shard) !== epoch);
      const { due = [], later = [] } = Object.groupBy(released, (slot) =>
        now() < giveUpAt && this.isInUse(slot) ? 'later' : 'due',
      );
      rest = later;
      if (due.length > 0) yield due;
    }
  }

  /** Waits for one interval, but no longer than until `limit`, or until `ended` resolves or the signal is aborted. */
  #pause(limit: number, ended: Promise<unknown>, signal?: AbortSignal): Promise<void> {
    const node = this.#host?.node;
    return new Promise((resolve) => {
      const finish = (): void => {
        timer.cancel();
        signal?.removeEventListener('abort', finish);
        resolve();
      };
      const timer = timersOf(node).after(Math.max(1, Math.min(PART_INTERVAL_MS, limit - (node?.now() ?? 0))), finish);
      signal?.addEventListener('abort', finish);
      void ended.then(finish);
    });
  }

  /** A node that has missed a release may already serve the shard again. The release must not wait for those holds. */
  #listHeld({ shard: slot, epoch }: OwnedSlot): Tenure[] {
    const next = this.#nextTenures.get((slot - this.#layout.shardCount) as ShardId);
    return [this.#tenures.get(slot), next].filter(
      (tenure): tenure is Tenure => tenure?.isHeld === true && tenure.ownership.epoch <= epoch,
    );
  }

  #warnOfHolds(held: readonly Tenure[], leftMs: number): void {
    const shards = held.filter(({ hasExplicitHold }) => hasExplicitHold).map(({ ownership }) => ownership.shard);
    if (shards.length === 0) return;
    const more = shards.length > SHARDS_NAMED_MAX ? ` and ${shards.length - SHARDS_NAMED_MAX} more` : '';
    const text =
      `a hold or a routed request is delaying the release of shard ${shards.slice(0, SHARDS_NAMED_MAX).join(', ')}${more}, ` +
      `which nobody serves for up to ${Math.ceil(leftMs / 1_000)} s more. An ownership's signal is aborted only after ` +
      'its holds have ended. For work that must stop when a release begins, use runTasks() from funknode/tasks.';
    this.warn(text);
  }

  warn(text: string): void {
    if (this.#observer.warn === undefined) emitWarning(text);
    else this.#observer.warn(text);
  }

  /** Ends the ownership of shards that the application has finished releasing. */
  onReleased(shards: readonly OwnedSlot[]): void {
    if (!this.#isIdle()) this.#end(shards, new OwnershipEndedError('released'));
  }

  /** Records the start of a release that has a hook, and runs `first`, which calls it for the shards that are not in use. */
  async release(call: ReleaseCall, first: () => Promise<void>): Promise<void> {
    const { shards, version, deadlineMs, signal } = call;
    const isAwaited = version !== NO_INDEX && !signal.aborted;
    if (isAwaited) this.#hookRelease = { call, acceptsCallsUntil: this.#lastCallAt(deadlineMs), waiting: undefined };
    this.#setWaiting(call, shards);
    try {
      await first();
    } finally {
      this.#setWaiting(call, undefined);
    }
  }

  /** Calls `onRelease`, and records that it is running. */
  async runHook(shards: readonly OwnedSlot[], hook: () => Promise<void>): Promise<void> {
    this.#countHooks(shards, 1);
    try {
      await hook();
    } finally {
      this.#countHooks(shards, -1);
    }
  }

  /** Returns the time until which entities accept calls during a release that starts now. */
  #lastCallAt(deadline: number): number {
    const now = this.#host?.node.now() ?? deadline;
    return now + ENTITY_CALLS_SHARE * (deadline - now);
  }

  #countHooks(shards: readonly OwnedSlot[], change: number): void {
    for (const { shard } of shards) {
      const count = (this.#runningHooks.get(shard) ?? 0) + change;
      if (count > 0) this.#runningHooks.set(shard, count);
      else this.#runningHooks.delete(shard);
    }
  }

  /** Calls `onAcquire` with a signal that, unlike the call's own, remains in effect after the hook resolves. */
  async acquire({ shards, epoch, signal }: AcquireCall, hook: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const acquisition = { controller: new AbortController(), left: shards.length, isResolved: false };
    for (const { shard } of shards) {
      this.#acquisitions.set(shard, acquisition);
      this.#lost.delete(shard);
      if (this.#reportsLosses) this.#assigned.set(shard, epoch);
    }
    const abort = (): void => acquisition.controller.abort(signal.reason);
    if (signal.aborted) abort();
    else signal.addEventListener('abort', abort, { once: true });
    await hook(acquisition.controller.signal);
    acquisition.isResolved = true;
    if (this.#hooks.onResume === undefined) return;
    // Stop the work that the hook has started after the lease was lost, so that `onResume` can start all of it.
    const lost = shards.filter(({ shard }) => (this.#hasLease ? this.#lost : this.#assigned).get(shard) === epoch);
    this.#reportLoss(
      lost.map(({ shard }) => ({ shard, epoch })),
      'leaseLost',
    );
  }

  #findOrStart(tenures: Map<ShardId, Tenure>, shard: ShardId, epoch: LogIndex): Ownership {
    const known = tenures.get(shard);
    if (known?.ownership.epoch === epoch) return known.ownership;
    const tenure = new Tenure(shard, epoch, this.#listener);
    tenures.set(shard, tenure);
    known?.end(new OwnershipEndedError('moved'));
    return tenure.ownership;
  }

  #onStarted(slots: readonly ShardId[], epoch: LogIndex): void {
    if (this.#reportsLosses) for (const slot of slots) this.#assigned.set(slot, epoch);
  }

  #onReleasing(slots: readonly ShardId[], epochs: readonly LogIndex[], deadline: number): void {
    const lastCallAt = this.#lastCallAt(deadline);
    for (const slot of slots) {
      const tenure = this.#tenures.get(slot);
      if (tenure !== undefined) tenure.acceptsCallsUntil = lastCallAt;
      const acquisition = this.#acquisitions.get(slot);
      if (acquisition === undefined) continue;
      this.#acquisitions.delete(slot);
      acquisition.left -= 1;
      if (acquisition.left === 0) acquisition.controller.abort(new HookOverError('lost'));
    }
    if (this.#hooks.onRelease !== undefined || this.#isIdle()) return;
    const shards = slots.map((shard, i) => ({ shard, epoch: epochs[i] as LogIndex }));
    this.onReleased(shards.filter((slot) => this.#listHeld(slot).length === 0));
  }

  #end(shards: readonly OwnedSlot[], error: OwnershipEndedError): void {
    const { shardCount, nextShardCount } = this.#layout;
    for (const { shard: slot, epoch } of shards) {
      if (this.#assigned.get(slot) === epoch) this.#assigned.delete(slot);
      if (this.#lost.get(slot) === epoch) this.#lost.delete(slot);
      endTenure(this.#tenures, { shard: slot, epoch }, error);
      if (nextShardCount !== undefined && slot >= shardCount)
        endTenure(this.#nextTenures, { shard: (slot - shardCount) as ShardId, epoch }, error);
    }
    if (shards.length > 0) this.#observer.onChange?.();
  }

  #endAll(reason: ShardLoss['reason']): void {
    const tenures = [...this.#tenures.values(), ...this.#nextTenures.values()];
    const hadLease = this.#hasLease;
    this.#hasLease = false;
    this.#tenures.clear();
    this.#nextTenures.clear();
    const error = new OwnershipEndedError(reason);
    for (const tenure of tenures) tenure.end(error);
    if (tenures.length > 0) this.#observer.onChange?.();
    if (hadLease) this.#reportLoss(listShards(this.#assigned), reason);
  }

  #onStopped(): void {
    this.#endAll('stopped');
    this.#assigned.clear();
    this.#lost.clear();
    this.#resumeCheck?.cancel();
    const over = new HookOverError('stopped');
    for (const { controller } of new Set(this.#acquisitions.values())) controller.abort(over);
    this.#acquisitions.clear();
  }

  /** Catches up after events were dropped, by comparing what is tracked with what the node is serving. */
  #revalidate(): void {
    const tracked = new Map(this.#assigned);
    for (const [slot, { ownership }] of this.#tenures) tracked.set(slot, ownership.epoch);
    const lost = listShards(tracked).filter(({ shard, epoch }) => this.#host?.servedEpoch(shard) !== epoch);
    this.#end(lost, new OwnershipEndedError('moved'));
    this.#reportLoss(lost, 'moved');
    this.#onMap(this.#host?.map?.());
    for (let slot = 0 as ShardId; slot < slotCount(this.#layout); slot++) {
      const epoch = this.#host?.servedEpoch(slot);
      if (epoch === undefined) continue;
      this.#hasLease = true;
      this.#onStarted([slot], epoch);
    }
  }

  #reportLoss(shards: readonly OwnedSlot[], reason: ShardLoss['reason']): void {
    if (this.#hooks.onResume !== undefined) for (const { shard, epoch } of shards) this.#lost.set(shard, epoch);
    for (const set of splitBySet(shards, this.#layout, this.#hooks))
      callHook(this.#report, 'onLost', () => this.#hooks.onLost?.({ ...set, reason }));
    this.#resumeLater();
  }

  #onMap(map: ShardMap | undefined): void {
    this.map = map ?? this.map;
    this.renumber(map ?? this.#layout);
  }

  /** Follows a resize. When it ends, the shards have been released or lost, and their slots are used again (O-40). */
  renumber(layout: ShardLayout): void {
    const before = this.#layout;
    this.#layout = layoutOf(layout);
    if (!endsResize(before, layout)) return;
    const firstReused = before.shardCount === layout.shardCount ? layout.shardCount : 0;
    for (const slots of [this.#assigned, this.#lost])
      for (const slot of slots.keys()) if (slot >= firstReused) slots.delete(slot);
    for (const tenure of this.#nextTenures.values()) tenure.end(new OwnershipEndedError('moved'));
    this.#nextTenures.clear();
  }
}

function endTenure(tenures: Map<ShardId, Tenure>, { shard, epoch }: OwnedSlot, error: OwnershipEndedError): void {
  const tenure = tenures.get(shard);
  if (tenure === undefined || tenure.ownership.epoch > epoch) return;
  tenures.delete(shard);
  tenure.end(error);
}

function listShards(epochs: ReadonlyMap<ShardId, LogIndex>): OwnedSlot[] {
  return Array.from(epochs, ([shard, epoch]) => ({ shard, epoch }));
}
