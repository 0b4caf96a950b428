# Test cases for `promtool test rules`: which alerts fire, and that none fire during normal operation.
rule_files: [../../../grafana/alerts.yaml]
evaluation_interval: 15s
tests:
  - name: a healthy cluster of three
    interval: 15s
    input_series:
      - { series: 'up{cluster="c", node="a", node_kind="voter", instance="a"}', values: '1x40' }
      - { series: 'funknode_node_leader_known{cluster="c", node="a", instance="a"}', values: '1x40' }
      - { series: 'funknode_node_role{cluster="c", node="a", role="Leader"}', values: '1x40' }
      - { series: 'funknode_node_role{cluster="c", node="b", role="Follower"}', values: '1x40' }
      - { series: 'funknode_node_role{cluster="c", node="c", role="Follower"}', values: '1x40' }
      - { series: 'funknode_raft_voters{cluster="c", node="a"}', values: '3x40' }
      - { series: 'funknode_node_other_clusters{cluster="c", node="a"}', values: '0x40' }
      - { series: 'funknode_node_waiting_seconds{cluster="c", node="a"}', values: '0x40' }
      - { series: 'funknode_sharding_shards_owned{cluster="c", node="a", instance="a"}', values: '10x40' }
      - { series: 'funknode_node_lease_held{cluster="c", node="a", instance="a"}', values: '1x40' }
      - { series: 'funknode_sharding_lease_losses_total{cluster="c", node="a"}', values: '2x40' }
      - { series: 'funknode_raft_elections_won_total{cluster="c", node="a"}', values: '1x40' }
      - { series: 'funknode_storage_room{cluster="c", node="a"}', values: '2x40' }
      - { series: 'funknode_loop_delay_p99_seconds{cluster="c", node="a"}', values: '0.002x40' }
      - { series: 'funknode_swim_dropped_total{cluster="c", node="a", reason="noKeyFits"}', values: '7x40' }
    promql_expr_test:
      - expr: ALERTS
        eval_time: 10m
        exp_samples: []

  - name: one of three voters is killed, then a second one
    interval: 15s
    input_series:
      - { series: 'up{cluster="c", node="c", node_kind="voter", instance="c"}', values: '1x3 0x60' }
      - { series: 'funknode_node_leader_known{cluster="c", node="a"}', values: '1x40 0x20' }
      - { series: 'funknode_node_role{cluster="c", node="a", role="Leader"}', values: '1x60' }
      - { series: 'funknode_node_role{cluster="c", node="b", role="Follower"}', values: '1x40 _x20' }
      - { series: 'funknode_node_role{cluster="c", node="c", role="Follower"}', values: '1x3 _x60' }
      - { series: 'funknode_raft_voters{cluster="c", node="a"}', values: '3x60' }
    alert_rule_test:
      - alertname: FunknodeNodeDown
        eval_time: 90s
        exp_alerts: []
      - alertname: FunknodeNodeDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c, node: c, node_kind: voter, instance: c }
            exp_annotations:
              summary: Node c of c is not responding
              description: Restart it, or remove it with `funkctl force-leave c`.
      - alertname: FunknodeNextLossStopsCluster
        eval_time: 9m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c }
            exp_annotations:
              summary: Cluster c cannot tolerate the loss of another voter
              description: Only 2 of its voters are working. `funkctl check` shows which are not, and why.
      - alertname: FunknodeNoLeader
        eval_time: 9m
        exp_alerts: []
      - alertname: FunknodeNoLeader
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: critical, cluster: c }
            exp_annotations:
              summary: Cluster c has no leader
              description: Nothing can be written, and no shards can be reassigned. Run `funkctl status` on any node to see what it is waiting for.

  - name: a cluster of one node, and one of two, have no voter to spare and warn of nothing
    interval: 15s
    input_series:
      - { series: 'funknode_node_role{cluster="one", node="a", role="Leader"}', values: '1x60' }
      - { series: 'funknode_raft_voters{cluster="one", node="a"}', values: '1x60' }
    alert_rule_test:
      - { alertname: FunknodeNextLossStopsCluster, eval_time: 10m, exp_alerts: [] }

  - name: troubles of one node
    interval: 15s
    input_series:
      - { series: 'up{cluster="c", node="a", instance="a", node_kind="voter"}', values: '1x40' }
      - { series: 'funknode_node_uptime_seconds{cluster="c", node="a", instance="a"}', values: '900+15x40' }
      - { series: 'funknode_raft_voters{cluster="c", node="a", instance="a"}', values: '3x40' }
      - { series: 'funknode_sharding_shards_owned{cluster="c", node="a", instance="a"}', values: '10x40' }
      - { series: 'funknode_node_lease_held{cluster="c", node="a", instance="a"}', values: '0x40' }
      - { series: 'funknode_sharding_lease_losses_total{cluster="c", node="a", instance="a"}', values: '0+1x40' }
      - { series: 'funknode_raft_elections_won_total{cluster="c", node="a"}', values: '0+1x40' }
      - { series: 'funknode_node_other_clusters{cluster="c", node="a"}', values: '1x40' }
      - { series: 'funknode_node_waiting_seconds{cluster="c", node="a", instance="a"}', values: '0+15x40' }
      - { series: 'funknode_storage_room{cluster="c", node="a", instance="a"}', values: '0x40' }
      - { series: 'funknode_storage_room{cluster="c", node="b", instance="b"}', values: '1x40' }
      - { series: 'funknode_node_certificate_overdue{cluster="c", node="a", instance="a"}', values: '1x40' }
      - { series: 'funknode_kv_bytes{cluster="c", node="a"}', values: '90x40' }
      - { series: 'funknode_kv_quota_bytes{cluster="c", node="a"}', values: '100x40' }
      - { series: 'funknode_loop_delay_p99_seconds{cluster="c", node="a", instance="a"}', values: '0.2x40' }
      - { series: 'funknode_swim_dropped_total{cluster="c", node="a", reason="notEncrypted"}', values: '0+3x40' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="FunknodeCertificateOverdue"}', value: 1 }
          - { labels: '{alertname="FunknodeDiskFull"}', value: 1 }
          - { labels: '{alertname="FunknodeDiskLow"}', value: 1 }
          - { labels: '{alertname="FunknodeElections"}', value: 1 }
          - { labels: '{alertname="FunknodeGossipUnreadable"}', value: 1 }
          - { labels: '{alertname="FunknodeLate"}', value: 1 }
          - { labels: '{alertname="FunknodeLeaseLost"}', value: 1 }
          - { labels: '{alertname="FunknodeSeveralClusters"}', value: 1 }
          - { labels: '{alertname="FunknodeShardsUnserved"}', value: 1 }
          - { labels: '{alertname="FunknodeStoreNearlyFull"}', value: 1 }
          - { labels: '{alertname="FunknodeWaiting"}', value: 1 }

  - name: a non-voter is killed, and its shards move
    interval: 15s
    input_series:
      - { series: 'up{cluster="c", node="a", instance="a", node_kind="voter"}', values: '1x40' }
      - { series: 'up{cluster="c", node="w", instance="w", node_kind="non-voter"}', values: '1x3 0 0 stale' }
      - { series: 'up{cluster="c", node="w", instance="w", node_kind="non-voter", node_needed="false"}', values: '_x6 0x34' }
      # Another node's list lacks the label.
      - { series: 'up{cluster="c", node="x", instance="x", node_kind="non-voter"}', values: '0x40' }
      - { series: 'up{cluster="c", node="x", instance="x", node_kind="non-voter", node_needed="false"}', values: '0x40' }
    promql_expr_test:
      - expr: ALERTS
        eval_time: 9m
        exp_samples: []

  - name: a firewall blocks a discovered node for five minutes
    interval: 15s
    input_series:
      - { series: 'funknode_health_discovered_unreachable{cluster="c", node="a", peer="b", address="10.0.0.2:7946"}', values: '1x20 stale' }
    alert_rule_test:
      - alertname: FunknodeDiscoveredUnreachable
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c, node: a, peer: b, address: '10.0.0.2:7946' }
            exp_annotations:
              summary: Node a of c discovered b at 10.0.0.2:7946, but cannot reach it
              description: Nodes that cannot reach each other form separate clusters. Allow that port for TCP and UDP in the firewalls, and check that the nodes share a network.
      - alertname: FunknodeDiscoveredUnreachable
        eval_time: 6m
        exp_alerts: []

  - name: all nodes are dead
    interval: 15s
    input_series:
      - { series: 'up{cluster="c", node="a", instance="a", node_kind="voter"}', values: '1x3 0x40' }
    promql_expr_test:
      - expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="FunknodeClusterDown", severity="critical"}', value: 1 }
          - { labels: '{alertname="FunknodeNodeDown", severity="warning"}', value: 1 }

  - name: Prometheus restarts while all nodes are dead
    interval: 15s
    input_series:
      - { series: 'up{cluster="c", node="a", instance="a", node_kind="voter"}', values: '1x3 stale' }
    promql_expr_test:
      - expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="FunknodeClusterDown", severity="critical"}', value: 1 }
          - { labels: '{alertname="FunknodeNoTargets", severity="critical"}', value: 1 }

  - name: a voter is cut off, and its shards have moved
    interval: 15s
    input_series:
      - { series: 'up{cluster="c", node="a", instance="a", node_kind="voter"}', values: '1x40' }
      - { series: 'funknode_raft_voters{cluster="c", node="a", instance="a"}', values: '3x40' }
      - { series: 'funknode_node_leader_known{cluster="c", node="a", instance="a"}', values: '1x40' }
      - { series: 'funknode_health_voters_replicating{cluster="c", node="a", instance="a"}', values: '2x40' }
      - { series: 'funknode_health_port_unreachable{cluster="c", node="a", instance="a", peer="b", purpose="Raft"}', values: '1x40' }
      - { series: 'funknode_sharding_map_version{cluster="c", node="a", instance="a"}', values: '9x40' }
      - { series: 'funknode_sharding_map_version{cluster="c", node="b", instance="b"}', values: '7x40' }
      - { series: 'funknode_sharding_shards_owned{cluster="c", node="b", instance="b"}', values: '10x40' }
      - { series: 'funknode_node_lease_held{cluster="c", node="b", instance="b"}', values: '0x40' }
    promql_expr_test:
      - expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="FunknodeNextLossStopsCluster", severity="warning"}', value: 1 }
          - { labels: '{alertname="FunknodeVoterNotReplicating", severity="warning"}', value: 1 }
          - { labels: '{alertname="FunknodePortUnreachable", severity="warning"}', value: 1 }

  - name: leadership moves four times in a rolling restart
    interval: 15s
    input_series:
      - { series: 'up{cluster="c", node="a", instance="a", node_kind="voter"}', values: '1x40' }
      - { series: 'funknode_raft_voters{cluster="c", node="a", instance="a"}', values: '5x40' }
      - { series: 'funknode_node_uptime_seconds{cluster="c", node="a", instance="a"}', values: '0+15x40' }
      - { series: 'funknode_raft_elections_won_total{cluster="c", node="a", instance="a"}', values: '0x9 1x30' }
      - { series: 'funknode_raft_voters{cluster="c", node="b", instance="b"}', values: '5x40' }
      - { series: 'funknode_node_uptime_seconds{cluster="c", node="b", instance="b"}', values: '0+15x40' }
      - { series: 'funknode_raft_elections_won_total{cluster="c", node="b", instance="b"}', values: '0x9 1x30' }
      - { series: 'funknode_raft_voters{cluster="c", node="c", instance="c"}', values: '5x40' }
      - { series: 'funknode_node_uptime_seconds{cluster="c", node="c", instance="c"}', values: '0+15x40' }
      - { series: 'funknode_raft_elections_won_total{cluster="c", node="c", instance="c"}', values: '0x9 1x30' }
      - { series: 'funknode_raft_voters{cluster="c", node="d", instance="d"}', values: '5x40' }
      - { series: 'funknode_node_uptime_seconds{cluster="c", node="d", instance="d"}', values: '0+15x40' }
      - { series: 'funknode_raft_elections_won_total{cluster="c", node="d", instance="d"}', values: '0x9 1x30' }
    promql_expr_test:
      - expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: []

  - name: requests fail although there is a leader
    interval: 15s
    input_series:
      - { series: 'up{cluster="c", node="a", instance="a", node_kind="voter"}', values: '1x40' }
      - { series: 'funknode_raft_voters{cluster="c", node="a", instance="a"}', values: '3x40' }
      - { series: 'funknode_health_voters_replicating{cluster="c", node="a", instance="a"}', values: '1x40' }
      - { series: 'funknode_health_store_full{cluster="c", node="a", instance="a"}', values: '1x40' }
      - { series: 'funknode_health_shards_unserved{cluster="c", node="a", instance="a"}', values: '1x40' }
      - { series: 'funknode_health_owner_without_entities{cluster="c", node="a", instance="a"}', values: '1x40' }
      - { series: 'funknode_health_voter_in_critical_zone{cluster="c", node="a", instance="a"}', values: '1x40' }
      - { series: 'funknode_health_placement_rule_unmet{cluster="c", node="a", instance="a"}', values: '1x40' }
      - { series: 'funknode_health_node_too_small{cluster="c", node="a", instance="a"}', values: '1x40' }
      - { series: 'funknode_node_cluster_stopped{cluster="c", node="a", instance="a"}', values: '1x40' }
      - { series: 'funknode_health_port_unreachable{cluster="c", node="a", instance="a", purpose="entities"}', values: '1x40' }
    promql_expr_test:
      - expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="FunknodeNoQuorum", severity="critical"}', value: 1 }
          - { labels: '{alertname="FunknodeVoterNotReplicating", severity="warning"}', value: 1 }
          - { labels: '{alertname="FunknodeStoreFull", severity="critical"}', value: 1 }
          - { labels: '{alertname="FunknodeShardsNotReassigned", severity="critical"}', value: 1 }
          - { labels: '{alertname="FunknodeOwnerWithoutEntities", severity="critical"}', value: 1 }
          - { labels: '{alertname="FunknodeZoneLossStopsCluster", severity="warning"}', value: 1 }
          - { labels: '{alertname="FunknodePlacementRuleUnmet", severity="warning"}', value: 1 }
          - { labels: '{alertname="FunknodeNodeTooSmall", severity="warning"}', value: 1 }
          - { labels: '{alertname="FunknodeClusterStopped", severity="critical"}', value: 1 }
          - { labels: '{alertname="FunknodeEntitiesUnreachable", severity="critical"}', value: 1 }
