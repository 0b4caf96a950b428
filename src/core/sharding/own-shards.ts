/**
 * Tracks which shards the maps allow this process to serve, and which it still has to release (docs/ownership.md O-1,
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
 */
import { assert } from '../../base/assert.ts';
import type { LogIndex, ShardId } from '../../model/ids.ts';
import {
  type FormerOwner,
  type Owner,
  type ServingEdition,
  type ShardMap,
  sharedShards,
  slotCount,
} from '../../model/shard-map.ts';
import type { PendingMap } from './map-state.ts';
import type { ShardingEffect } from './messages.ts';
import type { Numbering } from './resizing.ts';
import type { OwnerPair, OwnershipRules } from './rules.ts';

const NOT_MINE = 0;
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

export class OwnShards {
  readonly #self: OwnerPair;
  readonly #rules: OwnershipRules;
  readonly #startsLoading: boolean;
  #status: Uint8Array = new Uint8Array(0);
  #epochs: Float64Array = new Float64Array(0);
  #numbering: Numbering = { shardCount: 0 };
  /** Whether this process has never been assigned a shard. */
  #hasNeverOwned = true;
  #servingCount = 0;
  #loadingCount = 0;
  #edition: ServingEdition = { shardCount: 0 };
  #releasing: { readonly version: LogIndex; readonly deadline: number } | undefined;
  #releasedVersion: LogIndex = 0 as LogIndex;

  constructor(self: OwnerPair, rules: OwnershipRules, startsLoading: boolean) {
    this.#self = self;
    this.#rules = rules;
    this.#startsLoading = startsLoading;
  }

  /** The latest proposal for which this process has released the shards that it loses. It never decreases (SO-8). */
  get releasedVersion(): LogIndex {
    return this.#releasedVersion;
  }

  get isReleasingSlowly(): boolean {
    return false;
  }

  get servingCount(): number {
    return this.#servingCount;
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
   * to release the lost ones by `deadline`. Returns true if the pending map takes only shards that were already
   * released for an older map, in which case a renewal should acknowledge it immediately.
   */
  follow(maps: MapView, deadline: number, effects: ShardingEffect[]): boolean {
    const { active, pending } = maps;
    this.#renumber(active ?? pending ?? { shardCount: 0 });
    const slots = this.#status.length;
    const slotInPending = slotsIn(pending, this.#numbering);
    this.#edition = { shardCount: slots };
    const started: Starting[] = [];
    const formerOwner = formerOwners(maps.before, slotsIn(maps.before, this.#numbering));
    const toRelease: ShardId[] = [];
    const mine = active === undefined ? -1 : this.#ownIndexIn(active.owners);
    const mineNext = pending === undefined ? -1 : this.#ownIndexIn(pending.owners);
    const wasReleasing = this.#releasing;
    let drainedCount = 0;
    let isLost = false;
    this.#servingCount = 0;
    this.#loadingCount = 0;
    const [status, ownerOf] = [this.#status, active?.ownerOf];
    const mayServeOthers = [undefined, false, true].some((byPending) => this.#rules.mayServe(false, byPending));
    const [first, end] = this.#hasNeverOwned && !mayServeOthers ? findSpan(ownerOf, mine) : [0, slots];
    this.#hasNeverOwned &&= first === end;
    for (let shard = first; shard < end; shard++) {
      const byActive = ownerOf !== undefined && ownerOf[shard] === mine;
      const before = status[shard] as number;
      // Most shards belong to other nodes both before and after the change.
      if (!byActive && before === NOT_MINE && !mayServeOthers) continue;
      // A shard that does not exist in the pending map counts as lost.
      const byPending = pending === undefined ? undefined : pending.ownerOf[slotInPending(shard)] === mineNext;
      if (this.#rules.mayServe(byActive, byPending)) {
        const epoch = (byActive ? (active?.epochs[shard] as number) : 0) as LogIndex;
        this.#keep(shard as ShardId, epoch, formerOwner, started);
        continue;
      }
      const after = afterLoss(before, byActive);
      status[shard] = after;
      if (after === DRAINED) drainedCount += 1;
      if (after === DRAINING || after === LEFT) toRelease.push(shard as ShardId);
      if (before === DRAINING && after === LEFT) isLost = true;
    }
    const version = pending?.version ?? active?.version ?? (0 as LogIndex);
    if (wasReleasing !== undefined && (isLost || wasReleasing.version !== version)) {
      const reason = isLost ? 'lost' : toRelease.length === 0 ? 'resumed' : 'superseded';
      effects.push({ kind: 'releaseOver', version: wasReleasing.version, reason });
    }
    for (const group of started) effects.push({ kind: 'start', ...group });
    const request = { version, deadline };
    const next = pending ?? active;
    const ownerNext = (shard: ShardId): OwnerPair | undefined =>
      ownerIn(next, pending === undefined ? shard : slotInPending(shard));
    return this.#requestRelease(request, toRelease, ownerNext, effects) && drainedCount > 0;
  }

  /** Marks these shards as ready to serve. Shards that have since been lost or have a different epoch are skipped. */
  onAcquired(shards: readonly ShardId[], epoch: LogIndex): void {
    for (const shard of shards) {
      if (this.#status[shard] !== LOADING || this.#epochs[shard] !== epoch) continue;
      this.#status[shard] = SERVING;
      this.#servingCount += 1;
      this.#loadingCount -= 1;
    }
    this.#edition = { shardCount: this.#status.length };
  }

  /**
   * Called when the application has released the shards requested by `release`. Returns true if the leader must be
   * notified.
   */
  onReleased(version: LogIndex, now: number): boolean {
    const releasing = this.#releasing;
    if (releasing === undefined || releasing.version !== version) return false;
    this.#releasing = undefined;
    for (let shard = 0; shard < this.#status.length; shard++) {
      if (this.#status[shard] === DRAINING) this.#status[shard] = DRAINED;
      else if (this.#status[shard] === LEFT) this.#status[shard] = NOT_MINE;
    }
    // It is too late to acknowledge the release (O-5). The leader will leave this node out of the next map, or has
    // already made a new proposal.
    if (now > releasing.deadline) return false;
    return this.#acknowledge(version);
  }

  /** Stops serving all shards for a graceful stop, regardless of later maps. */
  stop(): void {
    this.#renumber({ shardCount: 0 });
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
    assert(count === this.#servingCount, 'the count of served shards must be accurate');
  }

  /**
   * Asks the application to release `shards`. Returns true if there is nothing to release and the leader must be
   * notified of that.
   */
  #requestRelease(
    request: { readonly version: LogIndex; readonly deadline: number },
    shards: readonly ShardId[],
    ownerNext: (shard: ShardId) => OwnerPair | undefined,
    effects: ShardingEffect[],
  ): boolean {
    if (shards.length === 0) {
      this.#releasing = undefined;
      return this.#acknowledge(request.version);
    }
    if (this.#releasing?.version === request.version) return false;
    this.#releasing = request;
    const epochs = shards.map((shard) => this.#epochs[shard] as LogIndex);
    const to = shards.map(ownerNext);
    effects.push({ kind: 'release', shards, epochs, to, ...request });
    return false;
  }

  /** Records that the maps allow this process to serve `shard` under `epoch`. */
  #keep(
    shard: ShardId,
    epoch: LogIndex,
    formerOwner: (shard: ShardId) => FormerOwner | undefined,
    started: Starting[],
  ): void {
    const was = this.#status[shard] as number;
    const isSame = this.#epochs[shard] === epoch;
    const isRunning = isSame && (was === SERVING || was === LOADING);
    if (!isRunning) {
      const isResumed = isSame && (was === DRAINING || was === DRAINED);
      const last = started[started.length - 1];
      const group = last?.epoch === epoch && last.isResumed === isResumed ? last : findGroup(started, epoch, isResumed);
      group.shards.push(shard);
      group.from.push(isResumed ? { node: this.#self.node, boot: this.#self.boot, epoch } : formerOwner(shard));
    }
    const isLoading = isRunning ? was === LOADING : this.#startsLoading;
    this.#status[shard] = isLoading ? LOADING : SERVING;
    this.#epochs[shard] = epoch;
    if (isLoading) this.#loadingCount += 1;
    else this.#servingCount += 1;
  }

  #acknowledge(version: LogIndex): boolean {
    if (version <= this.#releasedVersion) return false;
    this.#releasedVersion = version;
    return true;
  }

  /**
   * Switches to a new shard numbering. Shards that also exist in the new numbering keep their status, and the others
   * are dropped.
   */
  #renumber(numbering: Numbering): void {
    const { shardCount, nextShardCount } = numbering;
    if (shardCount === this.#numbering.shardCount && nextShardCount === this.#numbering.nextShardCount) return;
    const [status, epochs] = [this.#status, this.#epochs];
    this.#status = new Uint8Array(slotCount(numbering));
    this.#epochs = new Float64Array(slotCount(numbering));
    for (const { count, before, after } of sharedShards(this.#numbering, numbering)) {
      this.#status.set(status.subarray(before, before + count), after);
      this.#epochs.set(epochs.subarray(before, before + count), after);
      // Restart shards that are loading, because the application would report them as ready under their old numbers.
      if (before !== after) resetLoading(this.#status.subarray(after, after + count));
    }
    this.#numbering = { shardCount, ...(nextShardCount !== undefined && { nextShardCount }) };
    this.#servingCount = countOf(this.#status, SERVING);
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
function findGroup(started: Starting[], epoch: LogIndex, isResumed: boolean): Starting {
  const found = started.find((one) => one.epoch === epoch && one.isResumed === isResumed);
  if (found !== undefined) return found;
  const group: Starting = { epoch, isResumed, shards: [], from: [] };
  started.push(group);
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
      return byActive ? DRAINED : NOT_MINE;
    case LEFT:
      return LEFT;
    default:
      // The pending map takes the shard away before this node ever served it, so there is nothing to release.
      return byActive ? DRAINED : NOT_MINE;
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
    const byEpoch = known.get(owner) ?? new Map<number, FormerOwner>();
    known.set(owner, byEpoch);
    const former = byEpoch.get(epoch) ?? { node: owner.node, boot: owner.boot, epoch };
    byEpoch.set(epoch, former);
    return former;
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

function resetLoading(status: Uint8Array): void {
  for (let slot = 0; slot < status.length; slot++) if (status[slot] === LOADING) status[slot] = NOT_MINE;
}
