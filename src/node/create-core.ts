/** Creates a node's core from its settings and from the state saved in its data directory. */
import { hostname } from 'node:os';
import type { Random } from '../base/random.ts';
import { toClusterConfig } from '../config/cluster-config.ts';
import type { NodeConfig } from '../config/node-config.ts';
import { Cluster } from '../core/cluster/cluster.ts';
import { readPreviousLockHolder } from '../io/storage/lock-holder.ts';
import type { NodeStorage } from '../io/storage/node-storage.ts';
import type { SystemClock } from '../io/system-clock.ts';
import type { Endpoint } from '../model/endpoint.ts';
import { readYielded } from '../io/storage/yielded-file.ts';
import { readFollowed, readLocations } from './effect-runner.ts';
import type { NodeRunnerHooks } from './node-runner.ts';

export interface CoreOptions {
  readonly storage: NodeStorage;
  readonly dataDir: string | undefined;
  readonly lockedAt: number;
  /** The gossip address that other nodes use to reach this one. */
  readonly gossip: Endpoint;
  /** Gossip keys that override those in the settings. */
  readonly gossipKeys: readonly Uint8Array[] | undefined;
  readonly remembersPeers: boolean;
  readonly hooks: NodeRunnerHooks;
  readonly clock: SystemClock;
  readonly random: Random;
}

export async function createCore(config: NodeConfig, options: CoreOptions): Promise<Cluster> {
  const { storage, dataDir, lockedAt, gossip, gossipKeys, remembersPeers, hooks, clock, random } = options;
  const exitedBoot = dataDir === undefined ? undefined : await readPreviousLockHolder(dataDir);
  const machine = { exitedBoot, lockedAt, hostName: hostname(), locations: await readLocations(dataDir) };
  const clusterConfig = toClusterConfig(config, storage, gossip, {
    followed: await readFollowed(dataDir),
    yielded: await readYielded(dataDir),
    dataDir,
    gossipKeys,
    startedAt: clock.monotonic(),
    startedWallMs: clock.wall(),
    remembersPeers,
    hasReleaseHook: hooks.onRelease !== undefined,
    hasAcquireHook: hooks.onAcquire !== undefined,
    startsLoading: hooks.onAcquire !== undefined && hooks.servesBeforeAcquired !== true,
  });
  return new Cluster({ ...clusterConfig, ...machine }, storage.log.recovered, storage.log.clusterId, random);
}
