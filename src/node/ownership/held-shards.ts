/**
 * The shards that an attached application holds (ownership.md 9.1). The node and the client each keep this table, by
 * slot, and exchange its changes as groups of shards.
 */
import type { ShardGroup } from '../../gen/funk/v1/ShardGroup.ts';
import type { LogIndex, ShardId } from '../../model/ids.ts';
import { type FormerOwner, type OwnerPair, type ShardLayout, slotCount, slotOf } from '../../model/shards/shard-map.ts';

export const NOT_HELD = 0;
/** The client's `onAcquire` hook is running. */
export const LOADING = 1;
export const SERVING = 2;
export const RELEASING = 3;
/** The application has released the shard, which has not moved yet. Only the node tracks this. */
export const RELEASED = 4;
type Status = typeof NOT_HELD | typeof LOADING | typeof SERVING | typeof RELEASING | typeof RELEASED;

/** A message is split at about this size, so that it does not delay a renewal or a lease. */
const MESSAGE_BYTES = 256 * 1024;
const GROUP_BYTES = 128;
/** This is more than a shard takes on the wire, because the receiver also has work to do for each. */
const SHARD_BYTES = 16;

export class HeldShards {
  /** State that is on its way to or from the application. */
  readonly states: Map<ShardId, Uint8Array> = new Map();
  #layout: ShardLayout = { shardCount: 0 };
  #status: Uint8Array = new Uint8Array(0);
  #epochs: Float64Array = new Float64Array(0);
  /** The number of slots with each status other than `NOT_HELD`. */
  readonly #counts: Int32Array = new Int32Array(RELEASED + 1);

  get layout(): ShardLayout {
    return this.#layout;
  }

  count(status: Status): number {
    return this.#counts[status] as number;
  }

  statusOf(slot: number): Status {
    return (this.#status[slot] ?? NOT_HELD) as Status;
  }

  epochOf(slot: number): LogIndex {
    return this.#epochs[slot] as LogIndex;
  }

  set(slot: ShardId, status: Status, epoch: LogIndex = this.epochOf(slot)): void {
    const before = this.statusOf(slot);
    this.#counts[before] = this.count(before) - 1;
    this.#counts[status] = this.count(status) + 1;
    this.#status[slot] = status;
    this.#epochs[slot] = epoch;
    if (status === NOT_HELD) this.states.delete(slot);
  }

  /** Returns the slots that have one of these statuses. */
  list(...statuses: readonly Status[]): ShardId[] {
    const slots: ShardId[] = [];
    if (statuses.every((status) => this.count(status) === 0)) return slots;
    for (let slot = 0; slot < this.#status.length; slot++)
      if (statuses.includes(this.statusOf(slot))) slots.push(slot as ShardId);
    return slots;
  }

  /** Returns the slot of a shard in a message, unless the shard is not held under that epoch. */
  find(
    { shardCount, epoch }: { readonly shardCount: number; readonly epoch: number },
    shard: number,
  ): ShardId | undefined {
    const slot = slotOf(this.#layout, shard, shardCount) ?? -1;
    return this.statusOf(slot) !== NOT_HELD && this.epochOf(slot) === epoch ? (slot as ShardId) : undefined;
  }

  /** Switches to another layout. The slots that it lacks, or uses for other shards, must no longer be held. */
  renumber(layout: ShardLayout): void {
    const status = this.#status;
    const epochs = this.#epochs;
    this.#status = new Uint8Array(slotCount(layout));
    this.#epochs = new Float64Array(slotCount(layout));
    this.#status.set(status.subarray(0, slotCount(layout)));
    this.#epochs.set(epochs.subarray(0, slotCount(layout)));
    this.#layout = layout;
  }
}

type Other = OwnerPair | FormerOwner | undefined;
type Group = ShardGroup & { readonly shards: number[]; readonly states: Record<number, Uint8Array> };

/** Collects shards into the groups of one or more messages. */
export class GroupedShards {
  readonly messages: Group[][] = [];
  readonly #held: HeldShards;
  /** The groups of the last message. Shards that have the same other owner share its object. */
  readonly #groups: Map<Other, Map<number, Group>> = new Map();
  #bytes: number = MESSAGE_BYTES;

  constructor(held: HeldShards) {
    this.#held = held;
  }

  /** Whether another shard would start a second message. */
  get isFull(): boolean {
    return this.messages.length > 0 && this.#bytes >= MESSAGE_BYTES;
  }

  add(slot: ShardId, other?: Other, state?: Uint8Array, resumed: boolean = false): void {
    if (this.#bytes >= MESSAGE_BYTES) {
      this.messages.push([]);
      this.#groups.clear();
      this.#bytes = 0;
    }
    const { shardCount, nextShardCount = 0 } = this.#held.layout;
    const epoch = this.#held.epochOf(slot);
    const isNext = slot >= shardCount;
    const byKey = this.#groups.get(other) ?? new Map<number, Group>();
    const key = 4 * epoch + 2 * Number(isNext) + Number(resumed);
    let group = byKey.get(key);
    if (group === undefined) {
      const owner = other && { nodeId: other.node, boot: other.boot, epoch: 'epoch' in other ? other.epoch : 0 };
      const count = isNext ? nextShardCount : shardCount;
      group = { shardCount: count, epoch, other: owner ?? null, resumed, shards: [], states: {} };
      this.#groups.set(other, byKey.set(key, group));
      this.messages.at(-1)?.push(group);
      this.#bytes += GROUP_BYTES;
    }
    const shard = isNext ? slot - shardCount : slot;
    group.shards.push(shard);
    if (state !== undefined) group.states[shard] = state;
    this.#bytes += SHARD_BYTES + (state?.length ?? 0);
  }
}
