# Any node can list all nodes of the cluster for service discovery.
global: { scrape_interval: 15s }
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: funknode
    honor_labels: true
    # Prometheus may start before the nodes, and would then have no targets for a minute by default.
    http_sd_configs:
      - { url: "http://node1:7950/sd", refresh_interval: 15s }
      - { url: "http://node2:7950/sd", refresh_interval: 15s }
      - { url: "http://node3:7950/sd", refresh_interval: 15s }
