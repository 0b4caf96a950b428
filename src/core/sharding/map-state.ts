/**
 * The replicated part of shard ownership, which consists of an active map and at most one pending map. Only log entries
 * change it, so all nodes that have applied the same entries have the same value (ownership.md sections 1, 2 and
 * 5).
 */
import { assert } from '../../base/assert.ts';
import { DecodeError } from '../../base/errors.ts';
import { type LogIndex, NO_INDEX, type Term } from '../../model/ids.ts';
import { type Owner, type ShardMap, sharedShards, slotCount } from '../../model/shards/shard-map.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardSettings } from '../../model/shards/shard-settings.ts';
import type { ShardCommand, ShardConfigure, ShardPropose } from '../../wire/sharding/map-entry.ts';
import { decodeMapImage, encodeMapImage, type PendingMap } from '../../wire/sharding/map-image.ts';
import { WORKER_ID_MAX, WORKER_ID_MIN } from '../../wire/sharding/owner-table.ts';
import { type Numbering, numberingAfter } from './resizing.ts';

export type { PendingMap } from '../../wire/sharding/map-image.ts';

/**
 * The effect of applying an entry. An entry is `ignored` if its command comes from a different term, has a shard count
 * that the settings do not allow, reuses a quarantined worker ID, commits a map that is not pending, or is based on
 * settings that have since changed.
 */
export type MapChange = 'ignored' | 'proposed' | 'committed' | 'configured';

export class MapState {
  #active: ShardMap | undefined;
  #pending: PendingMap | undefined;
  #lastWorkerId: number = WORKER_ID_MAX;
  #settings: ShardSettings = DEFAULT_SHARD_SETTINGS;
  #logTimeMs = 0;
  #quarantined: Map<number, number> = new Map();
  #moved = 0;
  /**
   * The encoded state. It is cached until it changes, because it is needed for every state digest while keys are being
   * written.
   */
  #image: Uint8Array | undefined;

  get active(): ShardMap | undefined {
    return this.#active;
  }

  /** The version of the active map, or 0 before the first map. */
  get activeVersion(): LogIndex {
    return this.#active?.version ?? (0 as LogIndex);
  }

  get pending(): PendingMap | undefined {
    return this.#pending;
  }

  get settings(): ShardSettings {
    return this.#settings;
  }

  /** The most recently assigned worker ID. It starts at the highest ID, so that the lowest is assigned first. */
  get lastWorkerId(): number {
    return this.#lastWorkerId;
  }

  /** The number of shards that changed owner in the last commit. */
  get moved(): number {
    return this.#moved;
  }

  /** Returns the log time after an entry written at `atMs`. Log time never decreases. */
  timeAt(atMs: number): number {
    return Math.max(this.#logTimeMs, atMs);
  }

  /**
   * Returns true if a worker ID is quarantined at `atMs`, which is the leader's wall clock time when it computed the
   * plan.
   */
  isQuarantined(workerId: number, atMs: number): boolean {
    const since = this.#quarantined.get(workerId);
    return since !== undefined && this.timeAt(atMs) - since < this.#settings.workerQuarantineMs;
  }

  /** The shard counts of the next map, or undefined before the first map. */
  get numbering(): Numbering | undefined {
    return this.#active === undefined ? undefined : numberingAfter(this.#active, this.#settings);
  }

  /**
   * Applies a command from the entry with this `index` and `term`. A command from a different term was delayed until
   * after its proposer lost leadership, and is ignored (raft.md 6.5). `epochFloor` is the cluster's floor as of that entry.
   */
  apply(index: LogIndex, term: Term, command: ShardCommand, epochFloor: LogIndex = NO_INDEX): MapChange {
    if (command.term !== term) return 'ignored';
    this.#image = undefined;
    switch (command.kind) {
      case 'shardPropose':
        return this.#propose(index, command);
      case 'shardConfigure':
        return this.#configure(index, command);
      case 'shardStale':
        return 'ignored';
      case 'shardCommit': {
        const pending = this.#pending;
        if (pending === undefined || pending.version !== command.version) return 'ignored';
        this.#activate(nextEpoch(this.#active, index, epochFloor), pending, command.renewsEpochs === true);
        return 'committed';
      }
    }
  }

  image(): Uint8Array {
    this.#image ??= encodeMapImage({
      active: this.#active,
      pending: this.#pending,
      lastWorkerId: this.#lastWorkerId,
      settings: this.#settings,
      logTimeMs: this.#logTimeMs,
      quarantined: this.#quarantined,
    });
    return this.#image;
  }

  /** Replaces the whole state with the contents of a snapshot. */
  install(image: Uint8Array): void {
    const decoded = decodeMapImage(image);
    assert(!(decoded instanceof DecodeError), 'a snapshot with a valid checksum must contain a valid shard map');
    this.#image = undefined;
    this.#active = decoded.active;
    this.#pending = decoded.pending;
    this.#lastWorkerId = decoded.lastWorkerId;
    this.#settings = decoded.settings;
    this.#logTimeMs = decoded.logTimeMs;
    this.#quarantined = new Map(decoded.quarantined);
  }

  #propose(index: LogIndex, command: ShardPropose): MapChange {
    const { term, atMs = 0, shardCount, nextShardCount, owners, ownerOf, standbys, taskTable } = command;
    if (!this.#hasValidShardCounts(command)) return 'ignored';
    const before = this.#active?.owners ?? [];
    // The planner already avoids such IDs, but only this check, which runs on every node, guarantees it.
    const isReissued = owners.some(
      (owner) => indexOfOwner(before, owner) < 0 && this.isQuarantined(owner.workerId, atMs),
    );
    if (isReissued) return 'ignored';
    this.#logTimeMs = this.timeAt(atMs);
    this.#pending = {
      version: index,
      term,
      shardCount,
      ...(nextShardCount !== undefined && { nextShardCount }),
      owners,
      ownerOf,
      ...(standbys !== undefined && { standbys }),
      ...(taskTable !== undefined && { taskTable }),
    };
    this.#lastWorkerId = furthestWorkerId(this.#lastWorkerId, owners, before);
    return 'proposed';
  }

  /** Returns true if the shard counts are unchanged, or change as the settings specify. */
  #hasValidShardCounts({ shardCount, nextShardCount }: Numbering): boolean {
    const active = this.#active;
    if (active === undefined) return nextShardCount === undefined;
    return [active, numberingAfter(active, this.#settings)].some(
      (one) => one.shardCount === shardCount && one.nextShardCount === nextShardCount,
    );
  }

  #configure(index: LogIndex, { expects, settings }: ShardConfigure): MapChange {
    if (expects !== this.#settings.version) return 'ignored';
    this.#settings = { ...settings, version: index };
    return 'configured';
  }

  #activate(epoch: LogIndex, pending: PendingMap, renewsEpochs: boolean): void {
    const before = this.#active;
    const { version, term: _, ...columns } = pending;
    const { owners, ownerOf } = columns;
    const slots = slotCount(columns);
    const epochs = new Float64Array(slots).fill(epoch);
    this.#moved = slots;
    if (before !== undefined) {
      const sameAs = owners.map((owner) => indexOfOwner(before.owners, owner));
      for (const shared of sharedShards(before, columns)) {
        for (let i = 0; i < shared.count; i++) {
          const slot = shared.after + i;
          if (sameAs[ownerOf[slot] as number] !== before.ownerOf[shared.before + i]) continue;
          if (!renewsEpochs) epochs[slot] = before.epochs[shared.before + i] as number;
          this.#moved -= 1;
        }
      }
      this.#updateQuarantine(before.owners, owners);
    }
    this.#active = { version, committedAt: epoch, ...columns, epochs };
    this.#pending = undefined;
  }

  /** Quarantines the worker IDs of removed owners, and frees the IDs whose quarantine has expired. */
  #updateQuarantine(before: readonly Owner[], after: readonly Owner[]): void {
    for (const [workerId, since] of this.#quarantined) {
      if (this.#logTimeMs - since >= this.#settings.workerQuarantineMs) this.#quarantined.delete(workerId);
    }
    for (const owner of before)
      if (indexOfOwner(after, owner) < 0) this.#quarantined.set(owner.workerId, this.#logTimeMs);
    for (const owner of after) this.#quarantined.delete(owner.workerId);
  }
}

/** Returns the epoch that a commit at `index` assigns. It is the index, unless the cluster's tokens have been raised. */
export function nextEpoch(active: ShardMap | undefined, index: number, floor: LogIndex): LogIndex {
  return Math.max(index, floor, (active?.committedAt ?? 0) + 1) as LogIndex;
}

/** Returns the index of the owner that is the same process, or -1. The owners must be sorted by node ID. */
export function indexOfOwner(owners: readonly Owner[], wanted: Pick<Owner, 'node' | 'boot'>): number {
  let low = 0;
  let high = owners.length - 1;
  while (low <= high) {
    const middle = (low + high) >> 1;
    const owner = owners[middle] as Owner;
    if (owner.node === wanted.node) return owner.boot === wanted.boot ? middle : -1;
    if (owner.node < wanted.node) low = middle + 1;
    else high = middle - 1;
  }
  return -1;
}

/**
 * Returns the new value for `last`, which is the newly assigned ID that is furthest ahead of the old value. Worker IDs
 * wrap around, and an ID that is more than half the range ahead is treated as being behind, because it was assigned by
 * an earlier proposal that has been replaced.
 */
function furthestWorkerId(last: number, owners: readonly Owner[], before: readonly Owner[]): number {
  const kept = new Set(before.map((owner) => owner.workerId));
  const round = WORKER_ID_MAX - WORKER_ID_MIN + 1;
  let furthest = 0;
  for (const { workerId } of owners) {
    const ahead = (workerId - last + round) % round;
    if (!kept.has(workerId) && ahead <= round / 2) furthest = Math.max(furthest, ahead);
  }
  return ((last - WORKER_ID_MIN + furthest + round) % round) + WORKER_ID_MIN;
}
