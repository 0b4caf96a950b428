/**
 * Tracks which shards the maps allow this process to serve, and which it still has to release (ownership.md O-1,
 * O-5, O-6, O-7).
 *
 * ```
 * not mine -> serving                        a commit assigns the shard to this process (O-7)
 * not mine -> loading -> serving             likewise, if the application must become ready first
 * serving, loading -> draining               a proposal takes it away, and new work stops immediately (O-5)
 * draining -> drained                        the application has released it
 * draining, drained -> serving (or loading)  a newer proposal does not take it away (O-6)
 * draining -> left                           a commit took it before the application had finished
 * drained, left -> not mine
 * ```
 *
 * During a slow release, the leader commits other moves in between. Such a map does not resume the shards, and does not
 * interrupt the application (O-32). It can take those that the application has already finished with (O-33).
 */
import { assert } from '../../base/assert.ts';
import { type LogIndex, NO_INDEX, type ShardId } from '../../model/ids.ts';
import {
  endsResize,
  type FormerOwner,
  layoutOf,
  type Owner,
  type ServingEdition,
  type ShardMap,
  sharedShards,
  slotCount,
} from '../../model/shards/shard-map.ts';
import { HELD_SHARDS_MAX } from '../../wire/sharding/lease.ts';
import { RELEASE_SHARE, releaseTimeMs, SLOW_AFTER_SHARE, type ShardingConfig } from './config.ts';
import type { PendingMap } from './map-state.ts';
import type { ShardingEffect, ShardsToRelease } from './messages.ts';
import { type Numbering, restartsAllShards } from './resizing.ts';
import type { OwnerPair, OwnershipRules } from './rules.ts';

const NOT_OWNED = 0;
const SERVING = 1;
const DRAINING = 2;
const DRAINED = 3;
const LEFT = 4;
const LOADING = 5;

export interface MapView {
  readonly active: ShardMap | undefined;
  readonly pending: PendingMap | undefined;
  /**
   * The map that was active before this change, if it is known. It identifies the previous owner of each shard that
   * starts on this node.
   */
  readonly before?: ShardMap | undefined;
}

/** Shards that have the same epoch and start for the same reason. They are reported in one effect. */
interface Starting {
  readonly epoch: LogIndex;
  readonly isResumed: boolean;
  readonly shards: ShardId[];
  readonly from: (FormerOwner | undefined)[];
}

/** The work that must finish before this process acknowledges a proposal. */
interface Release {
  /** The proposal that started the release. A slow release keeps this version through later proposals. */
  readonly version: LogIndex;
  deadline: number;
  /** The time from which the leader is told that the release is slow, or Infinity if it is never told (O-30). */
  readonly slowAt: number;
  /** True if the application has finished, and its state is being sent again for a newer proposal. */
  readonly isResend: boolean;
  /** The shards that are still draining, once the application has finished with the others. */
  held?: readonly ShardId[];
}

const NEVER = Number.POSITIVE_INFINITY;
/** After a map that does not take the shards of a slow release, the next one is awaited for this many ack timeouts. */
const HOLD_ACK_TIMEOUTS = 2;

export class ServedShards {
  readonly #self: OwnerPair;
  readonly #rules: OwnershipRules;
  readonly #config: ShardingConfig;
  #maps: MapView = { active: undefined, pending: undefined };
  #status: Uint8Array = new Uint8Array(0);
  #epochs: Float64Array = new Float64Array(0);
  #numbering: Numbering = { shardCount: 0 };
  /** Whether this process has never been assigned a shard. */
  #hasNeverOwned = true;
  #servingCount = 0;
  #servingNextCount = 0;
  #loadingCount = 0;
  #edition: ServingEdition = { shardCount: 0 };
  #releasing: Release | undefined;
  /**
   * Set from when a release becomes slow until its shards have moved or resumed. They resume at `holdUntil` unless a
   * proposal takes them first, and `holdUntil` is never extended beyond `latest`.
   */
  #slow: { holdUntil: number; latest: number } | undefined;
  /** Whether this process has stopped serving shards that are still its own. Otherwise, no release becomes slow. */
  #hasPausedShards = false;
  /** Whether the application has handed over state for shards that have not moved yet. */
  #hasState = false;
  #releasedVersion: LogIndex = 0 as LogIndex;

  constructor(self: OwnerPair, rules: OwnershipRules, config: ShardingConfig) {
    this.#self = self;
    this.#rules = rules;
    this.#config = config;
  }

  /** The latest proposal for which this process has released the shards that it loses. It never decreases (SO-8). */
  get releasedVersion(): LogIndex {
    return this.#releasedVersion;
  }

  /** Whether the leader should wait for this process's acknowledgement beyond the usual timeout (O-30). */
  get isReleasingSlowly(): boolean {
    return this.#slow !== undefined && this.#releasing !== undefined && this.#releasing.slowAt !== NEVER;
  }

  /** Whether the application has finished, and only its state has yet to be sent for the newest proposal (O-41). */
  get isResending(): boolean {
    return this.#releasing?.isResend === true;
  }

  /** The shards that a slow release is still waiting for, if the others may move (O-33). */
  get held(): readonly ShardId[] | undefined {
    return this.isReleasingSlowly ? this.#releasing?.held : undefined;
  }

  /** Whether the shards of a slow release have neither moved nor resumed yet. */
  get hasSlowRelease(): boolean {
    return this.#slow !== undefined;
  }

  /** Whether the application is releasing shards. */
  get isReleasing(): boolean {
    return this.#releasing !== undefined;
  }

  nextDeadline(): number {
    const release = this.#releasing;
    if (this.#slow !== undefined) return Math.min(this.#slow.holdUntil, release?.deadline ?? NEVER);
    return this.#hasPausedShards && release !== undefined && release.slowAt < release.deadline ? release.slowAt : NEVER;
  }

  /** Starts or ends a slow release if that is due. Returns true if the leader must be notified. */
  tick(now: number, effects: ShardingEffect[]): boolean {
    if (now < this.nextDeadline()) return false;
    const release = this.#releasing;
    if (this.#slow === undefined && release !== undefined && now < release.deadline) {
      this.#slow = { holdUntil: NEVER, latest: release.deadline };
      return true;
    }
    const isHolding = this.#slow !== undefined && this.#slow.holdUntil !== NEVER;
    this.#slow = undefined;
    if (release !== undefined && now >= release.deadline) release.deadline = Number.NEGATIVE_INFINITY;
    if (isHolding) this.follow({ ...this.#maps, before: undefined }, now, effects);
    return true;
  }

  get servingCount(): number {
    return this.#servingCount;
  }

  /** How many of the served shards belong to the new set of a resize. */
  get servingNextCount(): number {
    return this.#servingNextCount;
  }

  /** The number of this process's shards that are not served yet because the application is loading them. */
  get loadingCount(): number {
    return this.#loadingCount;
  }

  /** An object that is replaced whenever a result of `epochOf` may have changed. */
  get edition(): ServingEdition {
    return this.#edition;
  }

  /** Returns the epoch under which the maps allow this process to serve `shard`. It does not check the lease. */
  epochOf(shard: ShardId): LogIndex | undefined {
    return this.#status[shard] === SERVING ? (this.#epochs[shard] as LogIndex) : undefined;
  }

  /**
   * Applies a change to the maps. It stops serving lost shards immediately, starts new ones, and asks the application
   * to release the lost ones. Returns true if the pending map takes only shards that were already
   * released for an older map, in which case a renewal should immediately acknowledge it or report a slow release.
   */
  follow(maps: MapView, now: number, effects: ShardingEffect[]): boolean {
    const { active, pending } = maps;
    if (active !== undefined && active !== this.#maps.active) this.#dropOutdated(active, now, effects);
    this.#maps = { active, pending };
    this.#renumber(active ?? pending ?? { shardCount: 0 });
    const slots = this.#status.length;
    this.#edition = { shardCount: slots };
    const started: Map<number, Starting> = new Map();
    const formerOwner = formerOwners(maps.before, slotsIn(maps.before, this.#numbering));
    const toRelease: ShardId[] = [];
    const mine = active === undefined ? -1 : this.#ownIndexIn(active.owners);
    const mineNext = this.#keeperIndex();
    const wasReleasing = this.#releasing;
    // A proposal that must wait for held shards is complete, so the released shards that it leaves here can resume.
    const isComplete = this.held !== undefined && this.#takesDraining();
    let drainedCount = 0;
    let isLost = false;
    // The shards that the pending map takes, and those of a slow release that it does not.
    let takenCount = 0;
    let heldCount = 0;
    let isWider = false;
    let hasMoved = false;
    this.#servingCount = 0;
    this.#servingNextCount = 0;
    this.#loadingCount = 0;
    const status = this.#status;
    const ownerOf = active?.ownerOf;
    const mayServeOthers = [undefined, false, true].some((byPending) => this.#rules.mayServe(false, byPending));
    const [first, end] = this.#hasNeverOwned && !mayServeOthers ? findSpan(ownerOf, mine) : [0, slots];
    this.#hasNeverOwned &&= first === end;
    for (let shard = first; shard < end; shard++) {
      const byActive = ownerOf !== undefined && ownerOf[shard] === mine;
      const before = status[shard] as number;
      // Most shards belong to other nodes both before and after the change.
      if (!byActive && before === NOT_OWNED && !mayServeOthers) continue;
      const byPending = pending === undefined ? undefined : pending.ownerOf[shard] === mineNext;
      if (this.#rules.mayServe(byActive, byPending)) {
        const epoch = (byActive ? (active?.epochs[shard] as number) : 0) as LogIndex;
        const isReleased =
          (before === DRAINING || (before === DRAINED && !isComplete)) && this.#epochs[shard] === epoch;
        if (this.#slow === undefined || !isReleased) this.#keep(shard as ShardId, epoch, formerOwner, started);
        else {
          heldCount += 1;
          if (before === DRAINING) toRelease.push(shard as ShardId);
        }
        continue;
      }
      const after = afterLoss(before, byActive);
      status[shard] = after;
      if (after === DRAINED) drainedCount += 1;
      if (after === DRAINING || after === LEFT) toRelease.push(shard as ShardId);
      if (before === DRAINING && after === LEFT) isLost = true;
      if (byActive) takenCount += 1;
      if (before === SERVING || before === LOADING) isWider = true;
      if (before === DRAINED && !byActive) hasMoved = true;
    }
    const version = this.#version();
    const continues =
      this.#slow !== undefined && toRelease.length > 0 && !isWider && !isLost && wasReleasing !== undefined;
    this.#hasPausedShards = takenCount + heldCount > 0;
    this.#hasState &&= this.#hasPausedShards;
    this.#updateHold({ takenCount, heldCount, hasMoved: (hasMoved && this.held === undefined) || isLost }, now);
    const isOver = isLost || toRelease.length === 0 || wasReleasing?.version !== version;
    if (wasReleasing?.isResend === false && isOver && !continues) {
      const reason = isLost ? 'lost' : toRelease.length === 0 ? 'resumed' : 'superseded';
      effects.push({ kind: 'releaseOver', version: wasReleasing.version, reason });
    }
    for (const group of started.values()) effects.push({ kind: 'start', layout: this.#numbering, ...group });
    if (continues) return this.#acknowledgeReleasedPart();
    if (toRelease.length > 0) {
      this.#requestRelease(toRelease, now, effects);
      return false;
    }
    this.#releasing = undefined;
    return this.#resendOrAcknowledge(now, effects) && drainedCount > 0;
  }

  /** Returns this process's index in the pending map, or -1 if it keeps no shard (O-40, O-44). */
  #keeperIndex(): number {
    const { active, pending } = this.#maps;
    if (pending === undefined || (active !== undefined && restartsAllShards(active, pending))) return -1;
    return this.#ownIndexIn(pending.owners);
  }

  /**
   * Frees the slots that a new active map uses for another shard, or assigns to this process under another epoch. The
   * application still has such a shard only if this node has missed the release.
   */
  #dropOutdated(active: ShardMap, now: number, effects: ShardingEffect[]): void {
    if (endsResize(this.#numbering, active)) {
      const [remaining] = sharedShards(this.#numbering, active);
      this.abandon(now, effects);
      effects.push({ kind: 'renumbered', remaining });
    } else if (this.#maps.active !== undefined && restartsAllShards(this.#maps.active, active)) {
      this.abandon(now, effects);
    } else if (this.#maps.pending?.version !== active.version) {
      const mine = this.#ownIndexIn(active.owners);
      this.#discard(
        (slot) => active.ownerOf[slot] === mine && active.epochs[slot] !== this.#epochs[slot],
        now,
        effects,
      );
    }
  }

  /** Gives up all shards at once. The application is asked to release those that it still has, but is not awaited. */
  abandon(now: number, effects: ShardingEffect[]): void {
    if (this.#releasing?.isResend === false)
      effects.push({ kind: 'releaseOver', version: this.#releasing.version, reason: 'lost' });
    this.#discard(() => true, now, effects);
    this.stop();
  }

  #discard(isOutdated: (slot: number) => boolean, now: number, effects: ShardingEffect[]): void {
    const shards: ShardId[] = [];
    for (let slot = 0; slot < this.#status.length; slot++) {
      const status = this.#status[slot];
      if (status !== NOT_OWNED && status !== DRAINED && isOutdated(slot)) shards.push(slot as ShardId);
    }
    if (shards.length === 0) return;
    const to = shards.map(() => undefined);
    const deadline = now + releaseTimeMs(this.#config);
    effects.push({ kind: 'release', ...this.#describe(shards), to, version: NO_INDEX, deadline });
  }

  /** Decides how long the shards of a slow release stay paused if no proposal takes them (O-32). */
  #updateHold(
    map: { readonly takenCount: number; readonly heldCount: number; readonly hasMoved: boolean },
    now: number,
  ): void {
    const slow = this.#slow;
    if (slow === undefined) return;
    const holdMs = HOLD_ACK_TIMEOUTS * this.#config.ackTimeoutMs + this.#config.followLagMs;
    if (map.takenCount > 0) slow.holdUntil = NEVER;
    else if (map.heldCount === 0) this.#slow = undefined;
    else if (map.hasMoved) slow.holdUntil = now;
    else slow.holdUntil = Math.min(now, slow.latest) + holdMs;
  }

  /** The version of the newest map. */
  #version(): LogIndex {
    return this.#maps.pending?.version ?? this.#maps.active?.version ?? (0 as LogIndex);
  }

  /** Marks these shards as ready to serve. Shards that have since been lost or have a different epoch are skipped. */
  onAcquired(shards: readonly ShardId[], epoch: LogIndex): void {
    for (const shard of shards) {
      if (this.#status[shard] !== LOADING || this.#epochs[shard] !== epoch) continue;
      this.#status[shard] = SERVING;
      this.#countServing(shard);
      this.#loadingCount -= 1;
    }
    this.#edition = { shardCount: this.#status.length };
  }

  /**
   * Called when the application has released the shards requested by `release`. Returns true if the leader must be
   * notified.
   */
  onReleased(
    { version, hasState = false }: { readonly version: LogIndex; readonly hasState?: boolean },
    now: number,
    effects: ShardingEffect[],
  ): boolean {
    const releasing = this.#releasing;
    if (releasing === undefined || releasing.version !== version) return false;
    this.#releasing = undefined;
    for (let shard = 0; shard < this.#status.length; shard++) {
      if (this.#status[shard] === DRAINING) this.#status[shard] = DRAINED;
      else if (this.#status[shard] === LEFT) this.#status[shard] = NOT_OWNED;
    }
    // It is too late to acknowledge the release (O-5). The leader will leave this node out of the next map, or has
    // already made a new proposal.
    if (now > releasing.deadline) return false;
    // The state has just been sent, but only that of this release, and only for the proposal that started it.
    const isStateSent = version === this.#version() && (releasing.isResend || !this.#hasState);
    this.#hasState ||= hasState;
    const hasNews = isStateSent ? this.#acknowledge(version) : this.#resendOrAcknowledge(now, effects);
    return hasNews || this.#slow !== undefined;
  }

  /**
   * Called when the application has finished with all shards of a release except `held`, which makes the release slow
   * at once. Returns true if the leader must be notified.
   */
  onReleasedExcept(version: LogIndex, held: readonly ShardId[], now: number): boolean {
    const release = this.#releasing;
    if (release?.version !== version || release.slowAt === NEVER || now >= release.deadline) return false;
    // State from an earlier release would have to be sent again before any acknowledgement.
    if (!this.#hasPausedShards || this.#hasState || held.length > HELD_SHARDS_MAX) return false;
    const remaining = new Set<number>(held);
    for (let shard = 0; shard < this.#status.length; shard++)
      if (this.#status[shard] === DRAINING && !remaining.has(shard)) this.#status[shard] = DRAINED;
    release.held = held;
    this.#slow ??= { holdUntil: NEVER, latest: release.deadline };
    this.#acknowledgeReleasedPart();
    return true;
  }

  /** Acknowledges a proposal that takes none of the shards that are still held (O-33). */
  #acknowledgeReleasedPart(): boolean {
    const { pending } = this.#maps;
    if (pending === undefined || this.held === undefined || this.#takesDraining()) return false;
    return this.#acknowledge(pending.version);
  }

  /** Returns true if the pending map takes a shard that the application is still working on. */
  #takesDraining(): boolean {
    const { pending } = this.#maps;
    if (pending === undefined) return false;
    const mine = this.#keeperIndex();
    return this.#status.some((status, shard) => status === DRAINING && pending.ownerOf[shard] !== mine);
  }

  /** Called when the application has failed to release the shards, so that nobody waits for it any longer. */
  onReleaseFailed(version: LogIndex): void {
    if (this.#releasing?.version === version) this.#releasing.deadline = Number.NEGATIVE_INFINITY;
  }

  /** Stops serving all shards for a graceful stop, regardless of later maps. */
  stop(): void {
    this.#renumber({ shardCount: 0 });
    this.#releasing = undefined;
    this.#slow = undefined;
    this.#hasState = false;
  }

  /** Throws if the served shards are inconsistent with the maps. */
  check(maps: MapView): void {
    const { active, pending } = maps;
    const slotInPending = slotsIn(pending, this.#numbering);
    let count = 0;
    for (let shard = 0; shard < this.#status.length; shard++) {
      if (this.#status[shard] !== SERVING) continue;
      count += 1;
      const owner = active?.owners[active.ownerOf[shard] as number];
      const next = pending?.owners[pending.ownerOf[slotInPending(shard)] as number];
      assert(
        owner !== undefined && this.#isSelf(owner),
        'O-1: every served shard must be assigned to this node in the active map',
      );
      assert(
        pending === undefined || (next !== undefined && this.#isSelf(next)),
        'O-1: a shard that a pending map moves away must not be served',
      );
      assert(this.#epochs[shard] === active?.epochs[shard], 'the epoch of a served shard must match the active map');
    }
    assert(
      this.#releasing !== undefined || !this.#status.includes(DRAINING),
      'O-32: a draining shard must be part of a release',
    );
    assert(this.#slow === undefined || this.#hasPausedShards, 'O-30: a slow release must end when its shards move');
    assert(count === this.#servingCount, 'the count of served shards must be accurate');
  }

  /** Asks the application to release `shards`. */
  #requestRelease(shards: readonly ShardId[], now: number, effects: ShardingEffect[]): void {
    const version = this.#version();
    if (this.#releasing?.version === version && !this.#releasing.isResend) return;
    const { deadline } = this.#startRelease(false, now);
    if (this.#slow !== undefined) this.#slow.latest = deadline;
    effects.push({ kind: 'release', ...this.#describe(shards), version, deadline });
  }

  #startRelease(isResend: boolean, now: number): Release {
    const { ackTimeoutMs, releaseTimeoutMs } = this.#config;
    const slowAt = releaseTimeoutMs > RELEASE_SHARE * ackTimeoutMs ? now + SLOW_AFTER_SHARE * ackTimeoutMs : NEVER;
    this.#releasing = { version: this.#version(), deadline: now + releaseTimeMs(this.#config), slowAt, isResend };
    return this.#releasing;
  }

  /**
   * Acknowledges the newest map, whose shards the application has released. State that it handed over is valid for only
   * one proposal, so it is sent again first. Returns true if the leader must be notified.
   */
  #resendOrAcknowledge(now: number, effects: ShardingEffect[]): boolean {
    const version = this.#version();
    if (!this.#hasState || version <= this.#releasedVersion) return this.#acknowledge(version);
    const drained: ShardId[] = [];
    for (let shard = 0; shard < this.#status.length; shard++)
      if (this.#status[shard] === DRAINED) drained.push(shard as ShardId);
    const moves = this.#describe(drained);
    if (moves.to.every((owner) => owner === undefined)) return this.#acknowledge(version);
    const { deadline } = this.#startRelease(true, now);
    effects.push({ kind: 'resendState', ...moves, version, deadline });
    return this.#slow !== undefined;
  }

  /** Returns the epoch of each shard, and its owner in the newest map unless this process simply keeps it. */
  #describe(shards: readonly ShardId[]): Pick<ShardsToRelease, 'shards' | 'layout' | 'epochs' | 'to'> {
    const next = this.#maps.pending ?? this.#maps.active;
    const slotInNext = slotsIn(next, this.#numbering);
    const mine = next?.owners[next === this.#maps.pending ? this.#keeperIndex() : this.#ownIndexIn(next.owners)];
    const to = shards.map((shard) => {
      const owner = ownerIn(next, slotInNext(shard));
      return owner === mine ? undefined : owner;
    });
    return { shards, layout: this.#numbering, epochs: shards.map((shard) => this.#epochs[shard] as LogIndex), to };
  }

  /** Records that the maps allow this process to serve `shard` under `epoch`. */
  #keep(
    shard: ShardId,
    epoch: LogIndex,
    formerOwner: (shard: ShardId) => FormerOwner | undefined,
    started: Map<number, Starting>,
  ): void {
    const was = this.#status[shard] as number;
    const isSame = this.#epochs[shard] === epoch;
    const isRunning = isSame && (was === SERVING || was === LOADING);
    if (!isRunning) {
      const isResumed = isSame && (was === DRAINING || was === DRAINED);
      const group = findGroup(started, epoch, isResumed);
      group.shards.push(shard);
      group.from.push(isResumed ? { node: this.#self.node, boot: this.#self.boot, epoch } : formerOwner(shard));
    }
    const isLoading = isRunning ? was === LOADING : this.#config.startsLoading;
    this.#status[shard] = isLoading ? LOADING : SERVING;
    this.#epochs[shard] = epoch;
    if (isLoading) this.#loadingCount += 1;
    else this.#countServing(shard);
  }

  #countServing(shard: ShardId): void {
    this.#servingCount += 1;
    if (shard >= this.#numbering.shardCount) this.#servingNextCount += 1;
  }

  #acknowledge(version: LogIndex): boolean {
    if (version <= this.#releasedVersion) return false;
    this.#releasedVersion = version;
    return true;
  }

  /** Adds the slots of a new set of shards, or drops all slots. */
  #renumber(numbering: Numbering): void {
    const { shardCount, nextShardCount } = numbering;
    if (shardCount === this.#numbering.shardCount && nextShardCount === this.#numbering.nextShardCount) return;
    const status = this.#status;
    const epochs = this.#epochs;
    this.#status = new Uint8Array(slotCount(numbering));
    this.#epochs = new Float64Array(slotCount(numbering));
    if (shardCount === this.#numbering.shardCount) {
      this.#status.set(status);
      this.#epochs.set(epochs);
    }
    this.#numbering = layoutOf(numbering);
    this.#servingCount = countOf(this.#status, SERVING);
    this.#servingNextCount = countOf(this.#status.subarray(shardCount), SERVING);
    this.#loadingCount = countOf(this.#status, LOADING);
    this.#edition = { shardCount: slotCount(numbering) };
  }

  #isSelf(owner: OwnerPair): boolean {
    return this.#rules.isSameOwner(owner, this.#self);
  }

  #ownIndexIn(owners: readonly Owner[]): number {
    return owners.findIndex((owner) => this.#isSelf(owner));
  }
}

/** Returns the range that spans the owner's shards, from its first shard to one past its last. */
function findSpan(ownerOf: Uint16Array | undefined, owner: number): readonly [number, number] {
  return ownerOf?.includes(owner) === true ? [ownerOf.indexOf(owner), ownerOf.lastIndexOf(owner) + 1] : [0, 0];
}

/** Returns the matching group, and adds it if it does not exist. */
function findGroup(started: Map<number, Starting>, epoch: LogIndex, isResumed: boolean): Starting {
  const key = 2 * epoch + Number(isResumed);
  const found = started.get(key);
  if (found !== undefined) return found;
  const group: Starting = { epoch, isResumed, shards: [], from: [] };
  started.set(key, group);
  return group;
}

/**
 * Returns a function that maps a slot of `numbering` to the same shard's slot in `map`, or to -1 if `map` does not
 * contain that shard.
 */
function slotsIn(map: Numbering | undefined, numbering: Numbering): (slot: number) => number {
  if (map === undefined) return () => -1;
  if (map.shardCount === numbering.shardCount && map.nextShardCount === numbering.nextShardCount) return (slot) => slot;
  const shared = sharedShards(numbering, map);
  return (slot) => {
    const stretch = shared.find(({ before, count }) => slot >= before && slot < before + count);
    return stretch === undefined ? -1 : stretch.after + slot - stretch.before;
  };
}

/**
 * Returns the next status of a shard that must not be served. `byActive` is true if the active map still assigns it to
 * this process.
 */
function afterLoss(before: number, byActive: boolean): number {
  switch (before) {
    case SERVING:
    case LOADING:
      return byActive ? DRAINING : LEFT;
    case DRAINING:
      return byActive ? DRAINING : LEFT;
    case DRAINED:
      return byActive ? DRAINED : NOT_OWNED;
    case LEFT:
      return LEFT;
    default:
      // The pending map takes the shard away before this node ever served it, so there is nothing to release.
      return byActive ? DRAINED : NOT_OWNED;
  }
}

/**
 * Returns a function that looks up each shard's owner in the map. Shards with the same owner and epoch share one
 * object, which makes messages to another thread smaller.
 */
function formerOwners(
  map: ShardMap | undefined,
  slotIn: (slot: number) => number,
): (shard: ShardId) => FormerOwner | undefined {
  if (map === undefined) return () => undefined;
  const known = new Map<OwnerPair, Map<number, FormerOwner>>();
  return (shard) => {
    const slot = slotIn(shard);
    const owner = ownerIn(map, slot);
    if (owner === undefined) return undefined;
    const epoch = map.epochs[slot] as LogIndex;
    const byEpoch = known.getOrInsertComputed(owner, () => new Map<number, FormerOwner>());
    return byEpoch.getOrInsert(epoch, { node: owner.node, boot: owner.boot, epoch });
  };
}

function ownerIn(map: Pick<PendingMap, 'owners' | 'ownerOf'> | undefined, shard: number): OwnerPair | undefined {
  return map?.owners[map.ownerOf[shard] as number];
}

function countOf(status: Uint8Array, wanted: number): number {
  if (!status.includes(wanted)) return 0;
  let count = 0;
  for (const one of status) if (one === wanted) count += 1;
  return count;
}
