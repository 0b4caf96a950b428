# Prometheus alert rules, to load with `rule_files`. They require the labels from a node's service discovery (`/sd`, docs/metrics.md).
# `critical`: requests are failing, or will fail after the next fault. `warning`: investigate today.
groups:
  - name: funknode
    rules:
      - alert: FunknodeNoLeader
        expr: max by (cluster) (funknode_node_leader_known) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Cluster {{ $labels.cluster }} has no leader
          description: Nothing can be written, and no shards can be reassigned. Run `funkctl status` on any node to see what it is waiting for.

      - alert: FunknodeNextLossStopsCluster
        expr: >-
          sum by (cluster) (funknode_node_role{role=~"Leader|Follower"})
          <= on (cluster) floor(max by (cluster) (funknode_raft_voters) / 2) + 1
          and on (cluster) max by (cluster) (funknode_raft_voters) > 2
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Cluster {{ $labels.cluster }} cannot tolerate the loss of another voter
          description: Only {{ $value }} of its voters are running. Start the others, or add nodes; `funkctl members` shows which are missing.

      - alert: FunknodeNodeDown
        expr: up{node_kind!=""} == 0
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

      - alert: FunknodeWaiting
        expr: funknode_node_waiting_seconds > 60
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} is waiting for an external condition
          description: It has been waiting for {{ $value | humanizeDuration }}. Run `funkctl status` on it for the reason and the remedy.

      - alert: FunknodeShardsUnserved
        expr: funknode_sharding_shards_owned > 0 and on (instance) funknode_node_lease_held == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} owns {{ $value }} shards that it cannot serve
          description: It has no lease, because it cannot reach the leader in time. The shards are reassigned once the leader considers it failed.

      - alert: FunknodeLeaseLost
        expr: increase(funknode_sharding_lease_losses_total[10m]) > 3
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} is repeatedly losing its lease
          description: Its machine or network is too slow for the lease. Check its CPU time and `funknode_loop_delay_p99_seconds`, or slow the cluster down with `funkctl timing`.

      - alert: FunknodeElections
        expr: sum by (cluster) (increase(funknode_raft_elections_won_total[10m])) > 3
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.cluster }} is changing its leader frequently
          description: The usual cause is voters with too little CPU time or slow disks. `--raft-profile steady` suits busy machines and distant sites.

      - alert: FunknodeDiskFull
        expr: funknode_storage_room == 0
        labels: { severity: critical }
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

      - alert: FunknodeStoreNearlyFull
        expr: max by (cluster) (funknode_kv_bytes) / max by (cluster) (funknode_kv_quota_bytes) > 0.8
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
        expr: sum by (cluster, node) (rate(funknode_swim_dropped_total{reason=~"notEncrypted|noKeyFits|labelled|unlabelled|badLabel"}[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} is receiving gossip that it cannot read
          description: A sender uses a different gossip key or label. docs/security.md explains how to tell the causes apart.
