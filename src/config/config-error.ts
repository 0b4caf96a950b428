/** Errors in settings. In a file of its own, so that code which catches them does not load the option table. */
import { FunkError } from '../base/errors.ts';
import type { NodeConfig } from './node-config.ts';

/** Invalid settings. The node was not started. */
export class ConfigError extends FunkError {
  readonly code = 'FUNK_BAD_CONFIG';
  /** One sentence each: the option, its value, and what is accepted. */
  readonly problems: readonly string[];
  readonly exitCode = 78;

  constructor(problems: readonly string[]) {
    super(
      problems.length === 1
        ? (problems[0] as string)
        : `${problems.length} settings are invalid:\n${problems.join('\n')}`,
    );
    this.problems = problems;
  }
}

/** A node with an empty data directory needs an option that says which cluster to join or to create; undefined when there is one. */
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
    `${where}, and no option names a cluster to join or create: ${advice}` +
    'use --zeroconf, --join host:port, --initial-cluster, --bootstrap (on exactly one node) or --bootstrap-expect N'
  );
}

/** In a secured cluster the RPC of the Serf agent asks for its key on loopback, too; undefined when it does, or is off. */
export function openRpcProblem({ serfRpc }: NodeConfig): string | undefined {
  if (serfRpc === undefined || serfRpc.authKey !== undefined) return undefined;
  return 'serf-rpc-addr: anyone who can reach it controls the node, and this cluster is secured: set serf-rpc-auth, or remove serf-rpc-addr';
}

/** A node that has been part of a Raft cluster cannot continue it in etcd; undefined when log and settings agree. */
export function ownLogProblem(config: NodeConfig, bound: string | undefined): string | undefined {
  if (config.etcd === undefined || bound === undefined) return undefined;
  return `the data directory holds the Raft log of cluster ${bound}, which etcd (etcd-endpoints) cannot continue: use an empty directory`;
}
