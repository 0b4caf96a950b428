/**
 * Settings for nodes that only take part in gossip. These are service nodes, which publish a service's endpoints, and
 * seeds, which other nodes use to join.
 */
import type { NodeKind } from '../model/node/node-state.ts';
import type { NodeOptions, OptionKey, OptionValues } from './option-types.ts';
import type { EndpointName, NodeConfig } from './resolved-config.ts';

/** The service name for seeds. clusterfunk uses the same name. */
export const SEED_SERVICE = 'seed';

/** Returns the node's role, which defaults to `non-member` if a service name is set. */
export function kindOf(values: OptionValues, given: NodeOptions): NodeKind {
  return values.serviceName !== undefined && given.role === undefined ? 'non-member' : values.role;
}

/**
 * Returns the endpoints to open. Service nodes do not need a Raft or liveness endpoint, because they neither vote nor
 * own shards. Non-members cannot serve etcd clients.
 */
export function openEndpoints({ serviceName }: OptionValues, kind: NodeKind): ReadonlySet<EndpointName> {
  const open = new Set<EndpointName>(['serf', 'management', 'http']);
  if (serviceName === undefined) open.add('raft').add('liveness');
  if (kind !== 'non-member') open.add('client');
  return open;
}

export function serviceProblems(config: NodeConfig, placeOf: (key: OptionKey) => string): string[] {
  if (config.serviceName === undefined || config.kind === 'non-member') return [];
  const service = placeOf('serviceName');
  const role = placeOf('role');
  return [`${service}: only a non-member can have a service name, but ${role} is ${config.kind}`];
}

/** Returns the prefix for randomly generated node IDs. */
export function idPrefixOf({ serviceName, isSeed }: Pick<NodeConfig, 'serviceName' | 'isSeed'>): string {
  return isSeed ? 'seed_' : serviceName === undefined ? '' : 'svc_';
}

/**
 * Returns the settings for a seed, which takes part in gossip and serves HTTP if that endpoint is set. With
 * `keepsSnapshot`, it rejoins through the snapshot even after a graceful stop, because a restarted seed has no other
 * list of members.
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
