/** Determines which nodes may run stand-ins (`node/stand-ins.ts`), and derives a stand-in's settings. */
import { type Endpoint, formatEndpoint } from '../model/endpoint.ts';
import { TAG_STAND_IN } from '../model/gossip/tags.ts';
import { declaredVotersMin } from './options/creation.ts';
import type { EndpointConfig, NodeConfig } from './resolved-config.ts';

/**
 * Returns true if the node may run stand-ins. A stand-in's last step is to shrink the cluster, so shrinking must be
 * allowed. The node must also use a default data directory, because it could not otherwise locate the other nodes'
 * directories.
 */
export function mayRunStandIns(config: NodeConfig): boolean {
  const hasDefaultDirectory = config.kind === 'voter' && !config.inMemory && config.dataDir === undefined;
  return hasDefaultDirectory && config.etcd === undefined && config.autoJoin && (declaredVotersMin(config) ?? 1) <= 1;
}

export interface StandInLocation {
  readonly dataDir: string;
  /** The ID of the node that runs the stand-in. `hostGossip` is its gossip address. */
  readonly hostId: string;
  readonly hostGossip: Endpoint;
}

/**
 * Returns the settings for a stand-in, which shares its host node's timing, keys and interface. A stand-in only votes,
 * so it has no shards, clients or handlers, and never creates a cluster.
 */
export function standInConfig(host: NodeConfig, { dataDir, hostId, hostGossip }: StandInLocation): NodeConfig {
  const endpoints = Object.entries(host.endpoints).map(([name, endpoint]) => [name, onFreePort(endpoint)]);
  return {
    ...host,
    dataDir,
    walDir: undefined,
    nodeId: undefined,
    join: [formatEndpoint(hostGossip)],
    zeroconf: false,
    bootstrap: false,
    bootstrapExpect: undefined,
    initialClusterState: 'existing',
    secure: false,
    token: undefined,
    // Other nodes forward management calls to the leader, which a stand-in may become.
    doors: new Set(['serf', 'raft', 'liveness', 'management']),
    endpoints: Object.fromEntries(endpoints) as NodeConfig['endpoints'],
    tags: new Map([[TAG_STAND_IN, hostId]]),
    wantsShards: false,
    restartGraceMs: 0,
    leaderPriority: -100,
    appCheck: undefined,
    deployment: undefined,
    eventHandlers: [],
    serfRpc: undefined,
    serfDiscover: undefined,
    snapshot: undefined,
  };
}

/** Uses an ephemeral port, so that the default ports stay free for nodes that restart. */
function onFreePort(endpoint: EndpointConfig): EndpointConfig {
  const { bind, advertise } = endpoint;
  return { ...endpoint, bind: { ...bind, port: 0 }, advertise: { ...advertise, port: 0 }, isPortSet: false };
}
