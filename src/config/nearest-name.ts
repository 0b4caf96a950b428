/** Suggests the intended option when the user misspells a name or uses the name from another tool. */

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
  const words = splitWords(given);
  const candidates = [...known].map((name) => ({ name, words: splitWords(name) }));
  const meant = FOREIGN_NAMES.get(words.join('-'));
  if (meant !== undefined) return candidates.find((candidate) => candidate.words.join('-') === meant)?.name;
  const ranked = candidates
    .map((candidate) => ({ name: candidate.name, distance: nameDistance(words, candidate.words) }))
    .filter(({ distance }) => distance < Number.POSITIVE_INFINITY)
    .sort((a, b) => a.distance - b.distance);
  return ranked[0]?.name;
}

/** Splits a name into words, with the same result for `clusterName`, `cluster-name` and `CLUSTER_NAME`. */
function splitWords(name: string): string[] {
  const hyphenated = /[a-z]/.test(name) ? name.replace(/(?<=[a-z0-9])(?=[A-Z])/g, '-') : name;
  return hyphenated.toLowerCase().split(/[-_]/);
}

/** Returns the distance between two names, or Infinity if any word has too many typos. */
function nameDistance(given: readonly string[], known: readonly string[]): number {
  const pairs = given.length === known.length ? given.map((word, at) => [word, known[at] as string] as const) : [];
  // A different number of dashes counts as one error.
  let sum = pairs.length === 0 ? 1 : 0;
  if (pairs.length === 0) pairs.push([given.join(''), known.join('')]);
  for (const [a, b] of pairs) {
    const distance = editDistance(a, b);
    if (distance > toleratedTypos(Math.min(a.length, b.length))) return Number.POSITIVE_INFINITY;
    sum += distance;
  }
  return sum;
}

/** Returns the number of typos that are tolerated in a word of this length. */
function toleratedTypos(length: number): number {
  if (length <= 2) return 0;
  return length <= 5 ? 1 : 2;
}

/**
 * Counts insertions, deletions, substitutions and transpositions of adjacent characters (optimal string alignment
 * distance).
 */
function editDistance(a: string, b: string): number {
  const rows: number[][] = [Array.from({ length: b.length + 1 }, (_, j) => j)];
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    const above = rows[i - 1] as number[];
    for (let j = 1; j <= b.length; j++) {
      const change = (above[j - 1] as number) + (a[i - 1] === b[j - 1] ? 0 : 1);
      let best = Math.min((above[j] as number) + 1, (row[j - 1] as number) + 1, change);
      const isSwap = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      if (isSwap) best = Math.min(best, ((rows[i - 2] as number[])[j - 2] as number) + 1);
      row.push(best);
    }
    rows.push(row);
  }
  return (rows[a.length] as number[])[b.length] as number;
}
