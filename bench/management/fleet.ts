/**
 * Takes a fleet of clients through a failover and a rolling restart. Watchers are plain `Watch` streams that decode
 * nothing. Readers are the library's, and know all three addresses.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type ClusterReader, openClusterReader } from '../../src/client.ts';
import type { LeanClient } from '../lib/lean-client.ts';
import { print } from '../lib/report.ts';
import { MessageCounter } from '../lib/stall-cluster.ts';
import { type Cluster, HOSTS, PORTS } from './cluster.ts';
import { closeAll, connect } from './read-calls.ts';

const WAIT_MS = 60_000;
const RETRY_MS = 1_000;
const CONNECT_BATCH = 100;
/** The first byte of a `WatchResponse` that holds a shard map. */
const SHARD_MAP_TAG = 0x2a;

/** Returns the version in the start of such a response: after the tag and the length, it is the first field. */
function mapVersionIn(head: Buffer): number {
  const lengthEnd = head.findIndex((byte, at) => at > 0 && byte < 0x80);
  const rest = head.subarray(lengthEnd + 2);
  const digits = rest.subarray(0, rest.findIndex((byte) => byte < 0x80) + 1);
  return digits.reduceRight((value, byte) => value * 128 + (byte & 0x7f), 0);
}

class Watcher {
  version = 0;
  readonly #cluster: Cluster;
  #client: LeanClient | undefined;
  #isClosed = false;

  constructor(cluster: Cluster, at: number) {
    this.#cluster = cluster;
    this.#open(at, 0);
  }

  close(): void {
    this.#isClosed = true;
    this.#client?.close();
  }

  /** After a working stream ends, the watcher moves to the next node at once, together with all the others. */
  #open(at: number, retryMs: number): void {
    if (this.#isClosed) return;
    const target = { host: HOSTS[at] as string, port: PORTS.management, tls: this.#cluster.tls };
    const client = connect(target, { path: '/funk.v1.Node/Watch' });
    const counter: MessageCounter = new MessageCounter(() => {
      if (counter.head[0] === SHARD_MAP_TAG) this.version = mapVersionIn(counter.head);
    });
    client.onData = (piece) => counter.add(piece);
    client.call(Buffer.alloc(0), () => {
      client.close();
      setTimeout(() => this.#open((at + 1) % HOSTS.length, RETRY_MS), counter.messages > 0 ? 0 : retryMs);
    });
    this.#client = client;
  }
}

class Fleet {
  readonly watchers: Watcher[] = [];
  readonly readers: ClusterReader[] = [];

  /** Waits until every client has a node's latest map, and says how long after the node that was. */
  async follow(cluster: Cluster, at: number, newerThan: number): Promise<string> {
    const until = performance.now() + WAIT_MS;
    for (;;) {
      const { mapVersion, mapAt } = cluster.node(at).standing;
      const behind =
        this.watchers.filter(({ version }) => version < mapVersion).length +
        this.readers.filter(({ shardMap }) => (shardMap?.version ?? 0) < mapVersion).length;
      const now = performance.now();
      if (mapVersion > newerThan && behind === 0) return `last client has the map after ${(now - mapAt).toFixed(0)} ms`;
      if (now > until) return `${behind} clients do not have the map`;
      await sleep(10);
    }
  }
}

/** Returns the nodes' total memory, and the share of a core that they use together during `ms`. */
async function idleUse({ nodes }: Cluster, ms: number): Promise<{ rssMiB: number; cpuPercent: number }> {
  const total = (field: 'cpuMs' | 'rssMiB'): number => nodes.reduce((sum, node) => sum + node.use()[field], 0);
  await sleep(ms / 2);
  const cpuMs = total('cpuMs');
  await sleep(ms);
  return { rssMiB: total('rssMiB'), cpuPercent: (100 * (total('cpuMs') - cpuMs)) / ms };
}

interface FleetOptions {
  readonly watchers: number;
  readonly readers: number;
  /** Whether the watchers start on all nodes, or only on the leader. */
  readonly isSpread: boolean;
  readonly cases: RegExp;
  readonly ms: number;
}

export async function measureFleet(
  cluster: Cluster,
  { watchers, readers, isSpread, cases, ms }: FleetOptions,
): Promise<void> {
  print(`# a fleet of ${watchers} watchers and ${readers} readers`);
  const fleet = new Fleet();
  const alone = await idleUse(cluster, ms);
  await cluster.report('connecting', async () => {
    const from = performance.now();
    const addresses = HOSTS.map((host) => `${host}:${PORTS.management}`);
    const { credentials } = cluster;
    while (fleet.readers.length < readers) {
      const length = Math.min(CONNECT_BATCH, readers - fleet.readers.length);
      const batch = Array.from({ length }, () => openClusterReader(addresses, credentials && { credentials }));
      fleet.readers.push(...batch);
      await Promise.allSettled(batch.map((reader) => reader.ready()));
    }
    for (let at = 1; at <= watchers; at++) {
      fleet.watchers.push(new Watcher(cluster, isSpread ? at % HOSTS.length : cluster.leader));
      if (at % CONNECT_BATCH === 0) await fleet.follow(cluster, cluster.leader, 0);
    }
    await fleet.follow(cluster, cluster.leader, 0);
    const tookMs = performance.now() - from;
    const pages = await Promise.all(HOSTS.map((_, at) => cluster.page(at, '/metrics')));
    const open = pages.map((page) => /^funknode_node_connections\{listener="management"\} (\d+)/m.exec(page)?.[1]);
    return `${tookMs.toFixed(0)} ms, connections ${open.join('/')}`;
  });
  const watched = await idleUse(cluster, ms);
  const kiB = (1_024 * (watched.rssMiB - alone.rssMiB)) / (watchers + readers);
  const cpu = `${watched.cpuPercent.toFixed(1)}% of a core, and ${alone.cpuPercent.toFixed(1)}% without clients`;
  print(`idle: ${kiB.toFixed(0)} KiB per client; the nodes use ${cpu}`);

  const restart = async (name: string, at: number, signal: NodeJS.Signals): Promise<void> => {
    if (!cases.test(name)) return;
    const other = (at + 1) % HOSTS.length;
    const version = (): number => cluster.node(other).standing.mapVersion;
    const stop = async (): Promise<string> => {
      cluster.node(at).signal(signal);
      const [note] = await Promise.all([fleet.follow(cluster, other, version()), cluster.node(at).ended]);
      return note;
    };
    // A split vote takes a second election.
    await cluster.report(name, stop, at === cluster.leader ? 2 : 0);
    await cluster.report('  starting it again', () => {
      cluster.restart(at);
      return fleet.follow(cluster, other, version());
    });
  };
  await restart('killing a follower', cluster.follower, 'SIGKILL');
  await restart('killing the leader', cluster.leader, 'SIGKILL');
  for (const at of HOSTS.keys())
    await restart(`stopping ${at === cluster.leader ? 'the leader' : 'a follower'} gracefully`, at, 'SIGTERM');
  closeAll([...fleet.watchers, ...fleet.readers]);
}
