/**
 * Derives the settings for `core/` from the node's settings. A new field in a core's configuration does not compile
 * until it is passed here, or listed as one that no option sets.
 */
import { getHeapStatistics } from 'node:v8';
import type { Complete } from '../base/complete.ts';
import type { ClusterConfig, StandaloneEtcdConfig } from '../core/cluster/config.ts';
import { DEFAULT_LIVENESS_CONFIG, type LivenessConfig } from '../core/liveness/config.ts';
import type { AbandonedCluster } from '../model/cluster/abandoned-cluster.ts';
import type { Endpoint } from '../model/endpoint.ts';
import { KV_REQUEST_BYTES_MAX } from '../wire/kv/limits.ts';
import { effectiveRequestBytesMax } from './options/client.ts';
import { opensEndpoint } from './options/endpoints.ts';
import { ConfigError } from './config-error.ts';
import { toRaftConfig } from './options/shards.ts';
import type { ClusterId, NodeId, DataId } from '../model/ids.ts';
import type { Yielded } from '../model/cluster/yielded-cluster.ts';
import { serfConfig } from '../core/serf/config.ts';
import { shardingConfig, type ShardingConfig } from '../core/sharding/config.ts';
import {
  declaredSize,
  declaredVotersMin,
  expectedNodes,
  initialNodesOf,
  isVotersMinProvisional,
} from './options/creation.ts';
import { autoCompactionOf } from './options/client.ts';
import type { NodeSerfSetting, NodeSwimSetting } from './options/gossip-tuning.ts';
import { memoryLimit } from '../io/platform/memory-limit.ts';
import { storeQuota } from './store-quota.ts';
import { readGossipKeys } from './gossip-keys.ts';
import { mayRunStandIns } from './stand-in-config.ts';
import type { NodeConfig } from './resolved-config.ts';

/**
 * The heap space to budget for each key in a result. A result is held in several representations before it reaches the
 * caller.
 */
const HEAP_BYTES_PER_KEY = 2_048;

/** What the caller finds in the data directory or on the machine, if it has either. */
type StartupState = 'followed' | 'yielded' | 'dataDir' | 'hostName' | 'locations' | 'lockedAt' | 'exitedBoot';

/** The settings that only tests change. */
type TestSetting = 'snapshots' | 'reads' | 'oldestPeerReads' | 'bindsTasks' | 'sliceWork';

/** The sharding settings that no option sets. They are constant, or follow from the cluster's timing. */
type InternalShardingSetting =
  | 'longestLeaseMs'
  | 'initialLeaseMs'
  | 'hasTimingChanged'
  | 'delaysMassFailover'
  | 'renewIntervalMs'
  | 'followLagMs'
  | 'silentAfterMs'
  | 'predecessorGraceMs'
  | 'planSpacingMs'
  | 'mapsPerSecond'
  | 'appendRetryMs'
  | 'formationQuietMs'
  | 'formationMaxMs'
  | 'ownReleaseRetryMs';

/** The liveness settings that no option sets. */
type InternalLivenessSetting =
  | 'deadIntervalMs'
  | 'deadlineFactor'
  | 'deadlineMinMs'
  | 'averageWeight'
  | 'watchedMax'
  | 'probesKeptMax'
  | 'echoesPerSourceMax';

/** @throws {ConfigError} if the keyring file has become unusable. */
export function toClusterConfig(
  config: NodeConfig,
  identity: {
    readonly nodeId: NodeId;
    readonly dataId: DataId;
    readonly abandonedClusters?: readonly AbandonedCluster[];
  },
  gossip: Endpoint,
  start: {
    readonly startedAt: number;
    readonly startedWallMs: number;
    readonly hasReleaseHook: boolean;
    readonly hasAcquireHook: boolean;
    readonly startsLoading: boolean;
    readonly remembersPeers?: boolean;
    readonly followed?: ClusterId | undefined;
    readonly yielded?: Yielded | undefined;
    readonly dataDir?: string | undefined;
    /** Overrides the gossip keys from the settings. */
    readonly gossipKeys?: readonly Uint8Array[] | undefined;
  },
): ClusterConfig {
  const { startsLoading, remembersPeers = false, gossipKeys, ...rest } = start;
  const keys = gossipKeys ?? readGossipKeys(config);
  if (typeof keys === 'string') throw new ConfigError([`keyring-file: ${keys}`]);
  const { quotaBytes, capacityBytes } = storeQuota(config.quotaBackendBytes, memoryLimit());
  const liveness: Complete<LivenessConfig, InternalLivenessSetting> = {
    intervalMs: config.livenessIntervalMs,
    retries: config.livenessRetries,
  };
  return {
    ...rest,
    nodeId: identity.nodeId,
    dataId: identity.dataId,
    abandoned: identity.abandonedClusters ?? [],
    clusterName: config.clusterName,
    kind: config.kind,
    creation: toCreationConfig(config),
    isServiceNode: !opensEndpoint(config, 'raft'),
    discovery: {
      zeroconf: config.zeroconf,
      join: config.join.length > 0 || remembersPeers,
      remembersPeers,
    } satisfies Complete<NonNullable<ClusterConfig['discovery']>>,
    isAutoJoin: config.autoJoin,
    votersWanted: config.voters,
    votersMin: declaredVotersMin(config),
    isVotersMinProvisional: isVotersMinProvisional(config),
    declaredSize: declaredSize(config),
    replacementTimeoutMs: config.replacementTimeout,
    leaderPriority: config.leaderPriority,
    hasLeaseReads: config.leaseReads,
    quotaBytes,
    capacityBytes: config.kind === 'voter' ? capacityBytes : undefined,
    autoCompaction: autoCompactionOf(config),
    // The etcd API server enforces a lower limit, which must not apply to the node's own writes.
    requestBytesMax: Math.max(KV_REQUEST_BYTES_MAX, effectiveRequestBytesMax(config)),
    txnPartsMax: config.maxTxnOps,
    resultKeysMax: Math.floor(getHeapStatistics().heap_size_limit / HEAP_BYTES_PER_KEY),
    requestWaitMs: config.clusterRequestTimeout,
    ownsShards: config.wantsShards,
    isDirectoryLocked: !config.inMemory && config.kind === 'voter',
    hasStandIns: mayRunStandIns(config),
    serf: serfConfig(
      {
        ...config.tuning.serf,
        swim: {
          ...config.tuning.swim,
          name: identity.nodeId,
          advertise: gossip,
          keys,
          verifyIncoming: config.gossipVerifyIncoming,
          verifyOutgoing: config.gossipVerifyOutgoing,
          label: config.label,
          skipInboundLabelCheck: config.skipInboundLabelCheck,
          networksAllowed: config.networksAllowed,
        } satisfies Record<NodeSwimSetting, unknown>,
        hasKeyringFile: config.keyringFile !== undefined,
      } satisfies Record<NodeSerfSetting, unknown>,
      config.tuning.profile,
    ),
    raft: toRaftConfig(config),
    isTimingAdaptive: config.isTimingAdaptive === true,
    etcd:
      config.etcd &&
      ({ ...config.etcd, where: config.etcd.endpoints.join(', ') } satisfies Complete<StandaloneEtcdConfig>),
    shardHash: config.shardHash,
    sharding: shardingConfig({
      shardCount: config.shards,
      wantsShards: config.wantsShards,
      leaseMs: config.leaseMs,
      clockDrift: config.clockDrift,
      ackTimeoutMs: config.ackTimeoutMs,
      releaseTimeoutMs: config.releaseTimeoutMs ?? 0,
      flapHoldMs: config.flapHoldMs,
      restartGraceMs: config.restartGraceMs,
      startsLoading,
    } satisfies Complete<ShardingConfig, InternalShardingSetting>),
    liveness: { ...DEFAULT_LIVENESS_CONFIG, ...liveness },
  } satisfies Complete<ClusterConfig, StartupState | TestSetting>;
}

function toCreationConfig(config: NodeConfig): ClusterConfig['creation'] {
  const { initialClusterState, initialCluster, zeroconf, bootstrap } = config;
  if (initialClusterState === 'existing') return { isZeroconf: false, isBootstrap: false, expect: 0 };
  // If the initial members are listed, a node that is not among them never creates a cluster.
  const isZeroconf = zeroconf && initialCluster.size === 0;
  return {
    isZeroconf,
    isBootstrap: bootstrap,
    expect: expectedNodes(config),
    initialNodes: initialNodesOf(config),
    raisesTokens: config.raiseTokens,
  } satisfies Complete<ClusterConfig['creation']>;
}
