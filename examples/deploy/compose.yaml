# Runs three nodes and Prometheus. Start it in this directory of a checkout, with podman or docker:
# test -e secret.env || (umask 077 && echo "FUNKNODE_SECRET=$(openssl rand -base64 32)" > secret.env)
# podman compose up --build
name: funknode

x-node: &node
  image: funknode
  command:
    - --cluster-name=compose
    - --join=node1:7946,node2:7946,node3:7946
    - --bootstrap-expect=3
    - --min-voters=3
  env_file: secret.env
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
  # Writes the CA certificate and a read-only token for Prometheus, and exits. To replace the token, delete the volume.
  prometheus-login:
    image: funknode
    depends_on: [node1]
    env_file: secret.env
    environment: { FUNKCTL_ENDPOINT: node1 }
    entrypoint: [timeout, "600", sh, -ec]
    command:
      - |
        until funkctl certificate /tmp/root; do sleep 2; done
        until test -s /data/token; do
          funkctl token create prometheus --permission read --for 8760h > /data/token || sleep 2
        done
        cp /tmp/root/ca.crt /data/ca.crt
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: [no-new-privileges:true]
    volumes: [prometheus-login:/data]
  prometheus:
    image: docker.io/prom/prometheus:v3.17.0
    # Prometheus does not start a job whose CA certificate is missing.
    entrypoint: [sh, -ec]
    command:
      - |
        timeout 600 sh -c 'until test -s /login/ca.crt; do sleep 1; done'
        exec prometheus --config.file=/etc/prometheus/prometheus.yml
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yml:ro
      - ../../grafana/alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - prometheus-login:/login:ro

volumes: { node1: {}, node2: {}, node3: {}, prometheus-login: {} }
