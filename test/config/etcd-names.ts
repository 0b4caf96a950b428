/**
 * The names of etcd's options, as of 3.4.45, 3.5.33 and 3.6.14, grouped by a value that is valid for them and that
 * requests nothing that funknode lacks.
 */

function withValue(value: string, names: string): [name: string, value: string][] {
  return names.split(/\s+/).map((name) => [name, value]);
}

/** In a file, these are numbers of nanoseconds. */
const DURATIONS = `backend-batch-interval experimental-corrupt-check-time experimental-warning-apply-duration
    experimental-watch-progress-notify-interval grpc-keepalive-interval grpc-keepalive-min-time
    grpc-keepalive-timeout experimental-compact-hash-check-time experimental-compaction-sleep-interval
    experimental-downgrade-check-time compact-hash-check-time compaction-sleep-interval
    corrupt-check-time downgrade-check-time experimental-warning-unary-request-duration
    warning-apply-duration warning-unary-request-duration watch-progress-notify-interval`;

const OTHERS = [
  ...withValue(
    'http://127.0.0.1:2400',
    `advertise-client-urls initial-advertise-peer-urls listen-client-http-urls listen-client-urls
    listen-metrics-urls listen-peer-urls`,
  ),
  ...withValue('simple', 'auth-token'),
  ...withValue(
    '10',
    `auth-token-ttl backend-batch-limit bcrypt-cost election-timeout experimental-compaction-batch-limit
    heartbeat-interval max-concurrent-streams max-snapshots max-txn-ops max-wals proxy-dial-timeout
    proxy-failure-wait proxy-read-timeout proxy-refresh-interval proxy-write-timeout quota-backend-bytes
    snapshot-count experimental-bootstrap-defrag-threshold-megabytes
    experimental-distributed-tracing-sampling-rate self-signed-cert-validity
    bootstrap-defrag-threshold-megabytes compaction-batch-limit distributed-tracing-sampling-rate
    max-learners snapshot-catchup-entries`,
  ),
  ...withValue('periodic', 'auto-compaction-mode'),
  ...withValue(
    '',
    `auto-compaction-retention cipher-suites cors discovery discovery-proxy discovery-srv
    discovery-srv-name experimental-backend-bbolt-freelist-type experimental-enable-v2v3 host-whitelist
    log-output log-outputs log-package-levels tls-max-version tls-min-version
    backend-bbolt-freelist-type experimental-distributed-tracing-address
    experimental-distributed-tracing-instance-id experimental-distributed-tracing-service-name
    log-rotation-config-json distributed-tracing-address distributed-tracing-instance-id
    distributed-tracing-service-name`,
  ),
  ...withValue('a', 'data-dir initial-cluster-token name wal-dir'),
  ...withValue(
    'false',
    `debug enable-grpc-gateway enable-pprof enable-v2 experimental-enable-lease-checkpoint
    experimental-enable-lease-checkpoint-persist experimental-initial-corrupt-check
    experimental-peer-skip-client-san-verification force-new-cluster initial-election-tick-advance
    next-cluster-version-compatible pre-vote strict-reconfig-check unsafe-no-fsync enable-log-rotation
    experimental-compact-hash-check-enabled experimental-enable-distributed-tracing
    experimental-memory-mlock experimental-stop-grpc-service-on-defrag
    experimental-txn-mode-write-with-shared-buffer enable-distributed-tracing memory-mlock`,
  ),
  ...withValue('exit', 'discovery-fallback'),
  ...withValue('a=http://127.0.0.1:2380', 'initial-cluster'),
  ...withValue('new', 'initial-cluster-state'),
  ...withValue('warn', 'log-level'),
  ...withValue('zap', 'logger'),
  ...withValue('2048', 'max-request-bytes'),
  ...withValue('basic', 'metrics'),
  ...withValue('off', 'proxy'),
  ...withValue('write-only', 'v2-deprecation'),
  ...withValue('json', 'log-format'),
  ...withValue('InitialCorruptCheck=true', 'feature-gates'),
];

export const ETCD_FLAGS: readonly (readonly [name: string, value: string])[] = [
  ...OTHERS,
  ...withValue('1m30s', DURATIONS),
  ...withValue(
    'false',
    `auto-tls client-cert-auth peer-auto-tls peer-client-cert-auth socket-reuse-address socket-reuse-port
    discovery-insecure-skip-tls-verify discovery-insecure-transport peer-skip-client-san-verification`,
  ),
  ...withValue(
    '',
    `cert-file client-cert-allowed-hostname client-crl-file key-file peer-cert-allowed-cn
    peer-cert-allowed-hostname peer-cert-file peer-crl-file peer-key-file peer-trusted-ca-file
    trusted-ca-file client-cert-file client-key-file peer-client-cert-file peer-client-key-file
    discovery-cacert discovery-cert discovery-endpoints discovery-key discovery-password discovery-token
    discovery-user`,
  ),
  ...withValue('10', 'experimental-snapshot-catchup-entries'),
  ...withValue(
    '1m30s',
    `raft-read-timeout raft-write-timeout discovery-dial-timeout discovery-keepalive-time
    discovery-keepalive-timeout discovery-request-timeout`,
  ),
];

/** The values are in YAML. */
export const ETCD_KEYS: readonly (readonly [name: string, value: string])[] = [
  ...OTHERS.map(([name, value]) => [name, value === '' ? "''" : value] as const),
  ...withValue('90000000000', DURATIONS),
  ...withValue(
    "{cert-file: '', key-file: '', client-cert-file: '', client-key-file: '', client-cert-auth: no, trusted-ca-file: '', auto-tls: no, allowed-cn: [], allowed-hostname: [], skip-client-san-verification: no}",
    'client-transport-security peer-transport-security',
  ),
  ...withValue('10', 'experimental-snapshot-catch-up-entries'),
  ...withValue('{reuse-port: true, reuse-address: true}', 'socket-options'),
  ...withValue("{token: '', client: {endpoints: [], dial-timeout: 2000000000}}", 'discovery-config'),
  ...withValue('[]', 'grpc-additional-server-options'),
];
