/** Options for naming a node and its cluster, and for configuring Raft. */
import { NAME_PATTERN, type NodeId } from '../../model/ids.ts';
import { mdnsNameProblem } from '../config-error.ts';
import { choice, matching, integerInRange } from '../option-values.ts';
import { option, type OptionTable, switchOption } from '../option.ts';
import { Schema } from '../schema.ts';
import { idPrefixOf } from '../service-node.ts';
import type { ClusterValues, OptionKey, OptionValues } from '../option-types.ts';
import type { NodeConfig } from '../resolved-config.ts';

export const DEFAULT_CLUSTER_NAME = 'clusterfunk';

const NODE_ID: Schema<NodeId> = new Schema(
  { input: 'string', value: 'NodeId' },
  (matching(NAME_PATTERN) as Schema<NodeId>).read,
);

export const CLUSTER_OPTIONS: OptionTable<ClusterValues> = {
  clusterName: option(matching(NAME_PATTERN).default(DEFAULT_CLUSTER_NAME), {
    group: 'Cluster',
    isSimulated: true,
    text: 'name of the cluster; nodes with a different cluster name cannot join',
    expected: 'a name of up to 64 characters, containing only letters, digits, "-", "." and "_"',
    valueName: 'name',
    fallback: DEFAULT_CLUSTER_NAME,
    aliases: [{ name: 'initial-cluster-token' }],
  }),
  nodeId: option(NODE_ID.optional(), {
    group: 'Cluster',
    isSimulated: true,
    text: 'unique name for this node',
    expected: 'a name of up to 64 characters, containing only letters, digits, "-", "." and "_"',
    valueName: 'id',
    fallback: '16 random hex digits, saved in the data directory',
    aliases: [{ name: 'name' }],
  }),
  role: option(
    choice(['voter', 'non-voter', 'non-member'], {
      primary: 'voter',
      secondary: 'non-voter',
      client: 'non-member',
      writer: 'voter',
      reader: 'non-voter',
    })
      .orInput("'primary' | 'secondary' | 'client'")
      .default('voter'),
    {
      group: 'Cluster',
      isNotForSeeds: true,
      isSimulated: true,
      text: 'the node\'s role: "voter" takes part in Raft elections and replication, "non-voter" replicates the Raft log without voting, and "non-member" takes part in gossip only',
      expected: 'voter (primary), non-voter (secondary) or non-member (client)',
      valueName: 'role',
      fallback: 'voter',
      aliases: [
        { name: 'cluster-role' },
        { name: 'primary', gives: 'voter' },
        { name: 'secondary', gives: 'non-voter' },
        { name: 'non-voting', gives: 'non-voter' },
        { name: 'non-member', gives: 'non-member' },
      ],
    },
  ),
  serviceName: option(matching(NAME_PATTERN).optional(), {
    group: 'Cluster',
    isNotForSeeds: true,
    isSimulated: true,
    text: 'run as a gossip-only non-member that publishes endpoints under this service name',
    expected: 'a name of up to 64 characters, containing only letters, digits, "-", "." and "_"',
    valueName: 'name',
    fallback: 'the cluster name',
  }),
  interface: option(matching(/^\S+$/).optional(), {
    group: 'Cluster',
    text: 'address or network interface to use for all sockets and for mDNS',
    expected: 'a local IP address or network interface name',
    valueName: 'address',
    fallback: 'the interface that has the default route, or else the first interface that is not a container bridge',
  }),
  autoJoin: switchOption(true, {
    group: 'Cluster',
    isNotForSeeds: true,
    text: 'promote joining nodes to voters as needed, and replace stopped voters with spare nodes',
  }),
  voters: option(
    integerInRange(1, 7)
      .refine((count) => count % 2 === 1)
      .default(5),
    {
      group: 'Cluster',
      isNotForSeeds: true,
      isSimulated: true,
      text: 'target number of voters; a cluster tolerates one failure with 3 voters, two with 5, and three with 7',
      expected: '1, 3, 5 or 7',
      valueName: 'count',
      fallback: '5',
    },
  ),
  leaderPriority: option(integerInRange(-100, 100).default(0), {
    group: 'Cluster',
    isSimulated: true,
    text: "this node's leadership priority; a healthy voter takes over if its priority is higher than the current leader's",
    expected: 'a whole number from -100 to 100',
    valueName: 'number',
    fallback: '0',
  }),
  raftProfile: option(choice(['fast', 'steady']).default('fast'), {
    group: 'Cluster',
    isSimulated: true,
    text: 'Raft timing profile: "fast" elects a new leader within half a second but tolerates pauses of only 0.2 s, and "steady" is close to the default. Setting it gives a new cluster a fixed timing, which otherwise adapts; change it later with `funkctl timing`',
    expected: 'fast or steady',
    valueName: 'profile',
    fallback: 'not set, or "fast" with --lease',
  }),
  leaseReads: switchOption(false, {
    group: 'Cluster',
    text: 'let the leader serve key-value reads under its lease, without contacting the other voters; requires --hosts-never-suspend',
  }),
  hostsNeverSuspend: switchOption(false, {
    group: 'Cluster',
    text: 'confirm that no host in the cluster is ever suspended (as can happen to virtual machines); if a host is suspended, --lease-reads may return stale data',
  }),
};

export function clusterProblems(
  config: NodeConfig,
  values: OptionValues,
  placeOf: (key: OptionKey) => string,
): string[] {
  const problems: string[] = [];
  const randomId = idPrefixOf(config) + '0'.repeat(16);
  const idText =
    config.nodeId === undefined
      ? `a random node id (${randomId.length} bytes)`
      : `${placeOf('nodeId')} "${config.nodeId}"`;
  const tooLong = mdnsNameProblem(config, config.nodeId ?? randomId, idText, placeOf('clusterName'));
  if (tooLong !== undefined) problems.push(tooLong);
  if (values.leaseReads && !values.hostsNeverSuspend) {
    problems.push(
      `${placeOf('leaseReads')}: requires ${placeOf('hostsNeverSuspend')}, since a leader whose machine was suspended ` +
        'would serve stale data under an expired lease',
    );
  }
  return problems;
}
