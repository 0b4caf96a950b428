/**
 * Errors for invalid settings. They are in a separate file so that code that catches them does not have to load the
 * option table.
 */
import { FunkError } from '../base/errors.ts';
import { abbreviated } from '../base/abbreviated.ts';
import type { NodeConfig } from './resolved-config.ts';

const DNS_LABEL_BYTES_MAX = 63;
/** With `--zeroconf`, the cluster name, kind and node ID share one DNS label: `<cluster>_<kind>_<id>`. */
const NAMES_BYTES_MAX: number = DNS_LABEL_BYTES_MAX - '_serf_'.length;

/** The settings are invalid. The node was not started. */
export class ConfigError extends FunkError {
  readonly code = 'FUNK_BAD_CONFIG';
  /** One sentence per problem, stating the option, its value and the accepted values. */
  readonly problems: readonly string[];
  readonly exitCode = 78;

  constructor(problems: readonly string[]) {
    super(
      problems.length === 1
        ? (problems[0] as string)
        : `${problems.length} settings are invalid:\n${problems.join('\n')}`,
    );
    this.problems = problems.map((problem) => abbreviated(problem));
  }
}

/**
 * Returns an error message if the options do not specify which cluster to join or create. A node with an empty data
 * directory needs this information.
 */
export function emptyDirectoryProblem(config: NodeConfig, dataDir?: string): string | undefined {
  if (config.zeroconf || config.join.length > 0 || config.isSeed || config.etcd !== undefined) return undefined;
  if (config.secure || config.initialCluster.size > 0) return undefined;
  if (config.token !== undefined)
    return '--token requires --join host:port with the address of any node in the cluster, or --zeroconf';
  if (config.kind !== 'voter') return `a ${config.kind} needs a cluster to join: use --zeroconf or --join host:port`;
  if (config.bootstrap || config.bootstrapExpect !== undefined) return undefined;
  const [where, advice] =
    dataDir === undefined
      ? ['this node has no data', '']
      : [`the data directory ${dataDir} is empty`, 'if this node had data, check that its disk is mounted; otherwise '];
  return (
    `${where}, and no option specifies a cluster to join or create: ${advice}` +
    'use --zeroconf, --join host:port, --initial-cluster, --bootstrap (on exactly one node) or --bootstrap-expect N'
  );
}

/**
 * Returns an error message if the Serf agent RPC is enabled without a key. A secured cluster requires the key even on
 * loopback.
 */
export function openRpcProblem({ serfRpc }: NodeConfig): string | undefined {
  if (serfRpc === undefined || serfRpc.authKey !== undefined) return undefined;
  return 'serf-rpc-addr: this cluster is secured, but anyone who can reach this address could control the node: set serf-rpc-auth, or remove serf-rpc-addr';
}

/**
 * Returns an error message if the node has a Raft log but is configured to use etcd. An existing Raft cluster cannot be
 * moved to etcd.
 */
export function ownLogProblem(config: NodeConfig, bound: string | undefined): string | undefined {
  if (config.etcd === undefined || bound === undefined) return undefined;
  return `the data directory holds the Raft log of cluster ${bound}, which cannot be used with etcd (etcd-endpoints): use an empty directory`;
}

/**
 * Returns an error message if the node would announce a name that is too long for mDNS. The last two arguments say
 * where the names come from, and the defaults suit an ID from the data directory. Both names are ASCII.
 */
export function mdnsNameProblem(
  { clusterName, zeroconf, serfDiscover }: NodeConfig,
  nodeId: string,
  idText: string = `the saved node ID "${nodeId}"`,
  clusterOption: string = 'the cluster name',
): string | undefined {
  const bytes = clusterName.length + nodeId.length;
  if (zeroconf && bytes > NAMES_BYTES_MAX)
    return (
      `${clusterOption} "${clusterName}" and ${idText} are ${bytes} bytes long in total; ` +
      `at most ${NAMES_BYTES_MAX} fit into one mDNS name: use shorter names, or --join instead of --zeroconf`
    );
  if (serfDiscover !== undefined && nodeId.length > DNS_LABEL_BYTES_MAX)
    return (
      `${idText} is ${nodeId.length} bytes long; at most ${DNS_LABEL_BYTES_MAX} fit into one mDNS name: ` +
      'use a shorter ID, or --join instead of --serf-discover'
    );
  return undefined;
}
