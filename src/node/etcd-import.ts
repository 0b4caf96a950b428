/** Supplies the cluster settings that an etcd snapshot lacks. They are the defaults of a new cluster. */
import { randomBytes } from 'node:crypto';
import { checkCall, optional, text } from '../base/arguments.ts';
import { toClusterConfig } from '../config/cluster-config.ts';
import { resolveNodeConfig } from '../config/node-config.ts';
import { ownTiming } from '../core/cluster/config.ts';
import { convertEtcdSnapshot, type EtcdSnapshot } from '../io/offline/etcd-snapshot.ts';
import { optionFields } from '../io/option-fields.ts';
import { randomHex } from '../io/storage/node-storage.ts';
import type { DataId, NodeId } from '../model/ids.ts';
import { DEFAULT_SHARD_HASH, type ShardHash } from '../model/shards/shard-hash.ts';

const LOOPBACK = '127.0.0.1';
const NO_START = { startedAt: 0, startedWallMs: 0, hasReleaseHook: false, hasAcquireHook: false, startsLoading: false };

export interface EtcdSnapshotOptions {
  /** The name of the cluster that will be created from the snapshot. Default: `clusterfunk`. */
  readonly clusterName?: string | undefined;
  /** The hash that maps keys to shards in that cluster. Default: `murmur3`. */
  readonly shardHash?: ShardHash | undefined;
}

/**
 * Verifies a file from `etcdctl snapshot save`, and converts it to a backup for `restoreBackup`. Throws
 * `BadBackupError` if the file is damaged or its data does not fit, and `StorageError` if it cannot be read.
 */
export function readEtcdSnapshot(path: string, options: EtcdSnapshotOptions = {}): EtcdSnapshot {
  checkCall(
    { path: text, options: optionFields({ clusterName: optional(text), shardHash: optional(text) }) },
    path,
    options,
  );
  const { clusterName, shardHash = DEFAULT_SHARD_HASH } = options;
  const config = resolveNodeConfig(
    { clusterName, shardHash, interface: LOOPBACK, inMemory: true },
    { environment: {} },
  );
  const identity = { nodeId: randomHex(randomBytes) as NodeId, dataId: randomHex(randomBytes) as DataId };
  const timing = ownTiming(toClusterConfig(config, identity, { host: LOOPBACK, port: 0 }, NO_START));
  const settings = { clusterName: config.clusterName, shardCount: config.shards, shardHash: config.shardHash, timing };
  return convertEtcdSnapshot(path, settings, identity.nodeId);
}
