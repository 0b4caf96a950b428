/** Suggests the intended option when the user misspells a name or uses the name from another tool. */
import { closestName, splitWords } from '../base/closest-name.ts';

/** The names that Serf, Consul, etcd, Kubernetes and Docker use for the same options. */
const FOREIGN_NAMES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    tag: ['tags', 'node-label', 'node-labels', 'meta', 'node-meta'],
    role: ['node-role', 'raft-role', 'kind', 'node-kind'],
    'cluster-name': ['cluster', 'cluster-id'],
    'node-id': ['node', 'node-name', 'id', 'hostname', 'member-name'],
    join: [
      'start-join',
      'retry-join',
      'peer',
      'peers',
      'seeds',
      'seed-nodes',
      'join-address',
      'discovery',
      'discovery-srv',
    ],
    'initial-cluster': ['cluster-join-urls', 'founders'],
    'initial-cluster-state': ['cluster-state'],
    'bootstrap-expect': ['expect', 'initial-cluster-size'],
    interface: ['iface', 'bind-interface', 'address', 'host', 'ip'],
    'serf-endpoint': ['bind', 'bind-addr', 'gossip-endpoint', 'gossip-port', 'serf-port', 'serf-addr'],
    advertise: ['advertise-addr', 'advertise-address', 'public-ip'],
    'serf-endpoint-advertise': ['gossip-endpoint-advertise'],
    'raft-endpoint': ['raft-port', 'raft-addr', 'peer-port', 'cluster-listen-peer-urls'],
    'raft-endpoint-advertise': ['cluster-initial-advertise-peer-urls', 'advertise-peer-urls'],
    'management-endpoint': ['api-address', 'admin-addr', 'management-port', 'grpc-port', 'grpc-endpoint', 'grpc-addr'],
    'http-endpoint': ['http', 'http-port', 'http-addr', 'metrics-port', 'metrics-endpoint', 'metrics-addr'],
    'client-endpoint': [
      'client-port',
      'client-addr',
      'client-url',
      'client-urls',
      'etcd-port',
      'etcd-endpoint',
      'cluster-listen-client-urls',
    ],
    'client-endpoint-advertise': ['cluster-advertise-client-urls'],
    'ca-file': ['trusted-ca-file', 'client-ca-file', 'peer-client-ca-file'],
    'raft-profile': ['heartbeat-interval', 'election-timeout'],
    'quota-backend-bytes': ['quota', 'quota-bytes'],
    'serf-rpc-addr': ['rpc-addr', 'rpc-port', 'rpc-endpoint'],
    'serf-rpc-auth': ['rpc-auth'],
    'serf-discover': ['discover'],
    zeroconf: ['mdns'],
    'keyring-file': ['keyring', 'keys-file'],
    encrypt: ['encryption-key', 'encrypt-key', 'gossip-key', 'secret-key'],
    'data-dir': ['data', 'data-folder', 'data-directory', 'state-dir', 'storage'],
    'in-memory': ['dev', 'ephemeral'],
    shards: ['partitions', 'shard-count', 'num-shards'],
    voters: ['voter-count', 'cluster-size'],
    'cert-file': ['cert', 'certificate'],
    'key-file': ['key', 'private-key'],
    secure: ['auto-tls', 'peer-auto-tls'],
    'cpu-profile-file': ['pprof', 'enable-pprof', 'cpu-profile', 'cpu-prof'],
    'memory-profile-file': ['memory-profile', 'heap-profile', 'heap-prof'],
    'rejoin-after-leave': ['rejoin'],
    'log-level': ['log', 'loglevel'],
    'log-dir': ['log-file', 'log-outputs', 'log-folder'],
    'log-format': ['logger', 'log-json', 'json-log'],
    config: ['config-dir', 'settings', 'conf'],
    'env-prefix': ['environment-prefix'],
  }).flatMap(([ours, theirs]) => theirs.map((name): [string, string] => [name, ours])),
);

/** The maximum length of a name to compare. No option comes close to this length, and comparing long names is slow. */
const NAME_CHARS_MAX = 100;

/** Returns the name in `known` that the user most likely intended, or undefined if none is close enough. */
export function nearestName(given: string, known: Iterable<string>): string | undefined {
  if (given.length > NAME_CHARS_MAX) return undefined;
  const meant = FOREIGN_NAMES.get(splitWords(given).join('-'));
  if (meant === undefined) return closestName(given, known);
  return [...known].find((name) => splitWords(name).join('-') === meant);
}

/** Returns true if `given` differs from `name` only by typos, unlike another tool's name for the option. */
export function isMisspelling(given: string, name: string): boolean {
  return closestName(given, [name]) !== undefined;
}
