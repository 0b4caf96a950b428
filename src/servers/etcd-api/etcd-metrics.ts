/**
 * Exports the node's statistics under etcd's metric names, so that etcd's alert rules and dashboard work unchanged.
 * They are served only on the client port. A quantity that does not exist on this node has no samples.
 */
import type { CumulativeBuckets } from '../../base/histogram.ts';
import { METHODS, type Methods } from '../../gen/etcd-messages.ts';
import type { GrpcMethods } from '../../io/grpc/grpc-call.ts';
import type { Traffic } from '../../io/grpc/transport.ts';
import { STATUS } from '../../io/grpc/status.ts';
import { type ClusterId, type NodeId, nodeIdOf } from '../../model/ids.ts';
import type { NodeStats } from '../../model/node/node-stats.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { databaseSize } from './database-size.ts';
import { ETCD_CLUSTER_VERSION, ETCD_VERSION } from './etcd-version.ts';
import { HEALTH_WATCH } from './health-service.ts';
import { isLearner } from './members.ts';
import { etcdIdOf } from './reply-header.ts';

export interface EtcdReading {
  readonly view: NodeView;
  readonly stats: NodeStats;
  readonly methods: GrpcMethods;
  readonly traffic: Traffic;
  readonly leaderChanges: number;
}

/** A sample's labels, formatted as `a="b",c="d"`, and its value. No label value needs escaping. */
type Sample<Value> = readonly [labels: string, value: Value];

/** Go's names for the gRPC status codes, indexed by code. */
const CODE_NAMES: readonly string[] = Object.keys(STATUS).map((name) =>
  name === 'ok' ? 'OK' : name === 'cancelled' ? 'Canceled' : `${name.charAt(0).toUpperCase()}${name.slice(1)}`,
);

/** Returns the metrics in Prometheus's text format. */
export function renderEtcdMetrics(reading: EtcdReading): string {
  return [
    ...serverMetrics(reading),
    ...storeMetrics(reading),
    ...networkMetrics(reading),
    ...grpcMetrics(reading),
  ].join('');
}

function serverMetrics({ view, stats: { raft, kv }, leaderChanges }: EtcdReading): string[] {
  const { id, leader, commitIndex, appliedIndex } = view;
  const clusterVersion = ETCD_CLUSTER_VERSION.replace(/\.0$/, '');
  return [
    gauge('etcd_server_has_leader', 'Whether a leader is known: 1 or 0.', Number(leader !== undefined)),
    gauge('etcd_server_is_leader', 'Whether this node is the leader: 1 or 0.', Number(leader === id)),
    gauge('etcd_server_is_learner', 'Whether this node is a learner: 1 or 0.', Number(isLearner(view))),
    gauge('etcd_server_id', "This node's member ID.", [[`server_id="${hexId(id)}"`, 1]]),
    gauge('etcd_server_version', 'The etcd version that is implemented.', [[`server_version="${ETCD_VERSION}"`, 1]]),
    gauge('etcd_cluster_version', 'The etcd version of the cluster.', [[`cluster_version="${clusterVersion}"`, 1]]),
    counter('etcd_server_leader_changes_seen_total', 'Leader changes seen by this node.', leaderChanges),
    counter('etcd_server_proposals_committed_total', 'Log entries committed.', commitIndex),
    counter('etcd_server_proposals_applied_total', 'Log entries applied.', appliedIndex),
    gauge(
      'etcd_server_proposals_pending',
      'Log entries that are not yet committed.',
      raft && Math.max(0, raft.lastIndex - raft.commitIndex),
    ),
    counter(
      'etcd_server_proposals_failed_total',
      'Proposals that were rejected or have an unknown outcome.',
      kv.unknown + (raft?.proposalsRefused ?? 0),
    ),
  ];
}

function storeMetrics({ stats: { kv, storage } }: EtcdReading): string[] {
  const size = databaseSize(kv);
  const syncs = storage && { buckets: storage.syncBuckets, sum: storage.syncMsSum, count: storage.syncCount };
  return [
    gauge('etcd_server_quota_backend_bytes', 'The storage quota.', kv.bytesMax),
    gauge('etcd_mvcc_db_total_size_in_bytes', 'The size that counts toward the quota.', size),
    gauge('etcd_mvcc_db_total_size_in_use_in_bytes', 'The same size, because there are no free pages.', size),
    gauge('etcd_debugging_mvcc_current_revision', "The store's revision.", kv.revision),
    histogram(
      'etcd_disk_wal_fsync_duration_seconds',
      'Time to write and sync a batch of the log.',
      syncs ? [['', inSeconds(syncs)]] : [],
    ),
  ];
}

function networkMetrics({ view, stats: { peers, swim }, traffic }: EtcdReading): string[] {
  const { voters, learners } = view.configuration;
  const failures = [...voters, ...learners]
    .map(nodeIdOf)
    .filter((node) => node !== view.id)
    .map((node): Sample<number> => [`To="${hexId(node)}"`, peers.sendFailures?.[node] ?? 0]);
  return [
    counter('etcd_network_client_grpc_received_bytes_total', 'Bytes received from gRPC clients.', traffic.received),
    counter('etcd_network_client_grpc_sent_bytes_total', 'Bytes sent to gRPC clients.', traffic.sent),
    counter('etcd_network_peer_received_bytes_total', 'Bytes received from all peers.', peers.bytesReceived),
    counter('etcd_network_peer_sent_bytes_total', 'Bytes sent to all peers.', peers.bytesSent),
    counter('etcd_network_peer_sent_failures_total', 'Messages to a Raft member that could not be sent.', failures),
    histogram('etcd_network_peer_round_trip_time_seconds', 'Round-trip time of gossip probes.', [
      ['', inSeconds(swim.roundTrips)],
    ]),
  ];
}

function grpcMetrics({ methods }: EtcdReading): string[] {
  const tallies = [...methods].flatMap(([path, { tally }]) => (tally ? [{ labels: methodLabels(path), tally }] : []));
  // A method in use exports every code from zero, because `rate` cannot see the first increment of a new series.
  const handled = tallies.flatMap(({ labels, tally: { started, finished } }) =>
    (started === 0 ? ['OK'] : CODE_NAMES).map(
      (name, code): Sample<number> => [`grpc_code="${name}",${labels}`, finished[code] ?? 0],
    ),
  );
  const used = tallies.filter(({ tally }) => tally.started > 0);
  return [
    counter(
      'grpc_server_started_total',
      'Calls started.',
      tallies.map(({ labels, tally }) => [labels, tally.started]),
    ),
    counter('grpc_server_handled_total', 'Calls finished, by status code.', handled),
    histogram(
      'grpc_server_handling_seconds',
      'Duration of calls.',
      used.map(({ labels, tally }) => [labels, tally.seconds]),
    ),
  ];
}

function methodLabels(path: string): string {
  const [, service, method] = path.split('/');
  const streams = path === HEALTH_WATCH ? 'server' : path in METHODS ? METHODS[path as keyof Methods].streams : '';
  const type = streams === '' ? 'unary' : streams === 'server' ? 'server_stream' : 'bidi_stream';
  return `grpc_method="${method}",grpc_service="${service}",grpc_type="${type}"`;
}

/** Formats an ID as etcd does in labels. */
function hexId(id: NodeId | ClusterId): string {
  return BigInt(etcdIdOf(id)).toString(16);
}

function inSeconds({ buckets, sum, count }: CumulativeBuckets): CumulativeBuckets {
  return {
    buckets: buckets.map(({ le, count: below }) => ({ le: le / 1_000, count: below })),
    sum: sum / 1_000,
    count,
  };
}

type Values = number | undefined | readonly Sample<number>[];

function gauge(name: string, help: string, values: Values): string {
  return family(name, 'gauge', help, lines(name, values));
}

function counter(name: string, help: string, values: Values): string {
  return family(name, 'counter', help, lines(name, values));
}

function histogram(name: string, help: string, samples: readonly Sample<CumulativeBuckets>[]): string {
  const series = samples.map(([labels, { buckets, sum, count }]) => {
    const prefix = labels === '' ? '' : `${labels},`;
    const all = [...buckets, { le: '+Inf', count }].map(
      (one): Sample<number> => [`${prefix}le="${one.le}"`, one.count],
    );
    return (
      lines(`${name}_bucket`, all) + lines(`${name}_sum`, [[labels, sum]]) + lines(`${name}_count`, [[labels, count]])
    );
  });
  return family(name, 'histogram', help, series.join(''));
}

function family(name: string, type: string, help: string, samples: string): string {
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${samples}`;
}

function lines(name: string, values: Values): string {
  const samples = typeof values === 'number' ? [['', values] as const] : (values ?? []);
  return samples.map(([labels, value]) => `${name}${labels === '' ? '' : `{${labels}}`} ${value}\n`).join('');
}
