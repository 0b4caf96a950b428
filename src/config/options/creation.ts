/**
 * Options that control how a node finds or creates its cluster. The options that list the initial members are modeled
 * on etcd and Easegress.
 */
import { isIP } from 'node:net';
import { type Endpoint, isLoopback, isWildcard, parseEndpoint } from '../../model/endpoint.ts';
import type { NodeId } from '../../model/ids.ts';
import { choice, duration, joinAddresses, namedUrls, integerInRange } from '../option-values.ts';
import { option, type OptionTable, switchOption } from '../option.ts';
import type { CreationValues, NodeOptions, OptionKey, OptionValues } from '../option-types.ts';
import type { NodeConfig } from '../resolved-config.ts';

const NODE_ID = /^[A-Za-z0-9_-][A-Za-z0-9._-]{0,63}$/;
const VOTERS_MAX = 7;
/** The smallest number of voters that can tolerate a failure. */
const IMPLIED_VOTERS_MIN = 3;

export const CREATION_OPTIONS: OptionTable<CreationValues> = {
  zeroconf: switchOption(false, {
    group: 'Discovery',
    text: 'discover the cluster through mDNS; if it does not exist yet, create it together with the discovered nodes',
    aliases: [{ name: 'zero-conf' }],
  }),
  join: option(joinAddresses().default([]), {
    group: 'Discovery',
    text: 'join the cluster through these nodes. Each can be given as host:port, a DNS name that resolves to one or more addresses, an SRV name, or the URL of a Raft endpoint',
    expected: 'host, host:port, _service._proto.name or http://host:port, or a comma-separated list',
    valueName: 'host:port',
    fallback: 'none',
    isRepeatable: true,
    aliases: [{ name: 'serf-join-address' }, { name: 'primary-listen-peer-urls' }],
  }),
  initialCluster: option(namedUrls(NODE_ID).default(new Map()), {
    group: 'Discovery',
    text: 'IDs and Raft endpoint URLs of the nodes that create the cluster; use the same list on each node. The cluster is created once a majority of them are running, and the rest join when they start. For the first minute, only the listed nodes can become voters',
    expected: 'id=http://host:port, or a comma-separated list with unique IDs',
    valueName: 'id=url',
    fallback: 'none',
    isRepeatable: true,
  }),
  initialClusterState: option(choice(['new', 'existing']).default('new'), {
    group: 'Discovery',
    text: 'if set to "existing", the node only joins a cluster and never creates one, regardless of other options',
    expected: 'new or existing',
    valueName: 'state',
    fallback: 'new',
    aliases: [{ name: 'state-flag' }],
  }),
  minVoters: option(integerInRange(1, VOTERS_MAX).optional(), {
    group: 'Cluster',
    isNotForSeeds: true,
    text: 'minimum number of voters. Shutting down nodes never reduces the voter count below this minimum; only `funkctl node rm` can do that. With --zeroconf, a cluster is created only when this many new nodes have found each other. The cluster uses the highest value set on any voter. To lower the minimum, set the lower value on every voter',
    expected: `a whole number from 1 to ${VOTERS_MAX}`,
    valueName: 'count',
    fallback:
      '3 once there have been three voters on several machines, or if --bootstrap-expect or --initial-cluster specifies as many',
  }),
  replacementTimeout: option(duration(5_000, 3_600_000).optional(), {
    group: 'Cluster',
    isNotForSeeds: true,
    text: "how long a stopping voter keeps running while a spare node catches up, if its exit would cost the quorum. Keep it 10s below the supervisor's stop timeout",
    expected: 'a duration from 5s to 1h',
    valueName: 'duration',
    fallback: '20s',
    isAdvanced: true,
  }),
  useStandaloneEtcd: switchOption(false, {
    group: 'Standalone etcd',
    text: 'treat the --join URLs as standalone etcd endpoints, instead of using --etcd-endpoints',
    isAdvanced: true,
  }),
  bootstrap: switchOption(false, {
    group: 'Discovery',
    isNotForSeeds: true,
    text: 'create a new cluster. Use this option on one node only, and remove it after the first start; otherwise, the node will create a second cluster if it ever loses its data',
    aliases: [{ name: 'raft-bootstrap' }],
  }),
  bootstrapExpect: option(integerInRange(1, 1000).optional(), {
    group: 'Discovery',
    isNotForSeeds: true,
    text: 'create a new cluster once this many nodes have discovered each other and none of them belongs to a cluster. On every node, set it to the total number of voters; do not use a lower number',
    expected: 'a whole number from 1 to 1000',
    valueName: 'count',
    fallback: 'not set',
  }),
  raiseTokens: switchOption(true, {
    group: 'Discovery',
    isNotForSeeds: true,
    text: "derive a new cluster's first fencing tokens and revision from the current time, so that they keep rising if the cluster is created again. With false, they start at 1, as a machine without a correct clock or a 32-bit token column requires",
    isAdvanced: true,
  }),
};

/**
 * Adjusts the other options based on the cluster creation options. `given` holds the options as the user set them,
 * without defaults.
 */
export function applyCreationOptions(values: OptionValues, given: NodeOptions): OptionValues {
  if (values.useStandaloneEtcd && values.etcdEndpoints.length === 0)
    // With a standalone etcd, every Easegress node is a secondary. Treat them as voters, because funknode needs one
    // node to be the leader, and a non-voter cannot lead.
    return {
      ...values,
      etcdEndpoints: values.join,
      join: [],
      role: values.role === 'non-voter' ? 'voter' : values.role,
    };
  const { initialCluster, nodeId } = values;
  if (initialCluster.size === 0) return values;
  const others = [...initialCluster].flatMap(([id, url]) => (id === nodeId ? [] : [url]));
  const voters =
    given.voters === undefined ? Math.max(values.voters, votersForInitialNodes(initialCluster.size)) : values.voters;
  return { ...values, join: [...new Set([...values.join, ...others])], voters };
}

/**
 * Returns the number of initial members that can vote, which is the largest odd number that does not exceed their count
 * or the voter limit.
 */
function votersForInitialNodes(initialNodes: number): number {
  return Math.min(initialNodes % 2 === 1 ? initialNodes : initialNodes - 1, VOTERS_MAX);
}

/**
 * Returns the address that the cluster's URLs imply when no interface is specified. This is the Raft endpoint's
 * address, or loopback if the whole cluster is on loopback. Returns undefined if the machine's routes should decide.
 */
export function impliedAddress({ initialCluster, raftEndpoint, join }: OptionValues): string | undefined {
  const host = raftEndpoint?.host ?? '';
  const isAddress = host === 'localhost' || (isIP(host) !== 0 && !isWildcard(host));
  if (initialCluster.size > 0 && isAddress) return host;
  const urls = join.map(urlEndpoint);
  return urls.length > 0 && urls.every((at) => at !== undefined && isLoopback(at.host)) ? '127.0.0.1' : undefined;
}

/** Parses `http://host:port`. Returns undefined for other forms of address. */
function urlEndpoint(address: string): Endpoint | undefined {
  const at = /^https?:\/\/(.+)$/.exec(address)?.[1];
  return at === undefined ? undefined : parseEndpoint(at.replace(/^localhost:/, '127.0.0.1:'));
}

/**
 * Returns the nodes that may create the cluster. The list is empty if none are specified, or if this node may only join
 * an existing cluster.
 */
export function initialNodesOf({ initialCluster, initialClusterState }: CreationValues): readonly NodeId[] {
  return initialClusterState === 'existing' ? [] : ([...initialCluster.keys()] as NodeId[]);
}

/**
 * Returns the minimum number of voters that the options specify or imply, or undefined if they do not specify a cluster
 * size.
 */
export function declaredVotersMin(config: NodeConfig): number | undefined {
  if (config.kind !== 'voter' || config.etcd !== undefined) return undefined;
  const size = declaredSize(config);
  return config.minVoters ?? (size === undefined ? undefined : Math.min(IMPLIED_VOTERS_MIN, size));
}

/** Returns true if the minimum follows only from an initial size that is below the default minimum. */
export function isVotersMinProvisional(config: NodeConfig): boolean {
  return config.minVoters === undefined && (declaredSize(config) ?? IMPLIED_VOTERS_MIN) < IMPLIED_VOTERS_MIN;
}

/**
 * Returns how many new nodes must find each other before one of them creates the cluster, or 0 if the options do not
 * say. Without that condition, each node on a network that blocks multicast would create a cluster of its own.
 */
export function expectedNodes({ bootstrapExpect, zeroconf, initialCluster, minVoters = 1 }: NodeConfig): number {
  return bootstrapExpect ?? (zeroconf && initialCluster.size === 0 && minVoters > 1 ? minVoters : 0);
}

/** Returns the number of voters that the options create the cluster with, or undefined if they do not specify it. */
export function declaredSize({ bootstrapExpect, initialCluster, voters }: NodeConfig): number | undefined {
  const size = bootstrapExpect ?? initialCluster.size;
  return size === 0 ? undefined : Math.min(size, voters);
}

export function bootstrapProblems(
  config: NodeConfig,
  values: OptionValues,
  placeOf: (key: OptionKey) => string,
): string[] {
  const problems: string[] = [];
  if (config.bootstrap && config.bootstrapExpect !== undefined) {
    problems.push(`${placeOf('bootstrap')} and ${placeOf('bootstrapExpect')}: use one or the other, not both`);
  }
  for (const key of ['bootstrap', 'bootstrapExpect'] as const) {
    if (config.kind !== 'voter' && values[key]) {
      problems.push(`${placeOf(key)}: only a voter can create a cluster, but ${placeOf('role')} is ${config.kind}`);
    }
  }
  return problems;
}

export function creationProblems(
  config: NodeConfig,
  values: OptionValues,
  placeOf: (key: OptionKey) => string,
): string[] {
  const problems: string[] = [];
  const initialNodes = placeOf('initialCluster');
  const state = placeOf('initialClusterState');
  if (values.useStandaloneEtcd && values.etcdEndpoints.length === 0)
    problems.push(`${placeOf('useStandaloneEtcd')}: requires the etcd URLs: set ${placeOf('etcdEndpoints')}`);
  if ((values.minVoters ?? 0) > values.voters)
    problems.push(
      `${placeOf('minVoters')}: ${values.minVoters} is more than ${placeOf('voters')}, which is ${values.voters}; raise that too`,
    );
  for (const key of ['bootstrap', 'bootstrapExpect'] as const) {
    if (!values[key]) continue;
    if (config.initialClusterState === 'existing')
      problems.push(
        `${placeOf(key)} creates a cluster, but ${state} is "existing", which only allows joining one: use one or the other`,
      );
    else if (config.initialCluster.size > 0)
      problems.push(`${placeOf(key)} and ${initialNodes}: use one or the other, not both`);
  }
  if (config.initialCluster.size === 0 || config.etcd !== undefined) return problems;
  if (config.secure)
    problems.push(
      `${placeOf('secure')} and ${initialNodes} cannot be used together: the first node creates a secured cluster alone, and the others join it with ${placeOf('token')}`,
    );
  if (config.nodeId === undefined && config.kind === 'voter' && initialNodesOf(config).length > 0)
    problems.push(
      `${initialNodes} lists nodes by ID, but this node has none: set one of those IDs with ${placeOf('nodeId')}`,
    );
  return problems;
}

/** Returns a warning if this voter is missing from the list of initial members, which may be unintended. */
export function initialClusterWarning(config: NodeConfig): string | undefined {
  const initialNodes = initialNodesOf(config);
  if (initialNodes.length === 0 || config.kind !== 'voter' || config.nodeId === undefined) return undefined;
  if (initialNodes.includes(config.nodeId)) return undefined;
  return `initial-cluster lists ${initialNodes.join(', ')} but not this node, ${config.nodeId}: this node will join their cluster and will never create one`;
}
