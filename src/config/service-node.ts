/** Nodes that only gossip: service nodes, which publish the endpoints of a service, and seeds, through which others join. */
import type { EndpointName, NodeConfig, NodeOptions } from './node-config.ts';
import type { OptionKey, OptionValues } from './option-table.ts';
import type { NodeKind } from '../model/node-state.ts';

/** Service name of seeds, the same as in clusterfunk. */
export const SEED_SERVICE = 'seed';

/** Options without effect on a seed; setting one is an error. */
const NOT_OF_A_SEED: readonly OptionKey[] = [
  'role',
  'serviceName',
  'bootstrap',
  'bootstrapExpect',
  'secure',
  'autoJoin',
  'voters',
  'minVoters',
  'shards',
  'noShards',
  'lease',
  'clockDrift',
  'ackTimeout',
  'flapHold',
  'restartGrace',
  'etcdEndpoints',
  'livenessInterval',
  'livenessRetries',
  'dataDir',
  'raftEndpoint',
  'raftEndpointAdvertise',
  'managementEndpoint',
  'managementEndpointAdvertise',
  'livenessEndpoint',
  'livenessEndpointAdvertise',
  'clientEndpoint',
  'clientEndpointAdvertise',
];

/** With a service name, the default role is `non-member`. */
export function kindOf(values: OptionValues, given: NodeOptions): NodeKind {
  return values.serviceName !== undefined && given.role === undefined ? 'non-member' : values.role;
}

/** Service nodes need no endpoints for Raft and liveness: they neither vote nor own shards. Only nodes of a cluster can answer clients of etcd. */
export function openEndpoints({ serviceName }: OptionValues, kind: NodeKind): ReadonlySet<EndpointName> {
  const open = new Set<EndpointName>(['serf', 'management', 'http']);
  if (serviceName === undefined) open.add('raft').add('liveness');
  if (kind !== 'non-member') open.add('client');
  return open;
}

export function serviceProblems(config: NodeConfig, placeOf: (key: OptionKey) => string): string[] {
  if (config.serviceName === undefined || config.kind === 'non-member') return [];
  const [service, role] = [placeOf('serviceName'), placeOf('role')];
  return [`${service}: only a non-member can have a service name, and ${role} is ${config.kind}`];
}

/** Prefix of random node ids. */
export function idPrefixOf({ serviceName, isSeed }: Pick<NodeConfig, 'serviceName' | 'isSeed'>): string {
  return isSeed ? 'seed_' : serviceName === undefined ? '' : 'svc_';
}

/**
 * Settings of a seed: it gossips, and serves HTTP if that endpoint is set. `keepsSnapshot`: rejoin through the snapshot after an orderly stop, too, since a
 * restarted seed has no other list of members.
 */
export function seedConfig(config: NodeConfig, { keepsSnapshot }: { readonly keepsSnapshot: boolean }): NodeConfig {
  const open: readonly EndpointName[] = config.endpoints.http.isPortSet ? ['serf', 'http'] : ['serf'];
  return {
    ...config,
    kind: 'non-member',
    wantsShards: false,
    serviceName: SEED_SERVICE,
    isSeed: true,
    rejoinAfterLeave: keepsSnapshot || config.rejoinAfterLeave,
    doors: new Set(open),
  };
}

/** One sentence for each option that has no effect on a seed. */
export function seedProblems(places: ReadonlyMap<OptionKey, string>): string[] {
  return NOT_OF_A_SEED.flatMap((key) => {
    const place = places.get(key);
    return place === undefined ? [] : [`${place}: has no effect on a seed, which only gossips`];
  });
}
