# Runs three nodes and Prometheus. Start it in this directory of a checkout, with podman or docker:
# podman compose up --build
name: funknode

x-node: &node
  image: funknode
  command:
    - --cluster-name=compose
    - --join=node1:7946,node2:7946,node3:7946
    - --bootstrap-expect=3
    - --min-voters=3
  # To secure the cluster, run `echo "FUNKNODE_SECRET=$(openssl rand -base64 32)" > secret.env`, and enable this line.
  # Prometheus then needs the job for secured clusters in docs/guides/monitoring.md.
  # env_file: secret.env
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges:true]
  stop_grace_period: 30s
  # This also restarts the node after exit code 0, with which it exits on `funknode --signal-upgrade`.
  restart: unless-stopped
  healthcheck:
    test: [CMD-SHELL, 'funkctl status | grep -q "^State: *Operational"']
    interval: 10s
    start_period: 30s

services:
  node1:
    <<: *node
    build: { context: ../.., dockerfile: examples/deploy/Containerfile }
    hostname: node1
    environment: { FUNKNODE_NODE_ID: node1 }
    volumes: [node1:/data]
  node2:
    <<: *node
    depends_on: [node1]
    hostname: node2
    environment: { FUNKNODE_NODE_ID: node2 }
    volumes: [node2:/data]
  node3:
    <<: *node
    depends_on: [node1]
    hostname: node3
    environment: { FUNKNODE_NODE_ID: node3 }
    volumes: [node3:/data]
  prometheus:
    image: docker.io/prom/prometheus:v3.1.0
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yml:ro
      - ../../grafana/alerts.yaml:/etc/prometheus/alerts.yaml:ro

volumes: { node1: {}, node2: {}, node3: {} }
