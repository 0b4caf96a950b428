# Any node can list all nodes of the cluster for service discovery.
global: { scrape_interval: 15s }
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: funknode
    honor_labels: true
    scheme: https
    # The service prometheus-login in compose.yaml writes these files.
    authorization: &token { credentials_file: /login/token }
    tls_config: &ca { ca_file: /login/ca.crt }
    # Prometheus may start before the nodes, and would then have no targets for a minute by default.
    http_sd_configs:
      - { url: "https://node1:7950/sd", refresh_interval: 15s, authorization: *token, tls_config: *ca }
      - { url: "https://node2:7950/sd", refresh_interval: 15s, authorization: *token, tls_config: *ca }
      - { url: "https://node3:7950/sd", refresh_interval: 15s, authorization: *token, tls_config: *ca }
