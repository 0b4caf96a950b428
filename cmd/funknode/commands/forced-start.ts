/**
 * `--force-new-cluster`: after a majority of the voters has been permanently lost, creates a new cluster from this
 * node's data, with this node as the only voter.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ConfigError, type NodeConfig } from '../../../src/config/node-config.ts';
import { FunkNode } from '../../../src/index.ts';
import { makeDirectoryDurablySync, writeDurablySync } from '../../../src/io/storage/durable-files.ts';
import { nodeIdOf } from '../../../src/model/ids.ts';
import { forceNewCluster, forceNewClusterInEtcd, inspectDirectory } from '../../../src/offline.ts';
import { describeMember } from '../../../src/model/node/node-location.ts';
import { printNotice } from '../../terminal.ts';
import { formatExactDuration } from '../../../src/model/text/durations.ts';
import type { EtcdConfig } from '../../../src/config/resolved-config.ts';

/** A marker file in the data directory that prevents the option from being applied twice. */
const DONE_FILE = 'FORCED';
/** Polling takes 10 s in total, or longer on a busy machine. Gossip finds a live voter much sooner. */
const POLL_COUNT = 100;
const POLL_INTERVAL_MS = 100;

/**
 * Forces a new cluster, unless that was already done or there is no cluster data.
 * @throws {ConfigError} if another voter is still responding.
 */
export async function forceOnce(config: NodeConfig, floor?: string): Promise<void> {
  const { dataDir, etcd } = config;
  const tokenFloor = floor === undefined ? undefined : new Date(floor);
  if (dataDir === undefined || config.kind !== 'voter')
    throw new ConfigError([
      config.kind === 'voter'
        ? 'force-new-cluster: specify --data-dir with the data to recover from'
        : `force-new-cluster: only a voter has data to recover from, and this node is a ${config.kind}`,
    ]);
  const done = join(dataDir, DONE_FILE);
  // A node cannot tell whether etcd has been restored again, in which case it would reissue fencing tokens.
  if (existsSync(done) && etcd !== undefined)
    throw new ConfigError([
      `force-new-cluster: this option has already been applied: remove it, or delete ${done} if etcd has been restored again`,
    ]);
  if (existsSync(done)) {
    say(`this option has already been applied (see ${done}) and is being ignored: remove it`);
    return;
  }
  if (etcd !== undefined) return await forceInEtcd(etcd, dataDir, tokenFloor);
  if (!existsSync(join(dataDir, 'CLUSTER'))) {
    say(`${dataDir} contains no cluster data: the node will start normally`);
    return;
  }
  const { nodeId, configuration } = inspectDirectory(dataDir);
  const others = configuration.voters.map(nodeIdOf).filter((voter) => voter !== nodeId);
  // Force a new cluster even if this is the only voter, because its directory may be an old copy that would reissue the
  // same fencing tokens.
  const responding = others.length === 0 ? undefined : await findLiveVoter(config, others);
  if (responding !== undefined)
    throw new ConfigError([
      `force-new-cluster: voter ${responding} is still running, and both clusters would serve the same shards: nothing was changed. Remove the option, or stop that node permanently first`,
    ]);
  const outcome = await forceNewCluster(dataDir, undefined, { tokenFloor });
  markDone(dataDir);
  const clusterId = outcome.kind === 'begun' ? outcome.clusterId : outcome.now.clusterId;
  say(`no other voter responded: this node is the only voter of the new cluster ${clusterId ?? ''}`);
  say(
    `the previous data is in ${join(dataDir, 'quarantine')}; start the others again only after "funknode recover rejoin"`,
  );
}

async function forceInEtcd(etcd: EtcdConfig, dataDir: string, tokenFloor: Date | undefined): Promise<void> {
  say('checking that the cluster in etcd has no active leader');
  const forced = await forceNewClusterInEtcd({ ...etcd, tokenFloor });
  if (forced === undefined) {
    say(`etcd has no cluster under ${etcd.prefix}: the node will start normally`);
    return;
  }
  markDone(dataDir);
  say(
    `etcd now holds the new cluster ${forced.clusterId}; its log starts at index ${forced.firstIndex}. Start the other nodes without this option`,
  );
}

function markDone(dataDir: string): void {
  makeDirectoryDurablySync(dataDir);
  writeDurablySync(join(dataDir, DONE_FILE), `${new Date().toISOString()}\n`);
}

/**
 * Returns the first of `voters` that gossip reports as alive. It starts this node with its real configuration, so that
 * the correct keys and certificates are used.
 */
async function findLiveVoter(config: NodeConfig, voters: readonly string[]): Promise<string | undefined> {
  say(
    `waiting up to ${formatExactDuration(POLL_COUNT * POLL_INTERVAL_MS)} for the other voters to respond: ${voters.join(', ')}`,
  );
  const node = new FunkNode({ ...config, thread: 'caller' });
  await node.start();
  try {
    for (let poll = 0; poll < POLL_COUNT; poll++) {
      const alive = node.members.find(({ name, status }) => voters.includes(name) && status === 'alive');
      if (alive !== undefined) return describeMember(alive.name, node.members);
      await sleep(POLL_INTERVAL_MS);
    }
    return undefined;
  } finally {
    await node.stop();
  }
}

function say(text: string): void {
  printNotice(`funknode: force-new-cluster: ${text}`);
}
