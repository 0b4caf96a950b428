/** Tests every sample of a scrape, so a new metric needs a line in `FIELDS` or `OTHER_SAMPLES`. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { NodeId } from '../../../src/model/ids.ts';
import type { NodeStats } from '../../../src/model/node/node-stats.ts';
import { NodeMetrics } from '../../../src/servers/metrics/node-metrics.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { zeroStats } from '../../fake-node-stats.ts';
import { unevenView } from '../management/uneven-cluster.ts';
import { scrape, series, WALL_MS } from './sample-node.ts';

/**
 * Maps each series to the stats field that it must report. A series wired to the wrong field would show a different
 * number.
 */
const FIELDS: Readonly<Record<string, (stats: NodeStats) => number | undefined>> = {
  'funknode_swim_members{state="alive"}': ({ swim }) => swim.membersAlive,
  'funknode_swim_members{state="suspect"}': ({ swim }) => swim.membersSuspect,
  'funknode_swim_members{state="dead"}': ({ swim }) => swim.membersDead,
  'funknode_swim_members{state="left"}': ({ swim }) => swim.membersLeft,
  funknode_swim_health_score: ({ swim }) => swim.healthScore,
  funknode_swim_incarnation: ({ swim }) => swim.incarnation,
  funknode_swim_probes_total: ({ swim }) => swim.probes,
  funknode_swim_probe_failures_total: ({ swim }) => swim.probesFailed,
  funknode_swim_indirect_probes_total: ({ swim }) => swim.indirectProbes,
  funknode_swim_suspicions_total: ({ swim }) => swim.suspicions,
  funknode_swim_refutations_total: ({ swim }) => swim.refutations,
  funknode_swim_push_pulls_total: ({ swim }) => swim.pushPulls,
  funknode_swim_push_pull_failures_total: ({ swim }) => swim.pushPullsFailed,
  funknode_swim_packets_sent_total: ({ swim }) => swim.packetsSent,
  funknode_swim_packets_received_total: ({ swim }) => swim.packetsReceived,
  funknode_swim_sent_bytes_total: ({ swim }) => swim.bytesSent,
  funknode_swim_received_bytes_total: ({ swim }) => swim.bytesReceived,
  funknode_swim_streams_opened_total: ({ swim }) => swim.streamsOpened,
  funknode_swim_broadcasts_queued: ({ swim }) => swim.broadcastsQueued,
  funknode_swim_encryption_keys: ({ swim }) => swim.encryptionKeys,
  funknode_serf_member_clock: ({ serf }) => serf.memberClock,
  funknode_serf_event_clock: ({ serf }) => serf.eventClock,
  funknode_serf_query_clock: ({ serf }) => serf.queryClock,
  funknode_serf_intents_queued: ({ serf }) => serf.intentsQueued,
  'funknode_serf_queue_depth{queue="intent"}': ({ serf }) => serf.intentsQueued,
  'funknode_serf_queue_depth{queue="query"}': ({ serf }) => serf.queriesQueued,
  'funknode_serf_queue_depth{queue="event"}': ({ serf }) => serf.eventsQueued,
  funknode_serf_broadcasts_pruned_total: ({ serf }) => serf.broadcastsPruned,
  funknode_serf_tag_sets_bytes: ({ serf }) => serf.tags.setBytes,
  funknode_serf_tag_sets_fetched_total: ({ serf }) => serf.tags.fetched,
  funknode_serf_tag_fetches_failed_total: ({ serf }) => serf.tags.failed,
  funknode_serf_tag_sets_refused_total: ({ serf }) => serf.tags.refused,
  funknode_serf_tag_sets_answered_total: ({ serf }) => serf.tags.answered,
  funknode_raft_term: ({ raft }) => raft?.term,
  funknode_raft_commit_index: ({ raft }) => raft?.commitIndex,
  funknode_raft_applied_index: ({ raft }) => raft?.appliedIndex,
  funknode_raft_last_index: ({ raft }) => raft?.lastIndex,
  funknode_raft_durable_index: ({ raft }) => raft?.durableIndex,
  funknode_raft_snapshot_index: ({ raft }) => raft?.snapshotIndex,
  funknode_raft_log_bytes: ({ raft }) => raft?.logBytes,
  funknode_raft_voters: ({ raft }) => raft?.voters,
  funknode_raft_learners: ({ raft }) => raft?.learners,
  funknode_raft_elections_started_total: ({ raft }) => raft?.electionsStarted,
  funknode_raft_elections_won_total: ({ raft }) => raft?.electionsWon,
  funknode_raft_step_downs_total: ({ raft }) => raft?.stepDowns,
  funknode_raft_messages_sent_total: ({ raft }) => raft?.messagesSent,
  funknode_raft_messages_received_total: ({ raft }) => raft?.messagesReceived,
  funknode_raft_messages_dropped_total: ({ raft }) => raft?.messagesDropped,
  funknode_raft_proposals_total: ({ raft }) => raft?.proposals,
  funknode_raft_proposals_refused_total: ({ raft }) => raft?.proposalsRefused,
  funknode_kv_revision: ({ kv }) => kv.revision,
  funknode_kv_keys: ({ kv }) => kv.keys,
  funknode_kv_bytes: ({ kv }) => kv.bytes,
  funknode_kv_sessions: ({ kv }) => kv.sessions,
  funknode_kv_requests_waiting: ({ kv }) => kv.waiting,
  funknode_kv_requests_proposed_total: ({ kv }) => kv.proposed,
  funknode_kv_batches_proposed_total: ({ kv }) => kv.batches,
  'funknode_kv_reads_total{by="quorum"}': ({ kv }) => kv.quorumReads,
  'funknode_kv_reads_total{by="lease"}': ({ kv }) => kv.leaseReads,
  'funknode_kv_reads_total{by="nothing"}': ({ kv }) => kv.staleReads,
  funknode_kv_requests_forwarded_total: ({ kv }) => kv.forwarded,
  'funknode_kv_requests_failed_total{outcome="refused"}': ({ kv }) => kv.refused,
  'funknode_kv_requests_failed_total{outcome="unknown"}': ({ kv }) => kv.unknown,
  funknode_sharding_shards: ({ sharding }) => sharding.shardCount,
  funknode_sharding_shards_owned: ({ sharding }) => sharding.shardsOwned,
  funknode_sharding_shards_loading: ({ sharding }) => sharding.shardsLoading,
  funknode_sharding_shards_failing: ({ sharding }) => sharding.shardsFailing,
  funknode_sharding_states_sent_total: ({ sharding }) => sharding.statesSent,
  funknode_sharding_states_arrived_total: ({ sharding }) => sharding.statesArrived,
  funknode_sharding_states_delivered_total: ({ sharding }) => sharding.statesDelivered,
  funknode_sharding_states_dropped_total: ({ sharding }) => sharding.statesDropped,
  funknode_sharding_map_version: ({ sharding }) => sharding.mapVersion,
  funknode_sharding_map_committed_index: ({ sharding }) => sharding.mapCommittedAt,
  funknode_sharding_proposals_total: ({ sharding }) => sharding.proposals,
  funknode_sharding_commits_total: ({ sharding }) => sharding.commits,
  funknode_sharding_proposals_voided_total: ({ sharding }) => sharding.proposalsVoided,
  funknode_sharding_shards_moved_total: ({ sharding }) => sharding.shardsMoved,
  funknode_sharding_grants_given_total: ({ sharding }) => sharding.grantsGiven,
  funknode_sharding_grants_refused_total: ({ sharding }) => sharding.grantsRefused,
  funknode_sharding_renewals_sent_total: ({ sharding }) => sharding.renewalsSent,
  funknode_sharding_lease_losses_total: ({ sharding }) => sharding.leaseLosses,
  funknode_sharding_holders_gone_total: ({ sharding }) => sharding.holdersGone,
  funknode_sharding_acknowledgements_overdue_total: ({ sharding }) => sharding.acknowledgementsOverdue,
  'funknode_liveness_peers{state="alive"}': ({ liveness }) => liveness.alive,
  'funknode_liveness_peers{state="dead"}': ({ liveness }) => liveness.watched - liveness.alive,
  funknode_liveness_checks_sent_total: ({ liveness }) => liveness.checksSent,
  funknode_liveness_echoes_received_total: ({ liveness }) => liveness.echoesReceived,
  funknode_liveness_deaths_total: ({ liveness }) => liveness.deaths,
  funknode_liveness_dropped_total: ({ liveness }) => liveness.dropped,
  funknode_storage_batches_total: ({ storage }) => storage?.batches,
  funknode_storage_written_bytes_total: ({ storage }) => storage?.bytesWritten,
  funknode_storage_snapshots_total: ({ storage }) => storage?.snapshots,
  funknode_peers_links: ({ peers }) => peers.links,
  funknode_peers_messages_sent_total: ({ peers }) => peers.messagesSent,
  funknode_peers_messages_received_total: ({ peers }) => peers.messagesReceived,
  funknode_peers_messages_dropped_total: ({ peers }) => peers.messagesDropped,
  funknode_peers_sent_bytes_total: ({ peers }) => peers.bytesSent,
  funknode_peers_received_bytes_total: ({ peers }) => peers.bytesReceived,
  funknode_peers_reconnects_total: ({ peers }) => peers.reconnects,
  'funknode_peers_connections_total{outcome="accepted"}': ({ peers }) => peers.connectionsAccepted,
  'funknode_peers_connections_total{outcome="refused"}': ({ peers }) => peers.connectionsRefused,
  'funknode_peers_connections_total{outcome="malformed"}': ({ peers }) => peers.connectionsMalformed,
  funknode_routing_retries_total: ({ routing }) => routing.retries,
  funknode_routing_waiting: ({ routing }) => routing.waiting,
  funknode_routing_connections: ({ routing }) => routing.connections,
  funknode_loop_turns_total: ({ loop }) => loop.turns,
  funknode_loop_inputs_total: ({ loop }) => loop.inputs,
  funknode_loop_inbox_dropped_total: ({ loop }) => loop.inboxDropped,
  funknode_loop_delay_p99_seconds: ({ loop }) => loop.delayP99Ms / 1_000,
  funknode_loop_stall_max_seconds: ({ loop }) => loop.stallMaxMs / 1_000,
  funknode_loop_stalls_total: ({ loop }) => loop.stalls,
};

/** The remaining samples of the busy leader that are not 0. */
const OTHER_SAMPLES = `
funknode_build_info{version="1.2.3",node_version="${process.version}"} 1
funknode_node_info{node="n1",cluster="demo",cluster_id="AAAAAAAAAAAAAAAAAAAAAA",kind="voter"} 1
funknode_node_cluster_created_timestamp_seconds 1700000000
funknode_node_state{state="Operational"} 1
funknode_node_state_age_seconds 10
funknode_node_state_entries_total{state="Operational"} 1
funknode_node_role{role="Leader"} 1
funknode_node_lease_held 1
funknode_node_leader_known 1
funknode_node_internal_errors_total{entry_point="http"} 2
funknode_node_reload_failures_total 3
funknode_node_connections{listener="etcd"} 3
funknode_node_connections_limit{listener="etcd"} 546
funknode_node_connections_dropped_total{listener="etcd",reason="refused"} 1
funknode_node_connections_dropped_total{listener="etcd",reason="evicted"} 2
funknode_health_problem{problem="ShardsNotReassigned",severity="critical",scope="cluster",subject=""} 1
funknode_health_problem{problem="NodeDown",severity="warning",scope="cluster",subject="n6"} 1
funknode_health_problem{problem="NodeDown",severity="warning",scope="cluster",subject="n7"} 1
funknode_health_problem{problem="Late",severity="warning",scope="node",subject="n1"} 1
funknode_health_view_rank 3
funknode_health_spare_voters 1
funknode_health_targets_running 2
funknode_health_voters_replicating 5
funknode_health_shards_unserved 11
funknode_health_store_used_ratio 0.25
funknode_swim_probe_seconds_bucket{le="0.002"} 6
funknode_swim_probe_seconds_bucket{le="+Inf"} 7
funknode_swim_probe_seconds_sum 0.035
funknode_swim_probe_seconds_count 7
funknode_swim_dropped_total{reason="badMessage"} 3
funknode_serf_members{status="alive"} 9
funknode_serf_members{status="left"} 1
funknode_serf_members{status="failed"} 3
funknode_serf_coordinate_error 0.3
funknode_serf_coordinate_adjustment_seconds 0.004
funknode_serf_coordinate_moved_seconds 0.006
funknode_serf_coordinates_rejected_total 8
funknode_serf_coordinate_resets_total 9
funknode_raft_is_leader 1
funknode_raft_follower_lag_entries{peer="n3"} 12
funknode_kv_history_bytes 5000
funknode_kv_quota_bytes 80000000
funknode_kv_commit_duration_seconds_bucket{le="0.5"} 4
funknode_kv_commit_duration_seconds_bucket{le="+Inf"} 5
funknode_kv_commit_duration_seconds_sum 2.5
funknode_kv_commit_duration_seconds_count 5
funknode_sharding_owners 5
funknode_sharding_map_pending 1
funknode_sharding_load_total 99
funknode_sharding_owner_load{owner="n1"} 12.5
funknode_sharding_hot_shard_load{shard="7"} 3
funknode_timing_lease_seconds 3.6
funknode_timing_heartbeat_interval_seconds 0.12
funknode_timing_election_timeout_seconds 1.1
funknode_timing_adaptive 1
funknode_storage_room 2
funknode_storage_sync_duration_seconds_bucket{le="0.01"} 4
funknode_storage_sync_duration_seconds_bucket{le="+Inf"} 5
funknode_storage_sync_duration_seconds_sum 0.07
funknode_storage_sync_duration_seconds_count 5
funknode_management_requests_total{method="managepb.ClusterManagement/GetStatus",code="OK"} 5
funknode_management_requests_total{method="funk.v1.Node/Watch",code="CANCELLED"} 1
funknode_management_forwarded_total 2
funknode_management_streams 1
funknode_management_connections 3
funknode_management_connections_total{outcome="accepted"} 9
funknode_management_connections_total{outcome="refused"} 1
funknode_management_connections_total{outcome="malformed"} 4
funknode_serf_rpc_connections 1
funknode_serf_rpc_connections_accepted_total 6
funknode_serf_rpc_requests_total 20
funknode_serf_rpc_records_lost_total 3
funknode_serf_rpc_wrong_keys_total 2
funknode_serf_rpc_connections_cut_total{reason="malformed"} 4
funknode_serf_rpc_connections_cut_total{reason="timeout"} 5
funknode_discovery_nodes 2
funknode_discovery_dropped_total{reason="garbled"} 3
funknode_http_connections 1
funknode_http_requests_total{path="/metrics",code="200"} 7
funknode_http_garbage_total{reason="malformed"} 2
funknode_routing_requests_total{service="demo",destination="n2",method="GET"} 11
funknode_routing_refusals_total{service="demo",reason="moving"} 2
funknode_routing_wait_seconds_bucket{le="1"} 2
funknode_routing_wait_seconds_bucket{le="+Inf"} 3
funknode_routing_wait_seconds_sum 1.5
funknode_routing_wait_seconds_count 3
funknode_entities_live{service="shop"} 21
funknode_entities_calls_total{service="shop"} 22
funknode_entities_failed_calls_total{service="shop"} 23
funknode_entities_retries_total{service="shop"} 24
funknode_entities_duplicates_total{service="shop"} 25
funknode_entities_activations_total{service="shop"} 26
funknode_entities_evictions_total{service="shop"} 27
funknode_entities_saves_total{service="shop"} 28
funknode_entities_fenced_total{service="shop"} 29
funknode_entities_store_errors_total{service="shop"} 30
funknode_entities_alarms_total{service="shop"} 31
funknode_entities_mailbox_depth{service="shop",class="Cart"} 3
funknode_entities_call_duration_seconds_bucket{service="shop",class="Cart",le="1"} 5
funknode_entities_call_duration_seconds_bucket{service="shop",class="Cart",le="+Inf"} 6
funknode_entities_call_duration_seconds_sum{service="shop",class="Cart"} 4.5
funknode_entities_call_duration_seconds_count{service="shop",class="Cart"} 6
funknode_entities_alarm_lateness_seconds_bucket{service="shop",class="Cart",le="2"} 7
funknode_entities_alarm_lateness_seconds_bucket{service="shop",class="Cart",le="+Inf"} 8
funknode_entities_alarm_lateness_seconds_sum{service="shop",class="Cart"} 9.5
funknode_entities_alarm_lateness_seconds_count{service="shop",class="Cart"} 8
funknode_tasks_keys{set="relay"} 32
funknode_tasks_running{set="relay"} 11
funknode_tasks_failing{set="relay"} 1
funknode_tasks_stalled{set="relay"} 0
funknode_tasks_failures_total{set="relay"} 2
funknode_recipes_queue_items{recipe_namespace="shop",queue="mail",state="waiting"} 4
funknode_recipes_queue_items{recipe_namespace="shop",queue="mail",state="active"} 3
funknode_recipes_queue_items{recipe_namespace="shop",queue="mail",state="delayed"} 2
funknode_recipes_queue_items{recipe_namespace="shop",queue="mail",state="failed"} 1
funknode_recipes_queue_oldest_due_age_seconds{recipe_namespace="shop",queue="mail"} 5
funknode_recipes_schedule_running{recipe_namespace="shop",schedule="mail"} 1
funknode_recipes_schedule_last_run_timestamp_seconds{recipe_namespace="shop",schedule="mail"} 1700000090
funknode_recipes_schedule_last_success_timestamp_seconds{recipe_namespace="shop",schedule="mail"} 1700000030
funknode_recipes_schedule_next_run_timestamp_seconds{recipe_namespace="shop",schedule="mail"} 1700000150
funknode_recipes_schedule_failing{recipe_namespace="shop",schedule="mail"} 1
funknode_recipes_schedule_failed_runs{recipe_namespace="shop",schedule="mail"} 1
`;

/** Returns statistics in which no two numbers are equal. */
function busyStats(): NodeStats {
  // The numbers descend, so that more peers are watched than alive.
  let next = 1_000;
  const numbered = (_key: string, value: unknown): unknown => (typeof value === 'number' ? next-- : value);
  const stats = JSON.parse(JSON.stringify(zeroStats()), numbered) as NodeStats;
  const { swim, serf, raft, kv, sharding, storage, routing } = stats;
  assert.ok(raft !== undefined && storage !== undefined);
  const histogram = (le: number, below: number, sum: number) => ({
    buckets: [{ le, count: below }],
    count: below + 1,
    sum,
  });
  const node = 'n1' as NodeId;
  const load = { state: '', nodes: [{ node, load: 12.5 }], hottest: [{ shard: 7, node, load: 3 }] };
  const coordinate = { error: 0.3, adjustmentMs: 4, heightMs: 5, movedMs: 6, known: 7, rejected: 8, resets: 9 };
  const calls = { live: 21, calls: 22, failedCalls: 23, retries: 24, duplicates: 25, activations: 26 };
  const counts = { ...calls, evictions: 27, saves: 28, fenced: 29, storeErrors: 30, alarms: 31 };
  const cart = {
    name: 'Cart',
    mailboxDepth: 3,
    callDurations: histogram(1, 5, 4.5),
    alarmLateness: histogram(2, 7, 9.5),
  };
  return {
    ...stats,
    swim: { ...swim, dropped: { badMessage: 3 }, roundTrips: histogram(2, 6, 35) },
    serf: { ...serf, coordinate },
    raft: { ...raft, isLeader: true, lag: { n3: 12 } },
    kv: { ...kv, historyBytes: 5_000, chargedBytes: 2e7, bytesMax: 8e7, commitSeconds: histogram(0.5, 4, 2.5) },
    sharding: { ...sharding, loadReported: 99, load },
    storage: { ...storage, syncBuckets: [{ le: 10, count: 4 }], syncCount: 5, syncMsSum: 70 },
    routing: {
      ...routing,
      requests: [{ service: 'demo', destination: 'n2', method: 'GET', count: 11 }],
      refusals: [{ service: 'demo', reason: 'moving', count: 2 }],
      waits: histogram(1, 2, 1.5),
    },
    entities: [{ service: 'shop', counts, classes: [cart] }],
    tasks: [{ set: 'relay', counts: { keys: 32, running: 11, failures: 2, failing: 1, stalled: 0 } }],
  };
}

function nonZero(samples: Iterable<readonly [string, string]>): Record<string, string> {
  return Object.fromEntries([...samples].filter(([name, value]) => name.startsWith('funknode_') && value !== '0'));
}

describe('the whole scrape', () => {
  it('of a busy leader in a cluster in which every count differs', async () => {
    const handle = new FakeNodeHandle(unevenView('n1'));
    const stats = busyStats();
    handle.setStats(stats);
    const scraped = await scrape(handle);
    // The certificate is issued when the test runs.
    assert.ok(scraped.delete('funknode_node_certificate_end_timestamp_seconds'));
    const fields = Object.entries(FIELDS).map(([name, field]) => [name, String(field(stats))] as const);
    assert.deepEqual(nonZero(scraped), nonZero([...fields, ...series(OTHER_SAMPLES)]));
  });

  it('of a node that has just started, and has no cluster, servers or certificate', async () => {
    const view = fakeView({ id: 'n1', state: 'Starting', members: [{ name: 'n1', raft: '' }] });
    const unknown = { role: 'Unknown', clusterId: undefined, clusterCreatedMs: undefined, holdsLease: false } as const;
    const handle = new FakeNodeHandle({ ...view, ...unknown, stateSince: 60_000 });
    const metrics = new NodeMetrics({ handle, version: '1.2.3', wall: () => WALL_MS });
    const scraped = series((await metrics.render('text')).body);
    metrics.close();
    const expected = `
funknode_build_info{version="1.2.3",node_version="${process.version}"} 1
funknode_node_info{node="n1",cluster="demo",cluster_id="",kind="voter"} 1
funknode_node_state{state="Starting"} 1
funknode_node_state_entries_total{state="Starting"} 1
funknode_node_role{role="Unknown"} 1
funknode_health_problem{problem="NoLeader",severity="critical",scope="cluster",subject=""} 1
funknode_health_view_rank 1
funknode_serf_members{status="alive"} 1
funknode_kv_revision 1
funknode_storage_room 2`;
    assert.deepEqual(nonZero(scraped), nonZero(series(expected)));
    const named = (pattern: RegExp): string[] => [...scraped.keys()].filter((name) => pattern.test(name));
    assert.deepEqual(named(/^funknode_health_\w+$/), [
      'funknode_health_view_rank',
      'funknode_health_targets_running',
      'funknode_health_store_used_ratio',
    ]);
    assert.deepEqual(
      named(/^funknode_(management|serf_rpc|serf_coordinate|discovery|http|recipes|entities|tasks)/),
      [],
    );
    // These have no value yet, and are documented as 0 rather than absent.
    assert.equal(named(/^funknode_(timing_|kv_(history|quota)_bytes|sharding_(load_total|owners))/).length, 8);
  });
});
