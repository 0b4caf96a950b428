# Prometheus alert rules, to load with `rule_files`. They require the labels from a node's service discovery (`/sd`, docs/reference/metrics.md).
# `critical`: requests are failing. `warning`: the cluster works, but has lost redundancy or will soon need attention.
groups:
  - name: funknode
    rules:
      # The range covers a Prometheus that restarts during the outage, and then cannot discover the cluster's nodes.
      - alert: FunknodeClusterDown
        expr: >-
          group by (cluster) (last_over_time(up{node_kind=~"voter|non-voter"}[1h]))
          unless on (cluster) up{node_kind=~"voter|non-voter"} == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No node of {{ $labels.cluster }} is responding
          description: The cluster is down, or Prometheus cannot reach it. Start the voters with their data.

      - alert: FunknodeNoTargets
        expr: absent(up{node_kind!=""}) and absent(funknode_build_info)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Prometheus has not discovered any funknode
          description: All nodes are down, or the URLs in `http_sd_configs` are wrong.

      - alert: FunknodeNoLeader
        expr: max by (cluster) (funknode_node_leader_known) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Cluster {{ $labels.cluster }} has no leader
          description: Nothing can be written, and no shards can be reassigned. Run `funkctl status` on any node to see what it is waiting for.

      - alert: FunknodeNoQuorum
        expr: funknode_health_voters_replicating <= funknode_raft_voters / 2
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Too few voters of {{ $labels.cluster }} can store writes
          description: Nothing can be written. `funkctl check` shows which voters are down or have a full disk.

      # If the leader is not scraped or is older than version 0.4.0, the voters that know a leader are counted instead.
      - alert: FunknodeNextLossStopsCluster
        expr: >-
          (max by (cluster) (funknode_health_voters_replicating)
          or sum by (cluster) (funknode_node_role{role=~"Leader|Follower"} unless on (instance) funknode_node_leader_known == 0))
          <= on (cluster) floor(max by (cluster) (funknode_raft_voters and on (instance) funknode_node_leader_known == 1) / 2) + 1
          and on (cluster) max by (cluster) (funknode_raft_voters and on (instance) funknode_node_leader_known == 1) > 2
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.cluster }} cannot tolerate the loss of another voter
          description: Only {{ $value }} of its voters are working. `funkctl check` shows which are not, and why.

      - alert: FunknodeVoterNotReplicating
        expr: max by (cluster) (funknode_raft_voters - funknode_health_voters_replicating) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: In {{ $labels.cluster }}, {{ $value }} of the voters are not replicating the log
          description: They are down, cut off from the leader or unable to write. `funkctl check` names them.

      - alert: FunknodePortUnreachable
        expr: funknode_health_port_unreachable{purpose!="entities"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} cannot reach {{ $labels.peer }} on {{ $labels.protocol }} port {{ $labels.port }} ({{ $labels.purpose }})
          description: Check the firewalls and routes between these nodes, and the addresses that they advertise.

      - alert: FunknodeDiscoveredUnreachable
        expr: funknode_health_discovered_unreachable == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} discovered {{ $labels.peer }} at {{ $labels.address }}, but cannot reach it
          description: Nodes that cannot reach each other form separate clusters. Allow that port for TCP and UDP in the firewalls, and check that the nodes share a network.

      - alert: FunknodeEntitiesUnreachable
        expr: funknode_health_port_unreachable{purpose="entities"} == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} cannot reach the entities of {{ $labels.peer }} on TCP port {{ $labels.port }}
          description: Calls to these entities fail. Check the firewalls between these nodes, and the addresses that they advertise.

      - alert: FunknodeOwnerWithoutEntities
        expr: max by (cluster, peer) (funknode_health_owner_without_entities) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.peer }} of {{ $labels.cluster }} owns shards but runs no entities
          description: Calls to the entities in its shards fail. Check its database, call `entities()` on it, or start it with `--no-shards`.

      # `/sd` sets `node_needed="false"` on a failed member that has no vote and no shards, and is not part of the declared size.
      - alert: FunknodeNodeDown
        expr: up{node_kind!="", node_needed!="false"} == 0 unless on (cluster, node) up{node_needed="false"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} is not responding
          description: Restart it, or remove it with `funkctl force-leave {{ $labels.node }}`.

      - alert: FunknodeSeveralClusters
        expr: max by (cluster) (funknode_node_other_clusters) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: There are several clusters named {{ $labels.cluster }}
          description: All but one of the clusters must stop. `funkctl status` shows which, and the commands that move its nodes to the other cluster.

      - alert: FunknodeClusterStopped
        expr: max by (cluster) (funknode_node_cluster_stopped) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Cluster {{ $labels.cluster }} has yielded to another cluster with the same name
          description: It serves no shards and accepts no writes. `funkctl status` shows how to move its nodes to the other cluster.

      - alert: FunknodeWaiting
        expr: funknode_node_waiting_seconds > 60
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} is waiting for an external condition
          description: It has been waiting for {{ $value | humanizeDuration }}. Run `funkctl status` on it for the reason and the remedy.

      # A node that is cut off keeps an outdated map, in which it still owns the shards that have moved.
      - alert: FunknodeShardsUnserved
        expr: >-
          funknode_sharding_shards_owned > 0 and on (instance) funknode_node_lease_held == 0
          unless on (instance) funknode_sharding_map_version < on (cluster) group_left max by (cluster) (funknode_sharding_map_version)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} owns {{ $value }} shards that it cannot serve
          description: It has no lease, because it cannot reach the leader in time. The shards are reassigned once the leader considers it failed.

      - alert: FunknodeShardsNotReassigned
        expr: max by (cluster) (funknode_health_shards_unserved) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: In {{ $labels.cluster }}, {{ $value }} shards are not served
          description: Their owners are down or have no lease, and the leader has not moved them. See `funkctl check` and the leader's log.

      - alert: FunknodeLeaseLost
        expr: increase(funknode_sharding_lease_losses_total[10m]) > 3
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} is repeatedly losing its lease
          description: Its machine or network is too slow for the lease. Check its CPU time and `funknode_loop_delay_p99_seconds`, or slow the cluster down with `funkctl timing`.

      # Each voter that restarts can hand over leadership once.
      - alert: FunknodeElections
        expr: >-
          sum by (cluster) (increase(funknode_raft_elections_won_total[10m]))
          > 3 + sum by (cluster) (min_over_time(funknode_node_uptime_seconds[10m]) < bool 120
          and on (instance) last_over_time(funknode_raft_voters[10m]))
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.cluster }} is changing its leader frequently
          description: The usual cause is voters with too little CPU time or slow disks. `--raft-profile steady` suits busy machines and distant sites.

      - alert: FunknodeDiskFull
        expr: funknode_storage_room == 0
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.node }} in {{ $labels.cluster }} is full
          description: The node accepts no log entries. It recovers automatically when there is free space.

      - alert: FunknodeDiskLow
        expr: funknode_storage_room == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.node }} in {{ $labels.cluster }} has no space for another log segment
          description: Free disk space before the log is full.

      - alert: FunknodeStoreFull
        expr: max by (cluster) (funknode_health_store_full) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The store of {{ $labels.cluster }} is rejecting writes
          description: It is full, or an etcd client has raised an alarm. `funkctl status` shows which, and the remedy.

      - alert: FunknodeNodeTooSmall
        expr: max by (cluster, peer) (funknode_health_node_too_small) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.peer }} of {{ $labels.cluster }} has too little memory for the stored data
          description: It is not promoted, and limits the quota if it is already a voter. Raise its memory limit.

      - alert: FunknodeZoneLossStopsCluster
        expr: max by (cluster) (funknode_health_voter_in_critical_zone) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The loss of one zone would stop {{ $labels.cluster }}
          description: Too many voters are in the same zone. `funkctl status` shows which, and the remedy.

      - alert: FunknodePlacementRuleUnmet
        expr: max by (cluster) (funknode_health_placement_rule_unmet) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A pin or an avoid rule of {{ $labels.cluster }} cannot be met
          description: Shards are on nodes that a rule forbids, or lack standbys. `funkctl status` shows the rule.

      - alert: FunknodeStoreNearlyFull
        expr: >-
          (max by (cluster) (funknode_health_store_used_ratio and on (instance) funknode_health_store_full)
          or max by (cluster) (funknode_kv_bytes) / max by (cluster) (funknode_kv_quota_bytes)) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The keys and values of {{ $labels.cluster }} use {{ $value | humanizePercentage }} of their quota
          description: Writes that would exceed the quota are rejected. Delete keys, or raise `--quota-backend-bytes` on all nodes.

      - alert: FunknodeCertificateOverdue
        expr: funknode_node_certificate_overdue == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.node }} in {{ $labels.cluster }} has not been renewed
          description: Once it expires, other nodes will reject this node. `funkctl status` on the node shows the expiry time, and its log shows the cause.

      - alert: FunknodeLate
        expr: funknode_loop_delay_p99_seconds > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The event loop of {{ $labels.node }} in {{ $labels.cluster }} is lagging by {{ $value | humanizeDuration }}
          description: Its machine has too little CPU time, or other code is blocking the node's thread.

      - alert: FunknodeGossipUnreadable
        expr: sum by (cluster, node) (rate(funknode_swim_dropped_total{reason=~"notEncrypted|noKeyFits|labelled|unlabelled|badLabel"}[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} is receiving gossip that it cannot read
          description: A sender uses a different gossip key or label. docs/guides/gossip-encryption.md explains how to tell the causes apart.
