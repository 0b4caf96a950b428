/** The public hooks that notify an application when it gains or loses shards. `shard-hook-calls.ts` calls them. */
import { FunkError } from '../../base/errors.ts';
import type { LogIndex, ShardId } from '../ids.ts';
import type { FormerOwner, OwnerPair, ReleaseEnd } from '../shard-map.ts';

/** A shard that must be released. */
export interface ReleasedShard {
  readonly shard: ShardId;
  /** The fencing token that this node held for the shard. */
  readonly epoch: LogIndex;
  /** The shard's next owner, identified by its node ID and boot ID, or undefined if the next owner is unknown. */
  readonly to: OwnerPair | undefined;
}

/** A release of shards. It remains in progress until the hook settles or the release is canceled. */
export interface ShardRelease {
  /** The log index of the proposal that moves the shards. It identifies this release. */
  readonly version: LogIndex;
  readonly shards: readonly ReleasedShard[];
  /**
   * The deadline, on the same clock as the node's `now()`. After it has passed, the release can no longer be
   * acknowledged, and this node loses its lease.
   */
  readonly deadlineMs: number;
  /**
   * Aborted with a {@link HookOverError} when the release is canceled. The error's `reason` is one of the following:
   *
   * - `resumed`: The shards remain on this node, and `onAcquire` is called for them again.
   * - `superseded`: Another release follows.
   * - `lost`: The shards already have other owners.
   * - `stopped`: The node has stopped.
   */
  readonly signal: AbortSignal;
  /**
   * Passes `state` to the next owner's `onAcquire` on a best-effort basis. The state is sent after the hook resolves,
   * provided that the deadline has not passed. The bytes are copied, so you can reuse the buffer. If you call this more
   * than once for a shard, the last call wins.
   *
   * @throws {HandOverRefusedError} if the state exceeds 1 MiB for one shard or 16 MiB in total, or if the shard is not
   * part of this release. The state is then discarded.
   */
  handOver(shard: ShardId, state: Uint8Array): void;
}

/** A shard that this node has acquired. */
export interface AcquiredShard {
  readonly shard: ShardId;
  /** The shard's previous owner and fencing token, or undefined if there was none or this node does not know them. */
  readonly from: FormerOwner | undefined;
  /**
   * The state that the previous owner handed over when it released the shard. It is undefined if that owner died or did
   * not hand over any state, or if the state was lost. It never comes from an earlier owner. For a resumed shard, it is
   * the state that this node handed over.
   */
  readonly state: Uint8Array | undefined;
}

/** A set of shards that this node acquires at the same time. */
export interface ShardAcquisition {
  /** The fencing token for all of these shards. */
  readonly epoch: LogIndex;
  readonly shards: readonly AcquiredShard[];
  /** Whether the shards were about to be released, but remain on this node with the same epoch. */
  readonly isResumed: boolean;
  /**
   * Aborted with a {@link HookOverError} when this node must release the last of these shards, or has stopped, even if
   * the hook has resolved by then. To detect an expired lease, use `onLost` or the signal that `owns` returns.
   */
  readonly signal: AbortSignal;
}

/** A shard that this node no longer serves. */
export interface LostShard {
  readonly shard: ShardId;
  /** The fencing token that this node held for the shard. */
  readonly epoch: LogIndex;
}

/**
 * The reason why an ownership ended:
 *
 * - `released`: The application has released the shard gracefully.
 * - `leaseLost`: The node's lease has expired, so another node may take over the shard at any moment.
 * - `moved`: The shard was taken away while the application's thread was too busy to be notified.
 * - `stopped`: The node has stopped.
 */
export type OwnershipEnd = 'released' | 'leaseLost' | 'moved' | 'stopped';

/** The shards that this node has stopped serving without a graceful release. */
export interface ShardLoss {
  readonly shards: readonly LostShard[];
  readonly reason: Exclude<OwnershipEnd, 'released'>;
}

export interface ShardHooks {
  /**
   * Called when shards must be released. By then, `owns` already returns undefined for them. Resolve the promise once
   * the work in progress has finished. If the hook rejects, or resolves after `deadlineMs` (on the same clock as
   * `now()`), this node logs an error and loses its lease, and the shards move once the lease has expired. It is safe
   * to resolve after the signal has been aborted. Default: shards are released immediately.
   */
  readonly onRelease?: (shards: readonly ShardId[], deadlineMs: number, release: ShardRelease) => Promise<void>;
  /**
   * Called when this node has acquired shards, with any state that their previous owner handed over. `owns` reports the
   * shards as owned only once the hook has resolved and the lease is valid, so use this hook to load their data. If the
   * hook rejects, it is retried for the shards that this node still owns, first after 1 s and then with a back-off of
   * up to 30 s. It is never called for a shard until any `onRelease` call for that shard has settled. Default: shards
   * are served immediately.
   */
  readonly onAcquire?: (acquisition: ShardAcquisition) => Promise<void>;
  /**
   * Called as soon as this node stops serving shards without a graceful release, even if it is cut off from the
   * cluster. Stop all work on the shards, because nothing waits for this hook. If the shards then move, `onRelease`
   * follows when the node learns of it. If the lease is renewed first, the node serves them again with the same epoch,
   * and `onAcquire` is not called. Default: only the ownerships' signals report the loss.
   */
  readonly onLost?: (loss: ShardLoss) => void;
  /** If true, `owns` reports new shards as owned immediately, while `onAcquire` is still running. Default: false. */
  readonly servesBeforeAcquired?: boolean;
}

export type HookEnd = ReleaseEnd | 'stopped';

/** The abort reason of a hook's signal. */
export class HookOverError extends FunkError {
  readonly code = 'FUNK_HOOK_OVER';
  readonly reason: HookEnd;

  constructor(reason: HookEnd) {
    super(`this hook call was cancelled: ${reason}`);
    this.reason = reason;
  }
}

const OWNERSHIP_ENDS: Readonly<Record<OwnershipEnd, string>> = {
  released: 'it was released',
  leaseLost: "the node's lease has expired",
  moved: 'it has moved',
  stopped: 'the node has stopped',
};

/** The abort reason of an ownership's signal. */
export class OwnershipEndedError extends FunkError {
  readonly code = 'FUNK_OWNERSHIP_ENDED';
  readonly reason: OwnershipEnd;

  constructor(reason: OwnershipEnd) {
    super(`this node no longer serves the shard: ${OWNERSHIP_ENDS[reason]}`);
    this.reason = reason;
  }
}

/** The state to hand over is too large, or its shard is not part of this release. The state was ignored. */
export class HandOverRefusedError extends FunkError {
  readonly code = 'FUNK_HAND_OVER_REFUSED';
}

/** The arguments of the hook calls, in a form that can be sent between threads. */
export interface ReleaseCall {
  readonly version: LogIndex;
  readonly shards: readonly ReleasedShard[];
  readonly deadlineMs: number;
  readonly signal: AbortSignal;
  /** Reports that all shards except these may already move. */
  readonly releaseExcept?: (held: readonly ShardId[]) => void;
}

export type AcquireCall = ShardAcquisition;
