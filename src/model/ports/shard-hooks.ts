/** The hooks of an application for gained and lost shards. Public; `shard-hook-calls.ts` calls them. */
import { FunkError } from '../../base/errors.ts';
import type { LogIndex, ShardId } from '../ids.ts';
import type { FormerOwner, OwnerPair, ReleaseEnd } from '../shard-map.ts';

/** A shard that must be released. */
export interface ReleasedShard {
  readonly shard: ShardId;
  /** The fencing token under which it was served here. */
  readonly epoch: LogIndex;
  /** Its next owner: node id and start of the process. Undefined if none is known. */
  readonly to: OwnerPair | undefined;
}

/** One release of shards, until the hook has settled or the release is void. */
export interface ShardRelease {
  /** Log index of the proposal that moves the shards: identifies this release. */
  readonly version: LogIndex;
  readonly shards: readonly ReleasedShard[];
  /** By `now()` of the node. After it the release cannot be acknowledged, and this node loses its lease. */
  readonly deadlineMs: number;
  /**
   * Aborted with a {@link HookOverError} when the release is void; its `reason` says why. `resumed`: the shards stay here, and `onAcquire` is called for
   * them again. `superseded`: another release follows. `lost`: the shards have other owners already. `stopped`: the node has stopped.
   */
  readonly signal: AbortSignal;
  /**
   * Passes `state` to the next owner's `onAcquire`, best effort. It is sent after the hook has resolved, and only before the deadline. The bytes are not
   * copied: do not change them afterwards. The last call for a shard counts.
   *
   * @throws {HandOverRefusedError} above 1 MiB for a shard or 16 MiB in all, or for a shard that is not of this release: nothing was kept.
   */
  handOver(shard: ShardId, state: Uint8Array): void;
}

/** A shard that this node has gained. */
export interface AcquiredShard {
  readonly shard: ShardId;
  /** Its previous owner and fencing token; undefined if there was none, or it is not known here. */
  readonly from: FormerOwner | undefined;
  /**
   * What that owner handed over when it released the shard; undefined if it died, handed over nothing, or the state was lost. Never the state of an older
   * ownership. For a resumed shard it is what was handed over here.
   */
  readonly state: Uint8Array | undefined;
}

/** Shards that start here together. */
export interface ShardAcquisition {
  /** The fencing token of all of them. */
  readonly epoch: LogIndex;
  readonly shards: readonly AcquiredShard[];
  /** They were to be released, and stay here under the same epoch. */
  readonly isResumed: boolean;
  /** Aborted with a {@link HookOverError} when this node has lost all of them, or has stopped. */
  readonly signal: AbortSignal;
}

export interface ShardHooks {
  /**
   * Called when shards must be released; `owns` already returns undefined for them. Resolve when the work in progress
   * is done. If the hook rejects, or resolves after `deadlineMs` (on the clock of `now()`), this node logs an error and
   * loses its lease, and the shards move when the lease has expired. Resolving after the signal was aborted is
   * harmless. Default: shards are released immediately.
   */
  readonly onRelease?: (shards: readonly ShardId[], deadlineMs: number, release: ShardRelease) => Promise<void>;
  /**
   * Called when this node has gained shards, with the state that their last owner handed over. `owns` confirms them
   * once the hook has resolved and the lease is valid, so load what they need here. A hook that rejects is retried for
   * the shards that this node still owns, after 1 s and then with a back-off of up to 30 s. It is never called for a
   * shard before the `onRelease` for that shard has settled. Default: shards are served immediately.
   */
  readonly onAcquire?: (acquisition: ShardAcquisition) => Promise<void>;
  /** Makes `owns` confirm new shards immediately, while `onAcquire` is still running. Default: false. */
  readonly servesBeforeAcquired?: boolean;
}

export type HookEnd = ReleaseEnd | 'stopped';

/** Why the signal of a hook was aborted. */
export class HookOverError extends FunkError {
  readonly code = 'FUNK_HOOK_OVER';
  readonly reason: HookEnd;

  constructor(reason: HookEnd) {
    super(`this hook call was cancelled: ${reason}`);
    this.reason = reason;
  }
}

/** The state to hand over is too large, or its shard is not of this release. It was ignored. */
export class HandOverRefusedError extends FunkError {
  readonly code = 'FUNK_HAND_OVER_REFUSED';
}

/** The calls in the form that is sent between threads. */
export interface ReleaseCall {
  readonly version: LogIndex;
  readonly shards: readonly ReleasedShard[];
  readonly deadlineMs: number;
  readonly signal: AbortSignal;
}

export type AcquireCall = ShardAcquisition;
