/** Keeps a node that was started in place of etcd from serving an empty store without authentication. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { ConfigError } from '../config/config-error.ts';
import type { NodeConfig } from '../config/node-config.ts';
import type { Logger } from '../model/ports/logger.ts';

/** Checks `--data-dir` before anything is written to it. Throws {@link ConfigError} if it belongs to etcd. */
export function checkForEtcdData(config: NodeConfig, logger: Logger): void {
  const { dataDir, kind, etcd } = config;
  const isRaftVoter = kind === 'voter' && etcd === undefined;
  if (dataDir === undefined || !isRaftVoter || !holdsEtcdData(dataDir)) return;
  const text = importAdvice(dataDir, config);
  // Earlier versions created a cluster next to etcd's files, and that cluster may have data of its own by now.
  if (!existsSync(join(dataDir, 'CLUSTER'))) throw new ConfigError([text]);
  logger.log('warn', 'storage', { text });
}

/** Returns an error message if a new node has etcd's options, and etcd's or Easegress's default directory has data. */
export function defaultEtcdDataProblem(config: NodeConfig): string | undefined {
  const { dataDir, kind, etcd, inMemory, initialCluster, nodeId = 'default' } = config;
  const isRaftVoter = kind === 'voter' && etcd === undefined;
  if (dataDir !== undefined || !isRaftVoter || inMemory) return undefined;
  if (initialCluster.size === 0 && (config.zeroconf || config.join.length > 0)) return undefined;
  const found = [`${nodeId}.etcd`, ...(initialCluster.size > 0 ? ['data'] : [])].find(holdsEtcdData);
  return found === undefined ? undefined : importAdvice(found, config);
}

function holdsEtcdData(directory: string): boolean {
  // etcd's files may be unreadable for this user, but `member` itself is visible wherever the node can write.
  return existsSync(join(directory, 'member'));
}

function importAdvice(directory: string, { clusterName, nodeId }: NodeConfig): string {
  const path = resolve(directory);
  const names = `--cluster-name ${clusterName}${nodeId === undefined ? '' : ` --node-id ${nodeId}`}`;
  return (
    `${join(path, 'member')} contains etcd's data, which funknode does not serve until it is imported: ` +
    `run "etcdctl snapshot save etcd.db" against etcd, move ${path} away on every member, ` +
    `run "funknode restore etcd.db --data-dir ${path} ${names}" on one of them, and start that node first, ` +
    'with the same --data-dir (see docs/guides/migrating.md)'
  );
}
