/**
 * Raises this cluster's fencing tokens above the tokens of a cluster that has yielded to it. Otherwise, a database that
 * has seen the higher tokens would reject this cluster's writes. The leader raises the store's revision and the floor of
 * the epochs, and each node then reacquires its shards.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { randomBetween } from '../../../base/random.ts';
import { higherTokens, type IssuedTokens, NO_TOKENS } from '../../../model/cluster/cluster-claim.ts';
import { type Boot, type LogIndex, type MemberId, nodeIdOf } from '../../../model/ids.ts';
import type { ShardMap } from '../../../model/shards/shard-map.ts';
import { encodeCommand } from '../../../wire/command/command.ts';
import type { BaseContext } from '../base-context.ts';
import { warn } from '../effects.ts';
import { mintBoot } from '../identity/cluster-creation.ts';
import type { ClusterIdentity } from '../identity/cluster-identity.ts';
import type { KvService } from '../kv/kv-service.ts';
import type { ClusterEffect } from '../messages.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import type { Features } from './features.ts';
import type { Replica } from './replica.ts';
import { FLOOR_TIME_MAX_MS, floorsAt } from './token-floor.ts';

/** Nodes reacquire their shards at a random time within this period, so that they do not all do so simultaneously. */
const SPREAD_MS = 2_000;
/** The delay before retrying if no new map has been committed. */
const RETRY_MS = 5_000;
/** The delay before the leader proposes the floors again, if they have not been applied. */
const PROPOSE_RETRY_MS = 1_000;
/** No cluster issues higher tokens. Following a faulty claim beyond them could overflow the counters. */
const { index: EPOCH_MAX, revision: REVISION_MAX } = floorsAt(FLOOR_TIME_MAX_MS);

export interface TokenLiftContext extends Pick<BaseContext, 'random'> {
  readonly clusterIdentity: Pick<ClusterIdentity, 'yieldedTokens'>;
  readonly ownMember: {
    readonly features: Pick<Features, 'enable'>;
    readonly kv: Pick<KvService, 'raiseRevision'>;
    renewOwnership(boot: Boot, now: MonotonicMs, effects: ClusterEffect[]): void;
    readonly replica: Pick<Replica, 'isLeader' | 'propose' | 'raft' | 'state' | 'yieldsTo'>;
    readonly self: MemberId;
    readonly shardingDriver: Pick<ShardingDriver, 'boot' | 'sharding'>;
  };
}

export class TokenLift {
  readonly #context: TokenLiftContext;
  #above: IssuedTokens = NO_TOKENS;
  #proposeAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #renewAt: MonotonicMs | undefined;
  #hasWarned = false;
  #lowest:
    | { readonly map: ShardMap; readonly self: MemberId; readonly boot: number; readonly epoch: number }
    | undefined;

  constructor(context: TokenLiftContext) {
    this.#context = context;
  }

  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { clusterIdentity, ownMember, random } = this.#context;
    const { replica, shardingDriver } = ownMember;
    const yielded = clusterIdentity.yieldedTokens;
    if (yielded !== NO_TOKENS && yielded.highestEpoch < EPOCH_MAX && yielded.revision < REVISION_MAX)
      this.#above = higherTokens(this.#above, yielded);
    if (replica.yieldsTo !== undefined) return;
    if (this.#above !== NO_TOKENS && now >= this.#proposeAt && replica.isLeader && replica.raft?.isReady === true)
      this.#proposeFloors(now, effects);
    const { epochFloor } = replica.state;
    if (epochFloor === 0 || this.#lowestEpoch() >= epochFloor) {
      this.#renewAt = undefined;
      return;
    }
    if (shardingDriver.sharding.isDraining) return;
    this.#renewAt ??= now + randomBetween(random, 0, SPREAD_MS);
    if (now < this.#renewAt) return;
    this.#renewAt = now + RETRY_MS;
    ownMember.renewOwnership(mintBoot(random), now, effects);
  }

  #proposeFloors(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { features, kv, replica, shardingDriver } = this.#context.ownMember;
    const { highestEpoch, revision } = this.#above;
    const areEpochsAbove =
      replica.state.epochFloor > highestEpoch ||
      shardingDriver.sharding.activeMap()?.epochs.every((epoch) => epoch > highestEpoch) === true;
    const isNextRevisionAbove = replica.state.kv.revision >= revision;
    this.#proposeAt = now + PROPOSE_RETRY_MS;
    if (areEpochsAbove && isNextRevisionAbove) {
      this.#above = NO_TOKENS;
      return;
    }
    const refusal = features.enable('token-floor', now, effects);
    if (refusal !== undefined) {
      const problem =
        "another cluster with the same name has yielded to this one, and issued higher fencing tokens. A database that has seen them rejects this cluster's writes until its tokens are raised";
      if (!this.#hasWarned) warn(`${problem}, but ${refusal}`, effects);
      this.#hasWarned = true;
      return;
    }
    if (!isNextRevisionAbove) kv.raiseRevision(revision, now);
    const floor = (highestEpoch + 1) as LogIndex;
    if (!areEpochsAbove) replica.propose([encodeCommand({ kind: 'raiseEpochs', floor })], now, effects);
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
