/**
 * The etcd options that have no equivalent in the option table. A tuning option is ignored with a warning. An option
 * that restricts access or selects the cluster is an error, unless its value asks for what funknode does anyway.
 */

export interface EtcdOption {
  readonly isSwitch: boolean;
  /** The values that need no message. */
  readonly harmless: RegExp;
  readonly severity: 'warnings' | 'problems';
  readonly text: string;
}

const OFF = /^(?:false|f|no|n|off|0|)$/i;
const EMPTY = /^$/;

/** `names` is separated by whitespace, and each switch has a trailing `?`. */
function rows(names: string, row: Omit<EtcdOption, 'isSwitch'>): [string, EtcdOption][] {
  return names.split(/\s+/).map((name) => [name.replace('?', ''), { ...row, isSwitch: name.endsWith('?') }]);
}

function ignored(names: string, reason: string, harmless = EMPTY): [string, EtcdOption][] {
  return rows(names, { severity: 'warnings', harmless, text: `this etcd option has no effect, because ${reason}` });
}

function unsupported(names: string, harmless: RegExp, advice: string): [string, EtcdOption][] {
  return rows(names, { severity: 'problems', harmless, text: `this etcd option is not supported: ${advice}` });
}

const OPTIONS: ReadonlyMap<string, EtcdOption> = new Map([
  ...ignored(
    'heartbeat-interval election-timeout initial-election-tick-advance? pre-vote?',
    '--raft-profile and "funkctl timing" set the timing',
  ),
  ...ignored(
    `snapshot-count snapshot-catchup-entries snapshot-catch-up-entries max-snapshots max-wals
    backend-batch-interval backend-batch-limit
    backend-bbolt-freelist-type compaction-batch-limit compaction-sleep-interval bootstrap-defrag-threshold-megabytes
    initial-corrupt-check? corrupt-check-time compact-hash-check-enabled? compact-hash-check-time memory-mlock?
    enable-lease-checkpoint? enable-lease-checkpoint-persist? txn-mode-write-with-shared-buffer? unsafe-no-fsync?
    stop-grpc-service-on-defrag?`,
    'funknode has a different storage engine',
  ),
  ...ignored(
    `grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout max-concurrent-streams socket-reuse-port?
    socket-reuse-address? raft-read-timeout raft-write-timeout enable-grpc-gateway? strict-reconfig-check? max-learners
    downgrade-check-time feature-gates self-signed-cert-validity next-cluster-version-compatible?
    grpc-additional-server-options`,
    'funknode has no such setting',
  ),
  ...ignored(
    `logger log-outputs log-output log-package-levels enable-log-rotation? log-rotation-config-json enable-pprof?
    warning-apply-duration warning-unary-request-duration enable-distributed-tracing? distributed-tracing-address
    distributed-tracing-service-name distributed-tracing-instance-id distributed-tracing-sampling-rate`,
    'funknode has its own diagnostics, and logs to stderr and --log-dir',
  ),
  ...ignored(
    `enable-v2? enable-v2v3 v2-deprecation discovery-fallback discovery-proxy proxy-failure-wait proxy-refresh-interval
    proxy-dial-timeout proxy-write-timeout proxy-read-timeout`,
    'there is no v2 API',
    OFF,
  ),
  ...ignored(
    `cluster-active-size? cluster-remove-delay? cluster-sync-interval? max-result-buffer? max-retry-attempts?
    peer-heartbeat-interval? peer-election-timeout? retry-interval?`,
    'it is obsolete, and etcd ignores it too',
  ),
  ...ignored(
    `discovery-dial-timeout discovery-request-timeout discovery-keepalive-time discovery-keepalive-timeout discovery-cert
    discovery-key discovery-cacert discovery-user discovery-password discovery-insecure-transport?
    discovery-insecure-skip-tls-verify? discovery-srv-name`,
    "funknode does not use etcd's discovery",
  ),
  ...ignored('cors', 'the etcd port rejects all requests from browsers'),
  ...ignored(
    'skip-client-san-verification? peer-skip-client-san-verification?',
    "nodes are identified by their certificates' names, not by address",
  ),
  ...unsupported('auto-tls? peer-auto-tls?', OFF, 'use --secure, which creates certificates'),
  ...unsupported('client-crl-file peer-crl-file', EMPTY, 'to revoke a certificate, delete its user or replace the CA'),
  ...unsupported(
    'client-cert-allowed-hostname client-cert-allowed-cn',
    EMPTY,
    'enable authentication, and create a user for each allowed common name',
  ),
  ...unsupported(
    'client-cert-file client-key-file peer-client-cert-file peer-client-key-file',
    EMPTY,
    'use one certificate with both serverAuth and clientAuth',
  ),
  ...unsupported('host-whitelist', /^\*?$/, 'use TLS or a firewall'),
  ...unsupported('tls-max-version', /^(?:TLS1\.3)?$/, 'TLS 1.3 cannot be disabled'),
  ...unsupported('auth-token', /^(?:simple)?$/, 'nodes sign login tokens with their own keys, so remove it'),
  ...unsupported('bcrypt-cost', /^(?:\d|10)?$/, 'new passwords are hashed with scrypt, so remove it'),
  ...unsupported(
    'discovery discovery-srv discovery-token discovery-endpoints',
    EMPTY,
    'use --initial-cluster or --join',
  ),
  // `translateUrls` handles a value that is not empty.
  ...ignored('listen-client-http-urls', 'it has no URL'),
  ...unsupported('proxy', /^(?:off)?$/, 'use --role non-voter'),
  ...rows('peer-client-cert-auth?', {
    severity: 'problems',
    harmless: OFF,
    text: 'requires --trusted-ca-file, --cert-file and --key-file',
  }),
]);

/** Looks up an option. etcd 3.6 dropped the `experimental-` prefix from many names. */
export function etcdOption(name: string): EtcdOption | undefined {
  return OPTIONS.get(name.replace(/^experimental-/, ''));
}

/** For each section of etcd's file, returns the flag name of a key, or undefined if the key is irrelevant. */
export const FILE_SECTIONS: ReadonlyMap<string, (key: string) => string | undefined> = new Map([
  ['client-transport-security', (key) => (key.startsWith('allowed-') ? `client-cert-${key}` : key)],
  ['peer-transport-security', (key) => (key.startsWith('allowed-') ? `peer-cert-${key}` : `peer-${key}`)],
  ['socket-options', (key) => `socket-${key}`],
  // etcd uses the rest of this section only if it has a token.
  ['discovery-config', (key): string | undefined => (key === 'token' ? 'discovery-token' : undefined)],
]);
