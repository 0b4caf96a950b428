/** A sample running node. Every metric family has a sample, and all values within a subsystem are distinct. */
import type { NodeId } from '../../../src/model/ids.ts';
import { noEntityCounts } from '../../../src/model/workloads/entity-counts.ts';
import type { NodeStats } from '../../../src/model/node/node-stats.ts';
import { NodeMetrics } from '../../../src/servers/metrics/node-metrics.ts';
import type { ServerStats } from '../../../src/servers/metrics/server-stats.ts';
import type { LogLevel, Logger } from '../../../src/model/ports/logger.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { zeroStats } from '../../fake-node-stats.ts';

/** The Unix time of every reading, in milliseconds. The fake cluster was created 90 s earlier. */
export const WALL_MS = 1_700_000_090_000;
const ONE_SAMPLE = { buckets: [{ le: 1, count: 1 }], sum: 0.5, count: 1 };

export const SAMPLE_SERVERS: ServerStats = {
  management: () => ({
    requests: [
      { method: 'managepb.ClusterManagement/GetStatus', code: 'OK', count: 5 },
      { method: 'funk.v1.Node/Watch', code: 'CANCELLED', count: 1 },
    ],
    forwarded: 2,
    streams: 1,
    connections: 3,
    connectionsAccepted: 9,
    connectionsRefused: 1,
    connectionsMalformed: 4,
  }),
  discovery: () => ({ found: 2, dropped: { garbled: 3, offLink: 0 } }),
  http: () => ({
    connections: 1,
    requests: [{ path: '/metrics', code: '200', count: 7 }],
    garbage: { malformed: 2, timeout: 0 },
  }),
  serfRpc: () => ({
    open: 1,
    accepted: 6,
    requests: 20,
    recordsLost: 3,
    wrongKeys: 2,
    cut: { malformed: 4, timeout: 5 },
  }),
  listeners: () => [{ listener: 'etcd', open: 3, limit: 546, refused: 1, evicted: 2 }],
  reloadFailures: () => 3,
  failures: () => [
    ['etcd_grpc', 0],
    ['http', 2],
  ],
};

/** Returns stats whose fields are numbered 1, 2, 3, ... in order, so that reading the wrong field is detected. */
export function countingStats(): NodeStats {
  const subsystems = Object.entries(zeroStats()).map(([subsystemStats, numbers]) => [
    subsystemStats,
    counting(numbers),
  ]);
  const stats = Object.fromEntries(subsystems) as NodeStats;
  return {
    ...stats,
    kv: { ...stats.kv, commitSeconds: ONE_SAMPLE },
    swim: { ...stats.swim, dropped: { badMessage: 3, encrypted: 1 } },
    routing: {
      ...stats.routing,
      requests: [{ service: 'demo', destination: 'n2', method: '/demo.DemoService/Liff', count: 11 }],
      refusals: [{ service: 'demo', reason: 'moving', count: 2 }],
      waits: { sum: 1.5, count: 3, buckets: [{ le: 1, count: 2 }] },
    },
    entities: [
      {
        service: 'entities',
        counts: { ...noEntityCounts(), live: 4, saves: 9 },
        classes: [{ name: 'Cart', mailboxDepth: 3, callDurations: ONE_SAMPLE, alarmLateness: ONE_SAMPLE }],
      },
    ],
    tasks: [{ set: 'relay', counts: { keys: 32, running: 11, failures: 2 } }],
    raft: stats.raft === undefined ? undefined : { ...stats.raft, isLeader: true, lag: { n2: 0, n3: 12 } },
    storage:
      stats.storage === undefined
        ? undefined
        : {
            ...stats.storage,
            syncCount: 5,
            syncBuckets: [
              { le: 1, count: 2 },
              { le: 10, count: 4 },
            ],
          },
  };
}

export function sampleNode(): FakeNodeHandle {
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
  const report = ['fn.health', 'small=n2 noEntities=n2 sameZone=n2 raft=n3:7947 discovered=n4@10.0.0.4:7946'] as const;
  const { members } = handle.view();
  handle.change({
    members: members.map((one) => (one.name === 'n1' ? { ...one, tags: new Map([...one.tags, report]) } : one)),
  });
  const stats = countingStats();
  const { id: node } = handle.view();
  const load = { state: '', nodes: [{ node, load: 12.5 }], hottest: [{ shard: 7, node, load: 3 }] };
  handle.setStats({ ...stats, sharding: { ...stats.sharding, loadReported: 99, load } });
  return handle;
}

const ours = new TestAuthority();

export function sampleMetrics(
  handle: FakeNodeHandle = sampleNode(),
  servers: ServerStats = SAMPLE_SERVERS,
): NodeMetrics {
  const job = { namespace: 'shop', name: 'mail', lastError: '' };
  const queues = [
    { ...job, counts: { waiting: 4, active: 3, delayed: 2, failed: 1 }, claimRevision: 9, oldestDueMs: 5_000 },
  ];
  const schedules = [
    {
      ...job,
      isRunning: true,
      lastRunAt: WALL_MS,
      succeededAt: WALL_MS - 60_000,
      dueAt: WALL_MS + 60_000,
      isFailing: true,
      failedRuns: 1,
    },
  ];
  return new NodeMetrics({
    readJobs: () => Promise.resolve({ queues, schedules }),
    handle,
    version: '1.2.3',
    wall: () => WALL_MS,
    servers,
    identity: ours.node('n1'),
  });
}

/** Parses a scrape into a map from series to value, skipping comments. */
export function series(body: string): Map<string, string> {
  const lines = body.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  return new Map(lines.map((line) => [line.slice(0, line.lastIndexOf(' ')), line.slice(line.lastIndexOf(' ') + 1)]));
}

export async function scrape(handle: FakeNodeHandle, servers?: ServerStats): Promise<Map<string, string>> {
  const metrics = sampleMetrics(handle, servers);
  const { body } = await metrics.render('text');
  metrics.close();
  return series(body);
}

export interface FamilyDescription {
  readonly name: string;
  readonly type: string;
  readonly help: string;
  readonly labelNames: readonly string[];
}

/** Describes the metrics in the sample node's scrape, in the order in which they appear. */
export async function describeFamilies(): Promise<FamilyDescription[]> {
  const metrics = sampleMetrics();
  const { body } = await metrics.render('text');
  metrics.close();
  const families = body.matchAll(/^# HELP (\S+) (.*)\n# TYPE \S+ (\S+)\n((?:[^#\n].*\n)*)/gm);
  return [...families].map(([, name = '', help = '', type = '', samples = '']) => {
    const labels = [...samples.matchAll(/[{,](\w+)="/g)].map(([, label = '']) => label);
    return { name, type, help, labelNames: [...new Set(labels)].filter((label) => label !== 'le') };
  });
}

export function waitForQuorum(handle: FakeNodeHandle): void {
  handle.change({
    leader: undefined,
    waiting: { reason: 'quorum', nodes: ['n2' as NodeId], since: handle.monotonicMs - 4_000, advice: 'start n2' },
  });
}

export interface Line {
  readonly level: LogLevel;
  readonly event: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

export class LineLogger implements Logger {
  readonly lines: Line[] = [];

  log(level: LogLevel, event: string, fields: Readonly<Record<string, unknown>>): void {
    this.lines.push({ level, event, fields });
  }

  child(): Logger {
    return this;
  }
}

function counting(subsystemStats: unknown): unknown {
  if (typeof subsystemStats !== 'object' || subsystemStats === null) return subsystemStats;
  return Object.fromEntries(
    Object.entries(subsystemStats).map(([field, value], at) => [field, typeof value === 'number' ? at + 1 : value]),
  );
}
