/** Calls the application's hooks when shards are released and acquired, and reports the results to the node. */
import { backoffMs } from '../base/backoff.ts';
import type { LogIndex, ShardId } from '../model/ids.ts';
import type { NodeEvent } from '../model/node-event.ts';
import { SHARD_COUNT_MAX, type ShardState } from '../model/shard-map.ts';
import { timersOf } from '../api/timers-of.ts';
import type { Timer, Timers } from '../model/ports/timers.ts';
import type { Logger } from '../model/ports/logger.ts';
import { type AcquireCall, type AcquiredShard, HookOverError, type ReleaseCall } from '../model/ports/shard-hooks.ts';
import { errorText } from '../model/text/error-text.ts';

/** The initial delay before a failed acquire hook is retried. It doubles up to the maximum. */
const RETRY_MS = 1_000;
const RETRY_MS_MAX = 30_000;

export interface HookFunctions {
  readonly onRelease?: (call: ReleaseCall) => Promise<readonly ShardState[]>;
  readonly onAcquire?: (call: AcquireCall) => Promise<void>;
}

/** Receives the results of the hooks. */
export interface HookResults {
  readonly timers?: Timers | undefined;
  released(version: number, states: readonly ShardState[]): void;
  releasedExcept?(version: LogIndex, held: readonly ShardId[]): void;
  releaseFailed(version: LogIndex): void;
  acquired(shards: readonly ShardId[], epoch: LogIndex): void;
  takeState(shard: ShardId, epoch: LogIndex): Uint8Array | undefined;
}

interface Release {
  readonly version: LogIndex;
  readonly shards: readonly ShardId[];
  readonly controller: AbortController;
  readonly settled: Promise<void>;
}

interface Acquisition {
  readonly epoch: LogIndex;
  readonly isResumed: boolean;
  /** The shards being acquired, excluding any that the node has lost in the meantime. */
  shards: readonly AcquiredShard[];
  readonly controller: AbortController;
}

export class ShardHookCalls {
  readonly #hooks: HookFunctions;
  readonly #node: HookResults;
  readonly #logger: Logger;
  readonly #releases: Set<Release> = new Set();
  readonly #acquisitions: Set<Acquisition> = new Set();
  readonly #retries: Set<Timer> = new Set();

  constructor(hooks: HookFunctions, node: HookResults, logger: Logger) {
    this.#hooks = hooks;
    this.#node = node;
    this.#logger = logger;
  }

  onEvent(event: NodeEvent): void {
    if (event.kind === 'shardsReleasing') this.#release(event);
    else if (event.kind === 'shardsReleaseOver') this.#endRelease(event.version, new HookOverError(event.reason));
    else if (event.kind === 'shardsStarted') this.#acquire(event);
    else if (event.kind === 'stopped') this.close();
  }

  /** Stops calling hooks, and aborts the signals of those that are running. */
  close(): void {
    const over = new HookOverError('stopped');
    for (const { controller } of [...this.#releases, ...this.#acquisitions]) controller.abort(over);
    this.#acquisitions.clear();
    for (const retry of this.#retries) retry.cancel();
    this.#retries.clear();
  }

  /** Aborts the signals of the running releases that include one of these shards, which have been lost. */
  abortReleasesOf(shards: readonly ShardId[]): void {
    if (this.#releases.size === 0) return;
    const isLost = isAmong(shards);
    for (const release of this.#releases)
      if (release.shards.some(isLost)) release.controller.abort(new HookOverError('lost'));
  }

  #release(event: Extract<NodeEvent, { kind: 'shardsReleasing' }>): void {
    const { version, deadline } = event;
    this.#forget(event.shards);
    const { onRelease } = this.#hooks;
    if (onRelease === undefined) return;
    const controller = new AbortController();
    const shards = event.shards.map((shard, i) => ({
      shard,
      epoch: event.epochs[i] as LogIndex,
      to: event.to[i],
    }));
    const releaseExcept = (held: readonly ShardId[]): void => this.#node.releasedExcept?.(version, held);
    const call: ReleaseCall = { version, shards, deadlineMs: deadline, signal: controller.signal, releaseExcept };
    // The async wrapper turns a synchronous throw into a rejection.
    const answer = (async () => await onRelease(call))();
    const settled = answer.then(
      (states) => this.#node.released(version, states),
      (error: unknown) => {
        this.#logger.log('error', 'release', { text: errorText(error), version });
        this.#node.releaseFailed(version);
      },
    );
    const release: Release = { version, shards: event.shards, controller, settled };
    this.#releases.add(release);
    void settled.then(() => this.#releases.delete(release));
  }

  #endRelease(version: LogIndex, over: HookOverError): void {
    for (const release of this.#releases) if (release.version === version) release.controller.abort(over);
  }

  #acquire(event: Extract<NodeEvent, { kind: 'shardsStarted' }>): void {
    if (this.#hooks.onAcquire === undefined) return;
    const { epoch, isResumed } = event;
    const shards = event.shards.map((shard, i) => ({
      shard,
      from: event.from[i],
      state: this.#node.takeState(shard, epoch),
    }));
    const acquisition: Acquisition = { epoch, isResumed, shards, controller: new AbortController() };
    this.#acquisitions.add(acquisition);
    // Hook calls for a shard are ordered, so first wait for any release hooks that are still running for these shards.
    const before = [...this.#releases].filter((release) => event.shards.some(isAmong(release.shards)));
    if (before.length === 0) this.#callAcquire(acquisition, 0);
    else void Promise.all(before.map(({ settled }) => settled)).then(() => this.#callAcquire(acquisition, 0));
  }

  #callAcquire(acquisition: Acquisition, retries: number): void {
    const { onAcquire } = this.#hooks;
    if (onAcquire === undefined || !this.#acquisitions.has(acquisition)) return;
    const { epoch, isResumed, controller } = acquisition;
    const call = { epoch, isResumed, shards: [...acquisition.shards], signal: controller.signal };
    (async () => await onAcquire(call))().then(
      () => {
        if (!this.#acquisitions.delete(acquisition)) return;
        this.#node.acquired(
          acquisition.shards.map(({ shard }) => shard),
          epoch,
        );
      },
      (error: unknown) => {
        if (!this.#acquisitions.has(acquisition)) return;
        this.#logger.log('error', 'acquire', { text: errorText(error), epoch, shards: acquisition.shards.length });
        const retry = timersOf(this.#node).after(backoffMs(retries, RETRY_MS, RETRY_MS_MAX), () => {
          this.#retries.delete(retry);
          this.#callAcquire(acquisition, retries + 1);
        });
        this.#retries.add(retry);
      },
    );
  }

  /** Cancels the acquisition of shards that must be released. */
  #forget(shards: readonly ShardId[]): void {
    if (this.#acquisitions.size === 0) return;
    const isReleased = isAmong(shards);
    for (const acquisition of this.#acquisitions) {
      acquisition.shards = acquisition.shards.filter(({ shard }) => !isReleased(shard));
      if (acquisition.shards.length > 0) continue;
      this.#acquisitions.delete(acquisition);
      acquisition.controller.abort(new HookOverError('lost'));
    }
  }
}

/** Returns a test for membership in `shards`, which is much cheaper to build than a `Set`. */
function isAmong(shards: readonly ShardId[]): (shard: ShardId) => boolean {
  // A map has two sets of shards during a resize.
  const marks = new Uint8Array(2 * SHARD_COUNT_MAX);
  for (const shard of shards) marks[shard] = 1;
  return (shard) => marks[shard] === 1;
}
