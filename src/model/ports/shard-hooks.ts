/** The public hooks that notify an application when it gains or loses shards. `shard-hook-calls.ts` calls them. */
import { FunkError } from '../../base/errors.ts';
import type { LogIndex, ShardId } from '../ids.ts';
import type { FormerOwner, OwnerPair, ReleaseEnd, ShardLayout } from '../shards/shard-map.ts';

/** The set that all shards of a hook call belong to. With `preparesForResize`, each set has its own calls. */
export interface ShardSet {
  /** The number of shards in the set. Pass it to `owns` and `shardOf`. */
  readonly shardCount: number;
  /**
   * Whether this is the new set of a resize that is in progress, which requires `preparesForResize`. Keys still map to
   * the old set. When the resize ends, all shards are released, and those that remain are acquired again with `isNext`
   * false and a new fencing token.
   */
  readonly isNext: boolean;
}

/** A shard that must be released. */
export interface ReleasedShard {
  readonly shard: ShardId;
  /** The number of shards in the shard's set. During a resize, `shard` is unique only together with this. */
  readonly shardCount: number;
  /** The fencing token that this node held for the shard. */
  readonly epoch: LogIndex;
  /**
   * The shard's next owner, identified by its node ID and boot ID. It is undefined if the next owner is unknown, or if
   * a resize retires the shard. Do not rely on `handOver` then.
   */
  readonly to: OwnerPair | undefined;
}

/** A release of shards. It remains in progress until the hook settles or the release is canceled. */
export interface ShardRelease extends ShardSet {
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
  /** The number of shards in the shard's set. During a resize, `shard` is unique only together with this. */
  readonly shardCount: number;
  /** The shard's previous owner and fencing token, or undefined if there was none or this node does not know them. */
  readonly from: FormerOwner | undefined;
  /**
   * The state that the previous owner handed over when it released the shard. It is undefined if that owner died or did
   * not hand over any state, or if the state was lost. It comes from an earlier owner only if nobody has served the
   * shard since. For a resumed shard, it is the state that this node handed over.
   */
  readonly state: Uint8Array | undefined;
}

/** A set of shards that this node acquires at the same time. */
export interface ShardAcquisition extends ShardSet {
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
  /** The number of shards in the shard's set. During a resize, `shard` is unique only together with this. */
  readonly shardCount: number;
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
export interface ShardLoss extends ShardSet {
  readonly shards: readonly LostShard[];
  readonly reason: Exclude<OwnershipEnd, 'released'>;
}

/** The shards that this node serves again after a loss, with the same fencing tokens. */
export interface ShardResumption extends ShardSet {
  readonly shards: readonly LostShard[];
}

export interface ShardHooks {
  /**
   * Called when shards must be released. By then, `owns` already returns undefined for them. Resolve the promise once
   * the work in progress has finished. If the hook rejects, or resolves after `deadlineMs` (on the same clock as
   * `now()`), this node logs an error and loses its lease, and the shards move once the lease has expired. It is safe
   * to resolve after the signal has been aborted. The list can include shards that the application has not loaded, or
   * has discarded in a superseded call, so hand over only the state that it has. Shards that a hold or a routed request
   * still uses are listed in a later call, when that work has finished or after one second, unless they are served again
   * by then. Default: shards are released immediately.
   */
  readonly onRelease?: (shards: readonly ShardId[], deadlineMs: number, release: ShardRelease) => Promise<void>;
  /**
   * Called when this node has acquired shards, with any state that their previous owner handed over. `owns` reports the
   * shards as owned only once the hook has resolved and the lease is valid, so use this hook to load their data. If the
   * hook rejects, it is retried for the shards that this node still owns, first after 1 s and then with a back-off of
   * up to 30 s. It is never called for a shard until the earlier hook calls for that shard have settled. Default:
   * shards are served immediately.
   */
  readonly onAcquire?: (acquisition: ShardAcquisition) => Promise<void>;
  /**
   * Called as soon as this node stops serving shards without a graceful release, even if it is cut off from the
   * cluster. Stop all work on the shards, because nothing waits for this hook. If the shards then move, `onRelease`
   * follows when the node learns of it. If the lease is renewed first, the node serves them again with the same epoch,
   * and calls `onResume` instead of `onAcquire`. Default: only the ownerships' signals report the loss.
   */
  readonly onLost?: (loss: ShardLoss) => void;
  /**
   * Called when this node serves lost shards again, because its lease has returned before they moved. No other node has
   * served them in between, so their data is still valid. Restart the work that `onLost` has stopped. If the lease was
   * lost while `onAcquire` was running, `onLost` is repeated when that hook has resolved, so no work starts twice.
   * Default: none.
   */
  readonly onResume?: (resumption: ShardResumption) => void;
  /** If true, `owns` reports new shards as owned immediately, while `onAcquire` is still running. Default: false. */
  readonly servesBeforeAcquired?: boolean;
  /**
   * If true, the hooks are also called for the new set of shards while a resize is in progress, with `isNext` true, and
   * a node's events list that set too. Default: false, so the new set is first reported when keys map to it.
   */
  readonly preparesForResize?: boolean;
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

/** The node's side of the hook calls, which can be sent between threads. Each `shard` is a slot of `layout`. */
export interface ReleaseCall {
  readonly version: LogIndex;
  readonly layout: ShardLayout;
  readonly shards: readonly Omit<ReleasedShard, 'shardCount'>[];
  readonly deadlineMs: number;
  readonly signal: AbortSignal;
  /** Reports that all shards except these may already move. */
  readonly releaseExcept?: (held: readonly ShardId[]) => void;
}

export interface AcquireCall extends Pick<ShardAcquisition, 'epoch' | 'isResumed' | 'signal'> {
  readonly layout: ShardLayout;
  readonly shards: readonly Omit<AcquiredShard, 'shardCount'>[];
}

/** Divides slots into the sets that the application has asked for, in which each shard has its own number. */
export function splitBySet<Slot extends { readonly shard: ShardId }>(
  slots: readonly Slot[],
  { shardCount, nextShardCount }: ShardLayout,
  { preparesForResize }: Pick<ShardHooks, 'preparesForResize'>,
): (ShardSet & { readonly shards: (Slot & Pick<ShardSet, 'shardCount'>)[] })[] {
  const current: (Slot & { shardCount: number })[] = [];
  const next: typeof current = [];
  for (const slot of slots) {
    if (nextShardCount === undefined || slot.shard < shardCount) current.push({ shardCount, ...slot });
    else if (preparesForResize === true)
      next.push({ shardCount: nextShardCount, ...slot, shard: slot.shard - shardCount });
  }
  return [
    { shardCount, isNext: false, shards: current },
    { shardCount: nextShardCount ?? 0, isNext: true, shards: next },
  ].filter(({ shards }) => shards.length > 0);
}
