/**
 * Raises this cluster's fencing tokens above the tokens of a cluster that has yielded to it. Otherwise, a store that
 * has seen the higher tokens would reject this cluster's writes. Tokens are log indexes, so the leader pads the log,
 * and each node then reacquires its shards.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { randomBetween } from '../../../base/random.ts';
import { type Boot, type DataId, memberId, type MemberId, type NodeId, nodeIdOf } from '../../../model/ids.ts';
import type { ShardMap } from '../../../model/shards/shard-map.ts';
import { encodeCommand } from '../../../wire/command/command.ts';
import type { BaseContext } from '../base-context.ts';
import { warn } from '../effects.ts';
import { mintBoot } from '../identity/cluster-creation.ts';
import type { ClusterIdentity } from '../identity/cluster-identity.ts';
import type { ClusterEffect } from '../messages.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import type { Replica } from './replica.ts';

/** The number of entries in each proposal. */
const BATCH = 500;
/**
 * The maximum number of padding entries. Beyond this, the cost to a busy cluster outweighs the benefit of higher
 * tokens.
 */
const ENTRIES_MAX = 100_000;
/** Nodes reacquire their shards at a random time within this period, so that they do not all do so simultaneously. */
const SPREAD_MS = 2_000;
/** The delay before retrying if no new map has been committed. */
const RETRY_MS = 5_000;

/** A no-op command that every version can read. It is an `include` command for a member that was never excluded. */
const NO_OP_COMMAND: Uint8Array = encodeCommand({
  kind: 'include',
  member: memberId('-' as NodeId, '0'.repeat(16) as DataId),
});

interface EpochLiftContext extends Pick<BaseContext, 'random'> {
  readonly clusterIdentity: Pick<ClusterIdentity, 'yieldedEpoch'>;
  readonly ownMember: {
    renewOwnership(boot: Boot, now: MonotonicMs, effects: ClusterEffect[]): void;
    readonly replica: Pick<Replica, 'isLeader' | 'propose' | 'raft' | 'state' | 'yieldsTo'>;
    readonly self: MemberId;
    readonly shardingDriver: Pick<ShardingDriver, 'boot' | 'sharding'>;
  };
}

export class EpochLift {
  readonly #context: EpochLiftContext;
  #above = 0;
  #renewAt: MonotonicMs | undefined;
  #warnedOf = 0;
  #lowest:
    | { readonly map: ShardMap; readonly self: MemberId; readonly boot: number; readonly epoch: number }
    | undefined;

  constructor(context: EpochLiftContext) {
    this.#context = context;
  }

  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { clusterIdentity, ownMember, random } = this.#context;
    const { replica, shardingDriver } = ownMember;
    this.#above = Math.max(this.#above, clusterIdentity.yieldedEpoch);
    if (this.#above === 0 || replica.yieldsTo !== undefined) return;
    if (this.#lowestEpoch() > this.#above) {
      this.#renewAt = undefined;
      return;
    }
    if (replica.isLeader && !this.#padLog(now, effects)) return;
    if (replica.state.appliedIndex <= this.#above || shardingDriver.sharding.isDraining) return;
    this.#renewAt ??= now + randomBetween(random, 0, SPREAD_MS);
    if (now < this.#renewAt) return;
    this.#renewAt = now + RETRY_MS;
    ownMember.renewOwnership(mintBoot(random), now, effects);
  }

  /** Pads the log. Returns true once it is long enough. */
  #padLog(now: MonotonicMs, effects: ClusterEffect[]): boolean {
    const { replica } = this.#context.ownMember;
    const { raft } = replica;
    if (raft === undefined || raft.lastIndex > this.#above) return raft !== undefined;
    const missing = this.#above + 1 - raft.lastIndex;
    if (missing > ENTRIES_MAX) {
      if (this.#warnedOf === this.#above) return false;
      this.#warnedOf = this.#above;
      warn(
        'another cluster with the same name, which has yielded to this one, issued fencing ' +
          `tokens up to ${this.#above}, far above this cluster's: a store that has seen them will ` +
          'reject writes from this cluster until its recorded token is reset',
        effects,
      );
      return false;
    }
    if (raft.commitIndex < raft.lastIndex) return false;
    const items = Array.from({ length: Math.min(BATCH, missing) }, () => NO_OP_COMMAND);
    replica.propose(items, now, effects);
    return false;
  }

  /** Returns the lowest fencing token among the shards that this process serves, or Infinity if there are none. */
  #lowestEpoch(): number {
    const { self, shardingDriver } = this.#context.ownMember;
    const map = shardingDriver.sharding.activeMap();
    if (map === undefined) return Number.POSITIVE_INFINITY;
    const { boot } = shardingDriver;
    const known = this.#lowest;
    if (known?.map === map && known.boot === boot && known.self === self) return known.epoch;
    const own = map.owners.findIndex((owner) => owner.node === nodeIdOf(self) && owner.boot === boot);
    let lowest = Number.POSITIVE_INFINITY;
    for (const [slot, epoch] of map.epochs.entries()) if (map.ownerOf[slot] === own && epoch < lowest) lowest = epoch;
    this.#lowest = { map, self, boot, epoch: lowest };
    return lowest;
  }
}
