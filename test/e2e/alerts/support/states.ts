/** The states of a cluster, and how each must be reported. At the start of each, n1 is the leader. */
import assert from 'node:assert/strict';
import { budget } from '../../../budget.ts';
import { until } from '../../../support/until.ts';
import { addressOf } from '../../support/network-namespaces.ts';
import { type MonitoredCluster, type Setup, VOTERS } from './monitored-cluster.ts';
import type { Expectation } from '../../../servers/metrics/replay.ts';

export interface Step extends Expectation {
  /** What `check`, `top` and the console must say. */
  readonly says?: RegExp;
  /** Whether `status` must say it too. */
  readonly isInStatus?: true;
  /** What an alert's summary must say. */
  readonly summary?: RegExp;
  /** A process warning that an embedded node must emit, and that none may repeat. */
  readonly warning?: RegExp;
  /** The nodes to ask. Default: the running ones among the first three, or in a scenario the last of them. */
  readonly through?: readonly number[];
  /** Whether the cluster is healthy, and only its monitoring has a problem. */
  readonly isOnlyInPrometheus?: true;
  /** The values that panels of the dashboard must show. */
  readonly panels?: Readonly<Record<string, number>>;
  /** What happens, or the name of the alert whose command is run. */
  readonly cause: ((cluster: MonitoredCluster) => unknown) | string;
}

export interface State extends Step {
  readonly name: string;
  readonly only?: 'program' | 'embedded';
  /** Runs on the healthy cluster, and does not count toward the time in which the alerts must fire. */
  readonly before?: (cluster: MonitoredCluster) => unknown;
  readonly undo?: (cluster: MonitoredCluster) => unknown;
  readonly later?: readonly Step[];
}

/** A state that gets its own cluster. */
export interface Scenario extends State {
  readonly setup?: Setup;
}

const PORTS = [
  ['tcp', 7947],
  ['tcp', 7946],
  ['udp', 7946],
  ['udp', 7949],
  ['tcp', 7948],
  ['tcp', 7950],
  ['tcp', 2379],
  ['tcp', 7951],
] as const;
export const VALUE: string = 'x'.repeat(500_000);

function blocked(protocol: string, port: number, hook: 'input' | 'output', at = 3): State {
  const [from, to] = hook === 'input' ? ['n\\d', `n${at}`] : [`n${at}`, 'n\\d'];
  const where = `cannot reach ${to} on [^.]*${protocol.toUpperCase()} port ${port}`;
  const says = new RegExp(`${from} ${where}`);
  const isHidden = hook === 'input' && (port === 7948 || port === 7950);
  return {
    name: `${protocol} ${port} blocked ${hook === 'input' ? 'to' : 'from'} ${at === 1 ? 'the leader' : 'a follower'}`,
    grade: 'warning',
    alerts: port === 7947 ? ['PortUnreachable', 'NextLossStopsCluster'] : ['PortUnreachable'],
    ...(port === 7951 && { grade: 'critical', alerts: ['EntitiesUnreachable'], only: 'embedded' }),
    // These states take the longest, and their detection does not depend on TLS.
    ...(protocol === 'tcp' &&
      port !== 7947 &&
      port !== 7951 &&
      budget({ full: true, long: false }) && { only: 'program' }),
    says,
    warning: says,
    isInStatus: true,
    summary: new RegExp(`to or from [^.]*n${at}[^.]* blocked on[^.]* ${protocol.toUpperCase()} port ${port}`),
    through: isHidden ? [2] : [2, at],
    cause: (cluster) => cluster.block(at, hook, `${protocol} dport ${port}`),
  };
}

export function kill(cluster: MonitoredCluster, nodes: readonly number[]): Promise<unknown> {
  return Promise.all(nodes.map((at) => cluster.stop(at, 'SIGKILL')));
}

export async function restartAll(cluster: MonitoredCluster): Promise<void> {
  for (const at of VOTERS) {
    await cluster.stop(at, 'SIGTERM');
    cluster.start(at);
    await until(`the check passes after n${at} has restarted`, async () => {
      const { code, text } = await cluster.check([(at % 3) + 1]);
      assert.ok(code === 0 || code === 1, text);
      return code === 0 || text;
    });
  }
}

async function fillDisks(cluster: MonitoredCluster, nodes: readonly number[]): Promise<void> {
  const isFull = (at: number): Promise<boolean> =>
    cluster.call(at, async (client) => (await client.status()).status.room === 'full');
  await until('the disks are full', async () => {
    // A node frees space when it compacts its log.
    for (const at of nodes) cluster.disks.get(at)?.fill();
    await cluster
      .withKv(1, async (kv) => {
        for (let count = 0; count < 8; count++) await kv.put('filler', VALUE, { timeoutMs: 3_000 });
      })
      .catch(() => undefined);
    return (await Promise.all(nodes.map(isFull))).every(Boolean);
  });
}

export function fillStore(cluster: MonitoredCluster, values: number): Promise<void> {
  return cluster.withKv(1, async (kv) => {
    for (let at = 0; at < values; at++) await kv.put(`big/${at}`, VALUE);
  });
}

function emptyStore(cluster: MonitoredCluster): Promise<unknown> {
  return cluster.withKv(1, (kv) => kv.delete({ prefix: 'big/' }));
}

/** Lets a second cluster with data meet the first. */
async function meetOtherCluster(cluster: MonitoredCluster): Promise<void> {
  await cluster.withKv(1, (kv) => kv.put('ours', '1'));
  cluster.start(4, { options: { bootstrap: true, join: undefined } });
  await until('the other cluster has data', async () => (await cluster.funkctl([4], 'kv', 'put', 'a', '1')).code === 0);
  await cluster.funkctl([4], 'join', `${addressOf(1)}:7946`);
}

export const STATES: readonly State[] = [
  { name: 'healthy', grade: 'ok', alerts: [], cause: () => undefined },
  { name: 'rolling restart', grade: 'ok', alerts: [], cause: restartAll },
  ...PORTS.flatMap(([protocol, port]) => [blocked(protocol, port, 'input'), blocked(protocol, port, 'output')]),
  blocked('tcp', 7947, 'input', 1),
  blocked('udp', 7949, 'input', 1),
  {
    name: 'all gossip blocked on a follower',
    grade: 'warning',
    alerts: ['PortUnreachable'],
    says: /n\d cannot reach n\d on TCP port 7946 \(gossip\), UDP port 7946/,
    cause: (cluster) => {
      for (const hook of ['input', 'output'] as const) cluster.block(3, hook, 'th dport 7946');
    },
  },
  {
    name: 'one node dead',
    grade: 'warning',
    alerts: ['NodeDown', 'NextLossStopsCluster'],
    says: /n1 .*is down or unreachable/,
    panels: { 'Nodes up': 2, 'Spare voters': 0, 'Unserved shards': 0 },
    cause: (cluster) => kill(cluster, [1]),
  },
  {
    name: 'two nodes dead',
    grade: 'critical',
    alerts: ['NoLeader'],
    says: /No quorum/,
    warning: /one more voter is needed/,
    panels: { 'Nodes up': 1, 'Unserved shards': 10_000 },
    cause: (cluster) => kill(cluster, [2, 3]),
  },
  {
    name: 'all nodes dead',
    grade: 'critical',
    alerts: ['ClusterDown'],
    panels: { 'Nodes up': 0 },
    cause: (cluster) => kill(cluster, VOTERS),
  },
  {
    name: 'one full disk',
    only: 'program',
    grade: 'warning',
    alerts: ['DiskFull', 'NextLossStopsCluster'],
    says: /The disk on n3 is full/,
    cause: (cluster) => fillDisks(cluster, [3]),
  },
  {
    // The entities read their alarms through their own node, which can no longer serve reads.
    name: 'one full disk on a node with entities',
    only: 'embedded',
    grade: 'critical',
    alerts: ['DiskFull', 'NextLossStopsCluster', 'StoreRequestsFailing'],
    alertsMax: 3,
    says: /The disk on n3 is full/,
    summary: /Key-value requests are failing on n3/,
    warning: /is full: free disk space/,
    cause: (cluster) => fillDisks(cluster, [3]),
  },
  {
    name: 'two full disks',
    grade: 'critical',
    alerts: ['DiskFull', 'NoQuorum'],
    alertsMax: 3,
    says: /The disk on n2, n3 is full/,
    cause: (cluster) => fillDisks(cluster, [2, 3]),
  },
  {
    name: 'full store',
    grade: 'critical',
    alerts: ['StoreFull'],
    says: /The store is full/,
    warning: /The store is full/,
    isInStatus: true,
    cause: (cluster) => assert.rejects(fillStore(cluster, 60), /quota/),
    undo: emptyStore,
  },
  {
    name: 'a node that is too small',
    grade: 'warning',
    alerts: ['NodeTooSmall'],
    says: /n4 has too little memory/,
    isInStatus: true,
    only: 'program',
    cause: async (cluster) => {
      await fillStore(cluster, 36);
      cluster.start(4, { memoryBytes: 256 * 1024 * 1024 });
    },
    undo: emptyStore,
  },
  {
    name: 'an owner without entities',
    grade: 'critical',
    alerts: ['OwnerWithoutEntities'],
    says: /n4 owns shards but runs no entities/,
    isInStatus: true,
    only: 'embedded',
    cause: (cluster) => cluster.start(4, { hasEntities: false }),
  },
  {
    name: 'a yielded cluster',
    grade: 'critical',
    alerts: ['ClusterStopped', 'SeveralClusters'],
    says: /Another cluster has the same name/,
    through: [1, 4],
    only: 'program',
    cause: meetOtherCluster,
  },
];
