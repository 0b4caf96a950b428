/**
 * Tests that a real Prometheus that scrapes the client ports finds every series that etcd's published alert rules and
 * dashboard use, with the labels that they select and aggregate by, and that the values reflect what the cluster did.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { EtcdCaller, startVoters } from '../e2e/support/etcd-caller.ts';
import { E2E_TIMEOUT_MS, Scratch } from '../e2e/support/node-process.ts';
import { query } from '../e2e/support/prometheus.ts';
import { freePort } from '../support/ports.ts';
import { until } from '../support/until.ts';
import { PeerProcess, peerOrSkip } from './peer.ts';

const VALUE_BYTES = 10_000;
const FAILED =
  'grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"';
const p99 = (name: string, selector = ''): string =>
  `histogram_quantile(0.99, sum by (instance, le) (rate(${name}_bucket{${selector}}[1m]))) > 0`;
const activeStreams = (service: string): string => {
  const selector = `{grpc_service="etcdserverpb.${service}",grpc_type="bidi_stream"}`;
  return `sum(grpc_server_started_total${selector}) - sum(grpc_server_handled_total${selector})`;
};
const UNREACHABLE = 'sum without (instance) (rate(etcd_network_peer_sent_failures_total[1m]))';

/** Each query, with the number of series that it must return while the cluster is healthy. */
const QUERIES: readonly (readonly [string, number])[] = [
  ['etcd_server_has_leader == 1', 3],
  ['sum(etcd_server_is_leader) == 1', 1],
  ['etcd_server_leader_changes_seen_total >= 1', 3],
  ['etcd_server_proposals_pending >= 0', 3],
  ['rate(etcd_server_proposals_failed_total[1m]) >= 0', 3],
  ['rate(etcd_server_proposals_committed_total[1m]) > 0', 3],
  ['rate(etcd_server_proposals_applied_total[1m]) > 0', 3],
  [`etcd_mvcc_db_total_size_in_bytes > ${VALUE_BYTES} < etcd_server_quota_backend_bytes`, 3],
  ['etcd_mvcc_db_total_size_in_use_in_bytes / etcd_mvcc_db_total_size_in_bytes == 1', 3],
  [p99('etcd_disk_wal_fsync_duration_seconds'), 3],
  [p99('etcd_network_peer_round_trip_time_seconds'), 3],
  [p99('grpc_server_handling_seconds', 'grpc_type="unary",grpc_method!="Defragment"'), 1],
  ['sum(rate(grpc_server_started_total{grpc_type="unary"}[1m])) > 0', 1],
  [`sum(grpc_server_handled_total{grpc_type="unary",${FAILED}}) >= 1`, 1],
  ['grpc_server_handled_total{grpc_method="Downgrade",grpc_code="FailedPrecondition"} == 1', 1],
  ['grpc_server_handled_total{grpc_method="Status",grpc_code="OK"} == 1', 1],
  ['grpc_server_handled_total{grpc_method="Watch",grpc_code="Canceled"} == 1', 1],
  [`${activeStreams('Watch')} == 1`, 1],
  [`${activeStreams('Lease')} == 0`, 1],
  [`etcd_network_client_grpc_received_bytes_total > ${VALUE_BYTES}`, 1],
  [`etcd_network_client_grpc_sent_bytes_total > ${VALUE_BYTES}`, 1],
  ['rate(etcd_network_peer_received_bytes_total[1m]) > 0', 3],
  ['rate(etcd_network_peer_sent_bytes_total[1m]) > 0', 3],
  [UNREACHABLE, 3],
  ['process_resident_memory_bytes > 0', 3],
];

it("Prometheus finds the metrics of etcd's alerts and dashboard on the client port", async (test) => {
  if (peerOrSkip(test, 'prometheus') === undefined) return;
  await using scratch = new Scratch();
  const nodes = await startVoters(scratch, 3, []);
  const targets = await Promise.all(nodes.map((node) => node.endpoint('ep.client')));
  const file = join(scratch.directory, 'prometheus.yml');
  const port = await freePort();
  const job = { job_name: 'etcd', scrape_interval: '1s', static_configs: [{ targets }] };
  writeFileSync(file, JSON.stringify({ scrape_configs: [job] }));
  const storage = `--storage.tsdb.path=${join(scratch.directory, 'prometheus')}`;
  const prometheus = new PeerProcess('prometheus', [
    `--config.file=${file}`,
    storage,
    `--web.listen-address=127.0.0.1:${port}`,
  ]);
  const base = `http://127.0.0.1:${port}`;
  try {
    using caller = new EtcdCaller(targets[0] as string);
    const key = Uint8Array.of(1);
    const open = caller.watch({ key });
    const canceled = caller.watch({ key });
    await until('both watches', () => open.responses.length > 0 && canceled.responses.length > 0, E2E_TIMEOUT_MS);
    canceled.cancel();
    await assert.rejects(caller.call('/etcdserverpb.Maintenance/Downgrade', { action: 'CANCEL' }), { code: 9 });
    await (await fetch(`http://${targets[0]}/v3/maintenance/status`, { method: 'POST' })).text();
    let unmet = QUERIES;
    const check = async (): Promise<true | string> => {
      await caller.callUntilDone('/etcdserverpb.KV/Put', { key, value: new Uint8Array(VALUE_BYTES) });
      const counts = await Promise.all(unmet.map(async ([text]) => (await query(base, text)).length));
      unmet = unmet.filter(([, wanted], at) => counts[at] !== wanted);
      return unmet.length === 0 || unmet.join('\n');
    };
    await until('results for all queries', check, E2E_TIMEOUT_MS);

    const [self] = await query(base, `etcd_server_id{instance="${targets[2]}"}`);
    nodes[2]?.signal('SIGKILL');
    const down = `${UNREACHABLE.replace('[1m]', `{To="${self?.metric['server_id']}"}[1m]`)} > 0.01`;
    await until('a member that is down', async () => (await query(base, down)).length === 1, E2E_TIMEOUT_MS);
    nodes[1]?.signal('SIGKILL');
    const isLeaderless = async (): Promise<boolean> => (await query(base, 'etcd_server_has_leader == 0')).length === 1;
    await until('no leader', isLeaderless, E2E_TIMEOUT_MS);
  } finally {
    await prometheus.stop('SIGTERM');
  }
});
