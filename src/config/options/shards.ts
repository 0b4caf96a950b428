/** The options that determine how many shards a node gets, and when it gives them up. */
import type { Complete } from '../../base/complete.ts';
import { RAFT_PROFILES, type RaftConfig, type RaftProfile } from '../../core/raft/config.ts';
import { type ShardingConfig, shardingConfig } from '../../core/sharding/config.ts';
import { NODE_WEIGHT_MAX, NODE_WEIGHT_MIN } from '../../model/shards/shard-settings.ts';
import { TIMING_PROFILES } from '../../model/cluster/timing.ts';
import { DEFAULT_TIMING } from '../../model/cluster/timing-steps.ts';
import { choice, decimal, duration, ratio } from '../option-values.ts';
import { countOption, durationOption, option, type OptionTable, switchOption } from '../option.ts';
import { DEFAULT_SHARD_HASH } from '../../model/shards/shard-hash.ts';
import { DEFAULT_SHARD_COUNT } from '../../model/shards/shard-map.ts';
import type { ShardValues } from '../option-types.ts';
import type { NodeConfig } from '../resolved-config.ts';

/**
 * The default lease duration for each Raft profile, in milliseconds. It is longer than a normal election takes
 * (docs/internals/ownership.md section 6).
 */
export const LEASE_MS: Readonly<Record<RaftProfile, number>> = {
  fast: TIMING_PROFILES.fast.leaseMs,
  steady: TIMING_PROFILES.steady.leaseMs,
};

export const SHARD_OPTIONS: OptionTable<ShardValues> = {
  shards: countOption([1, 65_535], DEFAULT_SHARD_COUNT, {
    group: 'Shards',
    isNotForSeeds: true,
    isSimulated: true,
    text: 'number of shards in a new cluster; change it later with `funkctl shards resize`',
  }),
  shardHash: option(choice(['crc64', 'murmur3']).optional(), {
    group: 'Shards',
    isNotForSeeds: true,
    isSimulated: true,
    text: 'hash that maps keys to shards in a new cluster. Choose crc64 only for clients that compute shards as clusterfunk does. An existing cluster keeps its hash',
    expected: 'crc64 or murmur3',
    valueName: 'hash',
    fallback: DEFAULT_SHARD_HASH,
  }),
  shardWeight: option(decimal(NODE_WEIGHT_MIN, NODE_WEIGHT_MAX).default(1), {
    group: 'Shards',
    isSimulated: true,
    text: "this node's share of the shards, relative to other nodes: a node with weight 2 gets twice as many shards as a node with weight 1. A weight set with `funkctl shards set --weight` takes precedence",
    expected: `a number from ${NODE_WEIGHT_MIN} to ${NODE_WEIGHT_MAX}`,
    valueName: 'number',
    fallback: '1',
  }),
  lease: option(duration(300, 60_000).optional(), {
    group: 'Shards',
    isNotForSeeds: true,
    isSimulated: true,
    text: 'how long a node keeps serving its shards without contact with the leader. Setting it gives a new cluster a fixed timing, with the elections of --raft-profile fast unless you set that too; change it later with `funkctl timing`',
    expected: 'a duration from 300ms to 60s',
    valueName: 'duration',
    fallback: `${DEFAULT_TIMING.leaseMs}ms, or ${LEASE_MS.fast}ms with --raft-profile fast and ${LEASE_MS.steady}ms with steady`,
  }),
  clockDrift: option(ratio(0, 0.2).default(0.02), {
    group: 'Shards',
    isNotForSeeds: true,
    text: "how much faster or slower than real time each host's clock may run, so two clocks may differ by twice as much; this setting cannot be changed after the cluster is created",
    expected: 'a percentage from 0% to 20%',
    valueName: 'percentage',
    fallback: '2%',
  }),
  noShards: switchOption(false, {
    group: 'Shards',
    isNotForSeeds: true,
    isSimulated: true,
    text: 'do not assign shards to this node',
  }),
  ackTimeout: durationOption([50, 60_000], 500, {
    group: 'Shards',
    isNotForSeeds: true,
    isSimulated: true,
    text: 'how long the leader waits for a node to respond to a shard move; a node that takes longer loses its lease and all its shards. A long lease can extend it to half the lease, up to 3s',
  }),
  releaseTimeout: durationOption([0, 600_000], 30_000, {
    group: 'Shards',
    isNotForSeeds: true,
    isSimulated: true,
    text: "how long a node's application may take to release shards that are moving, while the node keeps its lease and its other shards; it is never less than 80% of --ack-timeout",
  }),
  flapHold: durationOption([0, 600_000], 5_000, {
    group: 'Shards',
    isNotForSeeds: true,
    isSimulated: true,
    text: 'how long to withhold shards from a node after it fails twice within five minutes. Each further failure doubles the delay, up to eight times this value; 0ms disables the delay',
  }),
  restartGrace: durationOption([0, 600_000], 0, {
    group: 'Shards',
    isNotForSeeds: true,
    isSimulated: true,
    text: "how long to reserve a node's shards after a graceful shutdown, so that they do not move during a quick restart. Requests for those shards wait in the meantime. If set to 0ms, other nodes take over the shards before the node stops",
  }),
};

/** The Raft settings that no option sets. */
type InternalRaftSetting =
  | 'silentMs'
  | 'appendBytesMax'
  | 'appendEntriesMax'
  | 'inflightMessagesMax'
  | 'inflightBytesMax'
  | 'commandBytesMax'
  | 'uncommittedBytesMax'
  | 'uncommittedEntriesMax'
  | 'unappliedBytesMax'
  | 'waitingRequestsMax'
  | 'readRoundsMax'
  | 'batchesInFlightMax'
  | 'learnersMax'
  | 'snapshotTimeoutMs';

export function toRaftConfig({ raftProfile, isTimingAdaptive, clockDrift }: NodeConfig): RaftConfig {
  const { heartbeatMs, electionMs } = isTimingAdaptive === true ? DEFAULT_TIMING : RAFT_PROFILES[raftProfile];
  const settings: Complete<RaftConfig, InternalRaftSetting> = { heartbeatMs, electionMs, clockDrift };
  return { ...RAFT_PROFILES[raftProfile], ...settings };
}

export function toShardingConfig(config: NodeConfig): ShardingConfig {
  const { shards: shardCount, wantsShards, leaseMs, clockDrift, ackTimeoutMs } = config;
  return shardingConfig({ shardCount, wantsShards, leaseMs, clockDrift, ackTimeoutMs });
}
