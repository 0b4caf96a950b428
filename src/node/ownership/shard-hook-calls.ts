/**
 * Calls the application's hooks when shards are released and acquired, and reports the results to the node. It orders
 * the calls for each shard, and keeps a shard's state while the application does not have it (ownership.md section 9).
 */
import { backoffMs } from '../../base/backoff.ts';
import { type LogIndex, NO_INDEX, type ShardId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import { SHARD_COUNT_MAX } from '../../model/shards/shard-functions.ts';
import { holdTimeMs, type ShardLayout, type ShardMap, type ShardState } from '../../model/shards/shard-map.ts';
import { timersOf } from '../../api/timers-of.ts';
import type { Timer, Timers } from '../../model/ports/timers.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { type AcquireCall, HookOverError, type ReleaseCall } from '../../model/ports/shard-hooks.ts';
import { errorMessage } from '../../model/text/error-text.ts';

/** The initial delay before a failed acquire hook is retried. It doubles up to the maximum. */
const RETRY_MS = 1_000;
const RETRY_MS_MAX = 30_000;
/** How long a release waits for a running acquire hook. It never waits for more than a quarter of its own time. */
const LOADING_WAIT_MS = 1_000;
/** An acquisition that has waited this long for an earlier hook call is logged. */
const BLOCKED_MS = 30_000;
/** The deadline that `onRelease` is given for shards that are already lost. */
const CLEAN_UP_MS = 5_000;

export type ReleasingEvent = Extract<NodeEvent, { kind: 'shardsReleasing' }> & { readonly isCleanUp?: true };
type StartedEvent = Extract<NodeEvent, { kind: 'shardsStarted' }>;

export interface HookFunctions {
  readonly onRelease?: (call: ReleaseCall) => Promise<readonly ShardState[]>;
  readonly onAcquire?: (call: AcquireCall) => Promise<void>;
  readonly servesBeforeAcquired?: boolean;
}

/** Receives the results of the hooks. */
export interface HookResults {
  readonly timers?: Timers | undefined;
  now(): number;
  released(version: number, states: readonly ShardState[], release: ReleasingEvent): void;
  releasedExcept?(version: LogIndex, held: readonly ShardId[], release: ReleasingEvent): void;
  releaseFailed(version: LogIndex, release: ReleasingEvent): void;
  acquired(shards: readonly ShardId[], epoch: LogIndex): void;
  /** Reports the number of shards that are not served because the acquire hook has rejected. */
  acquireFailing?(count: number): void;
  takeState(shard: ShardId, epoch: LogIndex): Uint8Array | undefined;
}

interface Slots {
  readonly shards: readonly ShardId[];
  readonly layout: ShardLayout;
}

interface RunningHook extends Slots {
  settled: Promise<void>;
}

interface Release extends RunningHook {
  readonly version: LogIndex;
  readonly controller: AbortController;
  readonly deadline: number;
  /** Whether the shards have other owners, so that the hook's result no longer matters. */
  isStale: boolean;
  /** The shards that have been served again since the call, which outdates the state that it hands over. */
  readonly served: Set<ShardId>;
}

/** One call to the acquire hook. */
interface Attempt extends RunningHook {
  /** The shards that were released without waiting for it. The application may load them afterward. */
  readonly overtaken: Set<ShardId>;
}

interface Acquisition {
  readonly event: StartedEvent;
  /** The shards being acquired, excluding any that the node has lost in the meantime. */
  shards: readonly Omit<AcquireCall['shards'][number], 'state'>[];
  readonly controller: AbortController;
  failures: number;
}

interface KeptState {
  readonly epoch: LogIndex;
  readonly bytes: Uint8Array;
  /** Whether it is waiting for the acquire hook. The application has not served the shard, so it has nothing newer. */
  readonly isUnloaded: boolean;
}

export class ShardHookCalls {
  readonly #hooks: HookFunctions;
  readonly #node: HookResults;
  readonly #logger: Logger;
  readonly #releases: Set<Release> = new Set();
  readonly #acquisitions: Set<Acquisition> = new Set();
  readonly #attempts: Set<Attempt> = new Set();
  readonly #retries: Set<Timer> = new Set();
  /** The state that the application has not loaded yet, or has handed over for a shard that has not moved yet. */
  readonly #states: Map<ShardId, KeptState> = new Map();
  #failingCount = 0;
  #isClosed = false;

  constructor(hooks: HookFunctions, node: HookResults, logger: Logger) {
    this.#hooks = hooks;
    this.#node = node;
    this.#logger = logger;
  }

  onEvent(event: NodeEvent): void {
    if (event.kind === 'shardsReleasing') {
      this.#forget(event.shards);
      this.#release(event);
    } else if (event.kind === 'shardsReleaseOver') this.#endRelease(event.version, new HookOverError(event.reason));
    else if (event.kind === 'shardsStarted') this.#acquire(event);
    else if (event.kind === 'shardMapChanged') this.#dropMovedStates(event.map);
    else if (event.kind === 'stopped') this.close();
  }

  /** Stops calling hooks, and aborts the signals of those that are running. */
  close(): void {
    const over = new HookOverError('stopped');
    this.#isClosed = true;
    for (const { controller } of [...this.#releases, ...this.#acquisitions]) controller.abort(over);
    this.#acquisitions.clear();
    this.#states.clear();
    for (const retry of this.#retries) retry.cancel();
    this.#retries.clear();
  }

  /** Aborts the signals of the running releases that include one of these shards, which have been lost. */
  abortReleasesOf(lost: Slots): void {
    for (const release of overlapping(this.#releases, lost)) {
      release.isStale = true;
      release.controller.abort(new HookOverError('lost'));
    }
  }

  /** Forgets the state of shards that the node has taken back. */
  dropStates(shards: readonly ShardId[]): void {
    if (this.#states.size > 0) for (const shard of shards) this.#states.delete(shard);
  }

  #dropMovedStates({ epochs }: ShardMap): void {
    for (const [shard, { epoch }] of this.#states) if (epochs[shard] !== epoch) this.#states.delete(shard);
  }

  #stateOf(shard: ShardId, epoch: LogIndex | undefined): Uint8Array | undefined {
    const state = this.#states.get(shard);
    return state?.epoch === epoch ? state?.bytes : undefined;
  }

  #statesOf({ shards, epochs }: ReleasingEvent): ShardState[] {
    if (this.#states.size === 0) return [];
    return shards.flatMap((shard, i) => {
      const bytes = this.#stateOf(shard, epochs[i]);
      return bytes === undefined ? [] : [{ shard, bytes }];
    });
  }

  #release(event: ReleasingEvent): void {
    if (this.#hooks.onRelease === undefined) return;
    const controller = new AbortController();
    const isStale = event.isCleanUp === true;
    const release: Release = { ...event, controller, isStale, served: new Set(), settled: Promise.resolve() };
    const { version } = event;
    release.settled = this.#callRelease(event, release).then(
      () => {
        this.#releases.delete(release);
        this.#node.released(version, this.#statesOf(event), event);
      },
      (error: unknown) => {
        this.#releases.delete(release);
        this.#logger.log('error', 'release', { text: errorMessage(error), version });
        this.#node.releaseFailed(version, event);
      },
    );
    this.#releases.add(release);
  }

  async #callRelease(event: ReleasingEvent, release: Release): Promise<void> {
    const { version, deadline: deadlineMs, layout } = event;
    // A hook that this release has superseded may still be finishing work on the shards, and collecting their state.
    const earlier = overlapping(this.#releases, event).filter(({ isStale }) => !isStale);
    const loading = overlapping(this.#attempts, event);
    if (loading.length > 0 && this.#waitsForAcquire)
      await this.#waitFor(loading, Math.min(LOADING_WAIT_MS, (deadlineMs - this.#node.now()) / 4));
    for (const attempt of loading.filter((one) => this.#attempts.has(one) && !hasShifted(one.layout, layout)))
      for (const shard of attempt.shards.filter(isAmong(event.shards))) attempt.overtaken.add(shard);
    if (this.#isClosed) return;
    const shards = event.shards.map((shard, i) => ({ shard, epoch: event.epochs[i] as LogIndex, to: event.to[i] }));
    const releaseExcept = (held: readonly ShardId[]): void => {
      const unfinished = earlier.flatMap((other) => (this.#releases.has(other) ? other.shards : []));
      const mustStay = isAmong([...held, ...unfinished, ...this.#statesOf(event).map(({ shard }) => shard)]);
      this.#node.releasedExcept?.(version, event.shards.filter(mustStay), event);
    };
    const { signal } = release.controller;
    const states =
      (await this.#hooks.onRelease?.({ version, layout, shards, deadlineMs, signal, releaseExcept })) ?? [];
    for (const other of earlier) await this.#waitFor([other], holdTimeMs(other.deadline - this.#node.now()));
    if (release.isStale || states.length === 0) return;
    const epochs = new Map(shards.map(({ shard, epoch }) => [shard, epoch]));
    for (const { shard, bytes } of states) {
      const epoch = epochs.get(shard) ?? NO_INDEX;
      const kept = this.#states.get(shard);
      const isOutdated = kept !== undefined && (kept.epoch > epoch || (kept.epoch === epoch && kept.isUnloaded));
      if (!isOutdated && !release.served.has(shard)) this.#states.set(shard, { epoch, bytes, isUnloaded: false });
    }
  }

  /** Whether shards are served only after the acquire hook has resolved. */
  get #waitsForAcquire(): boolean {
    return this.#hooks.onAcquire !== undefined && this.#hooks.servesBeforeAcquired !== true;
  }

  /** Resolves with true when the hooks have settled, or with false after `ms`. */
  #waitFor(hooks: readonly RunningHook[], ms: number): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = timersOf(this.#node).after(Math.max(0, ms), () => resolve(false));
      timer.keepAlive(false);
      void Promise.all(hooks.map(({ settled }) => settled)).then(() => {
        timer.cancel();
        resolve(true);
      });
    });
  }

  #endRelease(version: LogIndex, over: HookOverError): void {
    for (const release of this.#releases) {
      if (release.version !== version) continue;
      release.isStale ||= over.reason === 'lost';
      release.controller.abort(over);
    }
  }

  #acquire(event: StartedEvent): void {
    const { epoch, isResumed, layout } = event;
    for (const release of overlapping(this.#releases, event)) {
      release.isStale ||= hasShifted(release.layout, layout);
      if (!this.#waitsForAcquire) for (const shard of event.shards) release.served.add(shard);
    }
    if (!this.#waitsForAcquire || !isResumed) this.dropStates(event.shards);
    if (this.#hooks.onAcquire === undefined) return;
    for (const shard of event.shards) {
      const arrived = this.#node.takeState(shard, epoch);
      const bytes = this.#stateOf(shard, epoch) ?? arrived;
      if (bytes !== undefined) this.#states.set(shard, { epoch, bytes, isUnloaded: true });
      // These shards do not wait for an earlier call, so its clean-up must spare them.
      if (!this.#waitsForAcquire) for (const { overtaken } of this.#attempts) overtaken.delete(shard);
    }
    // During a resize, neither set waits for the other.
    const shards = event.shards.map((shard, i) => ({ shard, from: event.from[i] }));
    const current = shards.filter(({ shard }) => shard < layout.shardCount);
    const next = shards.filter(({ shard }) => shard >= layout.shardCount);
    this.#startAcquisition(event, current);
    this.#startAcquisition(event, next);
  }

  #startAcquisition(event: StartedEvent, shards: Acquisition['shards']): void {
    if (shards.length === 0) return;
    const acquisition: Acquisition = { event, shards, controller: new AbortController(), failures: 0 };
    this.#acquisitions.add(acquisition);
    this.#tryAcquire(acquisition);
  }

  /** Calls the acquire hook for each shard as soon as no other hook is running for it. */
  #tryAcquire(acquisition: Acquisition): void {
    if (!this.#acquisitions.has(acquisition)) return;
    const { epoch, layout } = acquisition.event;
    const shards = acquisition.shards.map(({ shard }) => shard);
    const hooks = [...this.#releases, ...(this.#waitsForAcquire ? this.#attempts : [])];
    const [running] = overlapping(hooks, { shards, layout });
    if (running !== undefined) return void this.#acquireAfter(running, acquisition);
    const attempt: Attempt = { shards, layout, overtaken: new Set(), settled: Promise.resolve() };
    this.#attempts.add(attempt);
    attempt.settled = this.#callAcquire(acquisition, attempt).then(() => {
      this.#attempts.delete(attempt);
      this.#reportFailing();
      const late = [...attempt.overtaken];
      if (late.length > 0) this.#release(cleanUpEvent({ shards: late, layout }, () => epoch, this.#node.now()));
    });
  }

  async #acquireAfter(running: RunningHook, acquisition: Acquisition): Promise<void> {
    const { event, shards } = acquisition;
    const mustWait = hasShifted(running.layout, event.layout) ? () => true : isAmong(running.shards);
    acquisition.shards = shards.filter(({ shard }) => mustWait(shard));
    this.#startAcquisition(
      event,
      shards.filter(({ shard }) => !mustWait(shard)),
    );
    if (!(await this.#waitFor([running], BLOCKED_MS)) && this.#acquisitions.has(acquisition)) {
      const hook = 'version' in running ? 'onRelease' : 'onAcquire';
      const text = `shards are not served, because an earlier call to ${hook} for them has still not settled`;
      this.#logger.log('error', 'acquire', { text, epoch: event.epoch, shards: acquisition.shards.length });
    }
    await running.settled;
    this.#tryAcquire(acquisition);
  }

  async #callAcquire(acquisition: Acquisition, attempt: Attempt): Promise<void> {
    const { epoch, isResumed, layout } = acquisition.event;
    const shards = acquisition.shards.map(({ shard, from }) => ({ shard, from, state: this.#stateOf(shard, epoch) }));
    try {
      await this.#hooks.onAcquire?.({ epoch, isResumed, layout, shards, signal: acquisition.controller.signal });
    } catch (error) {
      if (!this.#acquisitions.has(acquisition)) return;
      this.#logger.log('error', 'acquire', { text: errorMessage(error), epoch, shards: acquisition.shards.length });
      const retry = timersOf(this.#node).after(backoffMs(acquisition.failures++, RETRY_MS, RETRY_MS_MAX), () => {
        this.#retries.delete(retry);
        this.#tryAcquire(acquisition);
      });
      this.#retries.add(retry);
      return;
    }
    if (!this.#acquisitions.delete(acquisition)) return;
    const acquired = acquisition.shards.map(({ shard }) => shard);
    this.dropStates(this.#waitsForAcquire ? attempt.shards.filter((one) => !attempt.overtaken.has(one)) : acquired);
    this.#node.acquired(acquired, epoch);
  }

  /** Cancels the acquisition of shards that must be released. */
  #forget(shards: readonly ShardId[]): void {
    if (this.#acquisitions.size === 0) return;
    const isReleased = isAmong(shards);
    for (const acquisition of this.#acquisitions) {
      // The state that arrived for a shard is out of date once the shard has been served.
      if (!this.#waitsForAcquire) this.dropStates(acquisition.shards.map(({ shard }) => shard).filter(isReleased));
      acquisition.shards = acquisition.shards.filter(({ shard }) => !isReleased(shard));
      if (acquisition.shards.length > 0) continue;
      this.#acquisitions.delete(acquisition);
      acquisition.controller.abort(new HookOverError('lost'));
    }
    this.#reportFailing();
  }

  #reportFailing(): void {
    const count = [...this.#acquisitions].reduce((sum, { failures, shards }) => sum + (failures && shards.length), 0);
    if (count === this.#failingCount || !this.#waitsForAcquire) return;
    this.#failingCount = count;
    this.#node.acquireFailing?.(count);
  }
}

/** Returns a release that nobody waits for. It lets the application discard shards that it no longer has. */
export function cleanUpEvent(slots: Slots, epochOf: (slot: ShardId) => LogIndex, now: number): ReleasingEvent {
  const epochs = slots.shards.map(epochOf);
  const to = slots.shards.map(() => undefined);
  return {
    kind: 'shardsReleasing',
    ...slots,
    epochs,
    to,
    version: NO_INDEX,
    deadline: now + CLEAN_UP_MS,
    isCleanUp: true,
  };
}

/** Returns the hooks that may concern the same keys as these slots. */
function overlapping<Hook extends Slots>(hooks: Iterable<Hook>, { shards, layout }: Slots): Hook[] {
  const all = [...hooks];
  if (all.length === 0) return all;
  const isShared = isAmong(shards);
  return all.filter((hook) => hasShifted(hook.layout, layout) || hook.shards.some(isShared));
}

/** Returns true if a resize has been completed in between, so that the slots have changed their meaning. */
function hasShifted(before: ShardLayout, after: ShardLayout): boolean {
  return before.shardCount !== after.shardCount;
}

/** Returns a test for membership in `shards`, which is much cheaper to build than a `Set`. */
function isAmong(shards: readonly ShardId[]): (shard: ShardId) => boolean {
  const marks = new Uint8Array(SHARD_COUNT_MAX);
  for (const shard of shards) marks[shard] = 1;
  return (shard) => marks[shard] === 1;
}
