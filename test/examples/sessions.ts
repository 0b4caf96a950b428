/**
 * Defines how each block of shell commands in the manual is run, or why it is not. `test/docs-examples.test.ts` fails
 * if a block is not listed here.
 *
 * A session has one machine with `nodes` running nodes, named n1, n2 and n3, at 10.0.0.1, 10.0.0.2 and 10.0.0.3. The
 * machine's `sudo` and `systemctl` commands are in `bin/`.
 */
import type { Requirements } from '../peers/third-party.ts';
import type { Restriction } from './cells.ts';
import type { Block } from './manual-blocks.ts';

/** Selects all blocks on a page that contain the given text or match the given pattern. */
export interface BlockSelector {
  readonly page: string;
  readonly block: string | RegExp;
}

export interface Step extends BlockSelector {
  /** Real values for the manual's placeholders. */
  readonly replace?: Readonly<Record<string, string>>;
  /** The changes that the manual prescribes for a secured cluster. */
  readonly replaceIfSecured?: Readonly<Record<string, string>>;
  /** A script that performs the steps described in the surrounding text. `after` can also check the result. */
  readonly before?: string;
  readonly after?: string;
  /** For a block that keeps running, the name under which `bin/background` runs it. */
  readonly background?: string;
  /**
   * The file name under which the block is saved for a later step. A saved program does not run as a separate example.
   */
  readonly saveAs?: string;
  /** A pattern for the expected output, or `exactly` to expect the output that the block shows. */
  readonly prints?: RegExp | 'exactly';
  /** The acceptable exit codes. By default, only 0 is accepted. */
  readonly exitCodes?: readonly number[];
  readonly only?: Restriction;
}

export interface Session {
  readonly name: string;
  readonly nodes: 0 | 1 | 3;
  readonly settings?: Readonly<Record<string, unknown>>;
  readonly env?: Readonly<Record<string, string>>;
  /** A script that runs before the nodes start. */
  readonly setup?: string;
  readonly steps: readonly Step[];
  /** The programs that the gate does not install. */
  readonly needs?: Requirements;
  readonly only?: Restriction;
}

export function findBlocks(blocks: readonly Block[], selector: BlockSelector): Block[] {
  const { block } = selector;
  const matches = (text: string): boolean => (typeof block === 'string' ? text.includes(block) : block.test(text));
  return blocks.filter(({ page, text, kind }) => kind !== 'output' && page === selector.page && matches(text));
}

const GRPC = 'docs/guides/grpc.md';
const LAN = 'docs/guides/lan.md';
const LOST_MAJORITY = 'docs/guides/lost-majority.md';
const MIGRATING = 'docs/guides/migrating.md';
const MONITORING = 'docs/guides/monitoring.md';
const RECOVERY = 'docs/guides/recovery.md';
const SECURITY = 'docs/guides/security.md';
const SERVERS = 'docs/guides/servers.md';
const TASKS = 'docs/guides/tasks.md';
/** Serves and publishes an application's own metrics, as that guide describes. */
const APPLICATION_METRICS = `const server = (await import('node:http')).createServer((_request, response) =>
  response.writeHead(200, { 'content-type': 'text/plain; version=0.0.4' }).end('shop_connections 1\\n'));
server.listen({ port: 0, exclusive: true }, () => node.setEndpoint('app', { port: server.address().port }));`;
const TOUR = 'docs/guides/tour.md';
const DATA = 'var/lib/funknode/data';
const TO_N1 = { '127.0.0.1': '10.0.0.1' };
/** A session's nodes have the default cluster name. */
const DEFAULT_NAME = { '--cluster-name shop': '--cluster-name clusterfunk' };
const NEW_TOKEN = '--token "$(funkctl token create)"';
const OLD_KEY = 'MDEyMzQ1Njc4OWFiY2RlZg==';
const NEW_KEY = 'ZmVkY2JhOTg3NjU0MzIxMA==';
const KEY_IS_THERE = 'test "$(funkctl kv get kept)" = yes';

/** Runs etcdctl without the settings for the session's cluster. */
const PLAIN_ETCDCTL = 'env -i PATH="$PATH" ETCDCTL_API=3 etcdctl';

const startEtcd = (dataDir: string): string =>
  `echo 'exec etcd --data-dir ${dataDir}' >etcd.command; background start etcd; background await etcd 'ready to serve'`;
const awaitReady = (name: string): string => `background await ${name} 'Operational'`;
const awaitOutput = (command: string, pattern: string): string =>
  `until ${command} | grep -Eq '${pattern}'; do sleep 0.5; done`;

/** Starts the node `lanN` at 10.0.0.N. The machine cannot reach a registry, and the package is already installed. */
const startOnLan = (option: '--zeroconf' | '--join', host: number): Step => ({
  page: LAN,
  block: `funknode ${option}`,
  replace: {
    ...(option === '--zeroconf' && { 'sudo npm install -g': ':' }),
    ...(option === '--join' && { ' --interface OWN-ADDRESS': '' }),
    'funknode --': `exec funknode --interface 10.0.0.${host} --data-dir lan${host} --`,
  },
  background: `lan${host}`,
});

export const SESSIONS: readonly Session[] = [
  {
    name: 'operating three nodes',
    nodes: 3,
    steps: [
      { page: 'README.md', block: '$ funkctl members', prints: /^n3 .*alive/mu },
      { page: 'README.md', block: '$ funkctl shards show', prints: /^Owner: +n[123] /u },
      { page: TOUR, block: /^\$ npx --no -- funkctl status/u, prints: /^Voters: +3.*n3 +Voter/msu },
      {
        page: TOUR,
        block: 'funkctl watch',
        replace: { '127.0.0.1:33511': '10.0.0.2:7948' },
        background: 'watch',
        after: "background await watch 'node n2 of clusterfunk'",
      },
      { page: 'docs/reference/health.md', block: '/readyz', replace: TO_N1, prints: /"node":"n1"/u },
      { page: SERVERS, block: 'funkctl status | grep', prints: /^State:.*^Voters:/msu },
      // A busy machine can cause warnings.
      { page: MONITORING, block: '$ funkctl check', prints: /^FUNKNODE \w+ - /u, exitCodes: [0, 1, 2] },
      {
        page: 'docs/guides/shard-placement.md',
        block: '$ funkctl pause',
        prints: /paused for 2h00m/u,
        after: 'funkctl resume',
      },
      { page: MONITORING, block: '$ funkctl events', prints: /command +pause/u },
      {
        page: MONITORING,
        block: 'funkctl rtt',
        replace: { db1: 'n1', db2: 'n2' },
        before: awaitOutput('funkctl rtt n1 n2', 'rtt'),
      },
      {
        page: 'docs/reference/process.md',
        block: '$ funkctl reload',
        before: `sed -i 's/^{/{"shard-weight":2,/' n1.yaml`,
        prints: /changed: shard-weight 2/u,
        only: { placement: 'remote', because: 'an embedded node has no settings file' },
      },
      {
        page: 'docs/guides/upgrading.md',
        block: 'restart-permit acquire',
        // The machine cannot reach a registry, and the package is already installed.
        replace: { 'sudo npm install -g': ':', 'OWN-ADDRESS': '10.0.0.1' },
        replaceIfSecured: { 'http://': '-k https://' },
        prints: /"ready":true/u,
      },
      {
        page: RECOVERY,
        block: 'funkctl node rm',
        before: `until funkctl status | grep -q 'Leader ID: *n[12]'; do funkctl step-down || sleep 1; done`,
      },
    ],
  },
  {
    name: 'replacing the data of one of three nodes',
    nodes: 3,
    steps: [
      ...[RECOVERY, LOST_MAJORITY].map((page) => ({
        page,
        block: 'recover rejoin',
        before: `funkctl kv put kept yes; ${awaitOutput('funkctl status', 'Voters: *3')}; background stop n1 KILL`,
        after: `until ${KEY_IS_THERE}; do sleep 0.5; done`,
      })),
    ],
  },
  {
    name: 'keys and values',
    nodes: 1,
    steps: [
      { page: 'docs/reference/kv.md', block: '$ funkctl kv put', prints: 'exactly' },
      { page: 'docs/reference/etcd.md', block: '$ etcdctl put', prints: 'exactly' },
      { page: 'docs/reference/etcd.md', block: '/v3/kv/range', replace: TO_N1, prints: /"value":"MTAw"/u },
      {
        page: 'docs/guides/duplicates.md',
        block: '> keys.json',
        replace: { STOPPED: '10.0.0.1' },
        after: 'funkctl kv del config/limit',
      },
      {
        page: 'docs/guides/duplicates.md',
        block: 'readFileSync("keys.json"',
        replace: { WINNER: '10.0.0.1' },
        after: 'test "$(funkctl kv get config/limit)" = 100',
      },
      {
        page: 'docs/reference/etcd.md',
        block: 'etcdctl auth enable',
        prints: /^open$/mu,
        only: { security: 'plain', because: 'a secured cluster has root and enforces users from its start' },
      },
    ],
  },
  {
    name: 'migrating from etcd and back',
    nodes: 1,
    steps: [
      {
        page: MIGRATING,
        block: 'snapshot save',
        replace: { 'ETCDCTL_API=3 etcdctl': PLAIN_ETCDCTL, 'ETCD:': '127.0.0.1:' },
        before: `background stop n1 KILL; mv ${DATA} unused; ${startEtcd('old.etcd')}; ${PLAIN_ETCDCTL} put kept yes`,
        after: 'background stop etcd',
      },
      {
        page: MIGRATING,
        block: 'funknode restore etcd.db',
        replace: { ' -o funknode': '', ...DEFAULT_NAME },
        prints: /^keys +1,/mu,
        after: `test $EXAMPLE_SECURITY = plain || funknode recover admin ${DATA}; ${KEY_IS_THERE}; funkctl timing | grep -i adaptive; funkctl kv put added too`,
      },
      {
        page: MIGRATING,
        block: 'backup to-etcd',
        // A killed process can hold its port until its last thread has exited.
        after: `background stop n1 KILL; for i in $(seq 50); do ss -ltn | grep -qF '127.0.0.1:2379 ' || break; sleep 0.2; done`,
      },
      {
        page: MIGRATING,
        block: 'snapshot restore',
        replace: { 'ETCDCTL_API=3 etcdctl': PLAIN_ETCDCTL },
        after: `${startEtcd('restored.etcd')}; test "$(${PLAIN_ETCDCTL} $(test $EXAMPLE_SECURITY = plain || echo --user root:$(cat back.db.root-password)) get a z | xargs)" = 'added too kept yes'; background stop etcd`,
      },
    ],
  },
  {
    name: 'backups and recovery',
    nodes: 1,
    steps: [
      { page: SERVERS, block: 'funknode.service', replace: { '$(npm root -g)': 'node_modules' } },
      {
        page: 'docs/guides/backup-restore.md',
        block: 'mkdir -p /var/backups',
        before: 'funkctl kv put kept yes',
        after: 'funknode backup verify var/backups/funknode/*.backup',
      },
      { page: LOST_MAJORITY, block: 'recover inspect', before: 'background stop n1 KILL', prints: /^last entry/mu },
      { page: LOST_MAJORITY, block: 'force-new-cluster /var', after: `systemctl start n1; ${KEY_IS_THERE}` },
      {
        page: 'docs/guides/backup-restore.md',
        block: 'funknode restore cluster.backup',
        replace: { ' -o funknode': '', 'FILE.backup': 'var/backups/funknode/*.backup' },
        before: `background stop n1 KILL; mv ${DATA} lost`,
        after: `test $EXAMPLE_SECURITY = plain || funknode recover admin ${DATA}; ${KEY_IS_THERE}`,
      },
      {
        page: LOST_MAJORITY,
        block: '--peers peers.json',
        before: `background stop n1 KILL; funknode backup save ${DATA} var/lib/funknode/furthest.backup`,
        prints: /one of the voters \(n1, n2\)/u,
      },
    ],
  },
  {
    name: 'starting the service',
    nodes: 1,
    steps: [
      { page: RECOVERY, block: /^sudo systemctl start funknode\n$/u, before: 'background stop n1 KILL' },
      { page: SERVERS, block: /^sudo systemctl enable --now funknode\n$/u, before: 'background stop n1 KILL' },
    ],
  },
  {
    name: 'a shared secret',
    nodes: 0,
    only: { security: 'plain', because: 'it secures its own cluster' },
    steps: [
      {
        page: SERVERS,
        block: 'openssl rand',
        before: 'mkdir -p etc',
        after: 'test "$(stat -c %a etc/funknode.secret)" = 600',
      },
      {
        page: SECURITY,
        block: 'export FUNKNODE_SECRET',
        replace: { 'openssl rand -base64 32': 'cat etc/funknode.secret', 'funknode --': 'exec funknode --' },
        background: 'shop',
        after: "background await shop 'the cluster is secured'",
      },
      { page: SERVERS, block: 'funkctl login', replace: { 'sudo ': '' }, after: 'funkctl kv put secured yes' },
    ],
  },
  {
    name: 'service nodes, seeds and Serf agents',
    nodes: 1,
    steps: [
      {
        page: 'docs/reference/clients.md',
        block: '--service-name shop',
        // The node keeps running, so a reader would run the next command in another terminal.
        replace: {
          ...DEFAULT_NAME,
          '8080\n': `8080 >shop.log 2>&1 &\n${awaitOutput('funkctl endpoints', 'ep.shop')}\n`,
        },
        replaceIfSecured: { '--join': `${NEW_TOKEN} --join` },
        prints: /10\.0\.0\.9:8080/u,
      },
      {
        page: 'docs/reference/clients.md',
        block: 'funknode seed',
        // n1 already uses these ports.
        replace: { ...DEFAULT_NAME, ':7946': ':9946', ':7950': ':9950' },
        replaceIfSecured: { '--node-id': `${NEW_TOKEN} --join 10.0.0.1:7946 --node-id` },
        background: 'seed',
        after: `until funkctl join 10.0.0.1:9946; do sleep 0.5; done; ${awaitOutput('funkctl members', 'seed-1')}`,
      },
      {
        page: TOUR,
        block: '$ serf agent',
        replace: {
          '-bind 127.0.0.1': '-bind 10.0.0.1',
          '127.0.0.1:7946 &': `10.0.0.1:7946 >serf.log 2>&1 &\n${awaitOutput('funkctl members', 'web1')}`,
        },
        prints: /^web1 +NonMember/mu,
        only: { security: 'plain', because: 'the agent has no key for the gossip of a secured cluster' },
      },
    ],
  },
  {
    name: 'users and certificates',
    nodes: 1,
    only: { security: 'secured', because: 'it manages credentials' },
    steps: [
      { page: SECURITY, block: 'token create ann', prints: /^fnk1-/u },
      { page: SECURITY, block: 'role add shop' },
      {
        page: SECURITY,
        block: 'funkctl certificate certs',
        // etcdctl rejects an option that is also set in the environment.
        replace: { 'etcdctl ': 'env -i PATH="$PATH" etcdctl ', 'curl ': 'curl -q ' },
        prints: /^funknode_/mu,
      },
      { page: SECURITY, block: 'recover admin', before: 'rm -r .config/funkctl', after: 'funkctl whoami' },
      { page: 'docs/guides/certificates.md', block: 'rotate-ca', after: 'funkctl kv put rotated yes' },
    ],
  },
  {
    name: 'changing the gossip key',
    nodes: 1,
    setup: `umask 077; echo '["${OLD_KEY}"]' >gossip.json`,
    settings: { 'keyring-file': 'gossip.json' },
    steps: [
      {
        page: 'docs/guides/gossip-encryption.md',
        block: 'keys install NEW',
        replace: { ' NEW ': ` ${NEW_KEY} `, ' OLD': ` ${OLD_KEY}` },
        after: `! grep ${OLD_KEY} gossip.json`,
      },
    ],
  },
  {
    name: "the README's cluster, gRPC client and scrape",
    nodes: 0,
    steps: [
      ...['first', 'second'].map((name) => ({
        page: 'README.md',
        block: 'funknode --zeroconf',
        replace: { 'sudo npm install -g': ':' },
        background: name,
        after: awaitReady(name),
      })),
      {
        page: GRPC,
        block: 'loadPackageDefinition',
        saveAs: 'owner.mjs',
        // On a busy machine, each node can create a cluster, and there is briefly no leader while they merge.
        after: awaitOutput('node owner.mjs', '^leader: [0-9a-f]{16}, owner of cart-17: [0-9a-f]{16}$'),
      },
      { page: 'README.md', block: 'scrape_configs', saveAs: 'prometheus.yml' },
      {
        page: 'README.md',
        block: '7950/metrics',
        prints: /^funknode_sharding_shards_owned \d+$/mu,
        after: `echo 'exec prometheus --config.file prometheus.yml --storage.tsdb.path tsdb' >prometheus.command
          background start prometheus
          ${awaitOutput("promtool query instant http://127.0.0.1:9090 'count(funknode_node_info)'", '=> 2 ')}`,
      },
    ],
  },
  {
    name: 'the monitor with stored tasks',
    nodes: 0,
    only: { security: 'plain', placement: 'remote', because: 'the program creates its own cluster' },
    steps: [
      {
        page: TASKS,
        block: "'stored'",
        replace: { 'await node.start();': `await node.start();\n${APPLICATION_METRICS}` },
        saveAs: 'monitor.mjs',
      },
      {
        page: TASKS,
        block: 'tasks put',
        before: `echo 'exec node monitor.mjs' >monitor.command
          background start monitor
          ${awaitOutput('curl -s 127.0.0.1:7950/readyz', '"ready":true')}`,
        after: "background await monitor 'acme is up'",
      },
      {
        page: TASKS,
        block: 'scrape_configs',
        saveAs: 'prometheus.yml',
        after: `echo 'exec prometheus --config.file prometheus.yml --storage.tsdb.path tsdb' >prometheus.command
          background start prometheus
          ${awaitOutput('promtool query instant http://127.0.0.1:9090 shop_connections', 'cluster="shop".*=> 1 ')}
          background stop monitor`,
      },
      {
        // A lone non-voter never has a quorum, so the signal arrives while the program waits for its node.
        page: TASKS,
        block: "'stored'",
        replace: { 'zeroconf: true': "zeroconf: true, role: 'non-voter'" },
        saveAs: 'monitor.mjs',
        after: `background start monitor
          ${awaitOutput('curl -s 127.0.0.1:7950/readyz', '"ready":false')}
          background stop monitor`,
      },
    ],
  },
  ...(['--zeroconf', '--join'] as const).map(
    (option): Session => ({
      name: `a LAN with ${option}, switched off and on`,
      nodes: 0,
      only: { security: 'plain', placement: 'remote', because: 'it starts the program without --secure' },
      steps: [
        ...[1, 2, 3].map((host) => startOnLan(option, host)),
        {
          page: LAN,
          block: '$ funkctl leader',
          before: awaitOutput('funkctl status', 'Voters: *3: 1 can fail'),
          prints: /^Voters: +3: 1 can fail\n[\da-f]{16}\n$/u,
          after: `funkctl kv put kept yes; for host in 1 2 3; do background stop lan$host; done
          background start lan1; background start lan2; until ${KEY_IS_THERE}; do sleep 0.5; done`,
        },
      ],
    }),
  ),
  {
    name: 'gRPC from grpcurl',
    nodes: 1,
    needs: { conda: 'grpcurl' },
    steps: [
      ...['README.md', GRPC].map(
        (page): Step => ({
          page,
          block: 'grpcurl -plaintext',
          prints: /"leader_id": "n1".*"owner": "n1"/su,
          only: { security: 'plain', because: 'it connects without TLS' },
        }),
      ),
      {
        page: GRPC,
        block: 'grpcurl -cacert',
        prints: /"leader_id": "n1"/u,
        only: { security: 'secured', because: 'it exports a credential' },
      },
    ],
  },
  {
    name: 'gRPC from Python',
    nodes: 3,
    needs: { files: ['/usr/lib/python3/dist-packages/grpc', '/usr/bin/grpc_python_plugin'] },
    only: { security: 'plain', because: 'it connects without TLS' },
    steps: [
      {
        page: GRPC,
        block: 'grpc_tools.protoc',
        // The machine cannot reach a registry, so it uses Debian's packages, which only Debian's Python sees.
        replace: {
          'python3 -m venv': '#',
          'python3 -m grpc_tools.protoc': 'protoc --plugin=protoc-gen-grpc_python=/usr/bin/grpc_python_plugin',
        },
      },
      {
        page: GRPC,
        block: 'pb.LocateKeyRequest',
        saveAs: 'owner.py',
        after: awaitOutput('/usr/bin/python3 owner.py', '^leader: n[123], owner of cart-17: n[123]$'),
      },
      { page: GRPC, block: 'pb.WatchRequest', saveAs: 'watch.py' },
      {
        page: GRPC,
        block: '$ python3 -u watch.py',
        replace: { python3: '/usr/bin/python3' },
        background: 'watch',
        after: `background await watch '^10.0.0.1:7948 shards'; background stop n1 KILL
          background await watch '^10.0.0.1:7948 UNAVAILABLE'
          background await watch '^10.0.0.[23]:7948 leader n[23]'
          background await watch '^10.0.0.[23]:7948 shards .5000, 5000.$'`,
      },
    ],
  },
  {
    name: 'a secured cluster and a lock',
    nodes: 0,
    only: { security: 'secured', placement: 'remote', because: 'it starts the program with --secure' },
    steps: [
      {
        page: TOUR,
        block: 'funknode --secure',
        background: 'first',
        after: `${awaitReady('first')}; until funkctl members; do sleep 0.5; done`,
      },
      ...['second', 'third'].map((name) => ({
        page: TOUR,
        block: '--token fnk1-…',
        replace: { '--token fnk1-…': NEW_TOKEN },
        background: name,
        after: awaitReady(name),
      })),
      {
        page: TOUR,
        block: /^\$ npx --no -- funkctl nodes/u,
        before: awaitOutput('funkctl status', 'Voters: *3'),
        prints: /(?: Voter +alive +\S+\n.*){3}/u,
      },
      { page: TOUR, block: 'shared.lock(', saveAs: 'lock.mjs' },
      {
        page: TOUR,
        block: 'node lock.mjs',
        prints: /^(?:acquired the lock, fencing token \d+\nreleasing the lock\n){2}$/u,
      },
    ],
  },
  {
    name: 'certificates of your own',
    nodes: 0,
    only: { security: 'secured', placement: 'remote', because: 'it starts the program with certificates' },
    env: { FUNKCTL_CA_FILE: 'ca.crt', FUNKCTL_CERT_FILE: 'tls.crt', FUNKCTL_KEY_FILE: 'tls.key' },
    setup: `umask 077; echo '["${OLD_KEY}"]' >gossip.json
      new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes'
      $new -subj /CN=ca -keyout ca.key -out ca.crt
      $new -subj /CN=root -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE \\
        -addext extendedKeyUsage=serverAuth,clientAuth -addext subjectAltName=IP:10.0.0.1,DNS:shop.example`,
    steps: [
      {
        page: 'docs/guides/certificates.md',
        block: '--cert-file tls.crt',
        background: 'own',
        after: `${awaitReady('own')}; funkctl status`,
      },
      { page: 'docs/guides/certificates.md', block: '--server-name', replace: { 'root.': 'tls.' }, prints: /shop/u },
    ],
  },
  {
    name: "Easegress's options",
    nodes: 0,
    only: { security: 'plain', placement: 'remote', because: 'it starts the program with http:// URLs' },
    env: { HOST1: '10.0.0.1', HOST2: '10.0.0.2', HOST3: '10.0.0.3' },
    steps: [
      { page: MIGRATING, block: '--initial-cluster $CLUSTER', background: 'machine-1' },
      {
        page: MIGRATING,
        block: '--initial-cluster $CLUSTER',
        replace: { '"machine-1"': '"machine-2"', ' $HOST1': ' $HOST2', ' http://$HOST1': ' http://$HOST2' },
        background: 'machine-2',
        after: awaitReady('machine-1'),
      },
      {
        page: MIGRATING,
        block: '"secondary"',
        background: 'machine-4',
        after: awaitReady('machine-4'),
      },
      { page: MIGRATING, block: 'get member', prints: /^machine-4 +secondary/mu },
    ],
  },
];

export interface Exclusion extends BlockSelector {
  readonly because: string;
}

/** The blocks that are not run. An empty `block` selects all blocks on the page. */
export const EXCLUDED_BLOCKS: readonly Exclusion[] = [
  {
    page: 'README.md',
    block: 'npm ci && npm start',
    because: 'it needs a checkout; test/smoke.test.ts starts such nodes',
  },
  { page: TOUR, block: '$ npm start', because: 'it needs a checkout; test/smoke.test.ts starts such nodes' },
  {
    page: 'docs/guides/console.md',
    block: 'proxy_pass',
    because: 'test/e2e/management/standard-clients.test.ts runs it',
  },
  {
    page: 'docs/reference/network.md',
    block: 'kv get color',
    because: 'it needs a second machine; test/e2e/security/protected-mode.test.ts runs it',
  },
  { page: 'docs/internals/serf-wire.md', block: 'serf message ', because: 'it is a diagram, not a command' },
  { page: 'docs/internals/testing.md', block: '', because: 'it is for developers, and needs a checkout' },
  {
    page: 'docs/guides/backup-restore.md',
    block: 'staging',
    because: 'test/e2e/recovery/restore-drill.test.ts runs these commands',
  },
  { page: 'docs/guides/backup-restore.md', block: 'unshare', because: 'test/e2e/recovery/rehearsal.test.ts runs it' },
  { page: 'docs/guides/start-and-stop.md', block: 'NestFactory', because: 'it needs a NestJS project' },
  { page: 'docs/guides/workers.md', block: 'pm2 start', because: 'test/install/pm2.test.ts runs these commands' },
  {
    page: 'docs/guides/kubernetes.md',
    block: 'podman build',
    because: 'it needs a container engine and an image registry',
  },
  { page: 'docs/guides/other-languages.md', block: 'kubectl apply', because: 'test/deploy/ runs it on Kubernetes' },
  { page: 'docs/guides/kubernetes.md', block: 'kubectl apply', because: 'test/deploy/ runs it on Kubernetes' },
  { page: 'docs/guides/kubernetes.md', block: 'grpcurl', because: 'test/deploy/ runs it on Kubernetes' },
  {
    page: SERVERS,
    block: 'useradd',
    because: 'it changes the real machine; test/install/ installs the tarball in a project',
  },
];

/** The path prefixes of files in examples/ that no program in the matrix uses. */
export const EXCLUDED_FILES: Readonly<Record<string, string>> = {
  'examples/worker.py': 'test/e2e/applications/python-workers.test.ts runs it',
  'examples/service.py': 'test/e2e/applications/python-service.test.ts runs it',
  'examples/orders/': 'test/e2e/deployments/order-deploys.test.ts runs the service and its tests',
  'examples/deploy/': 'test/deploy/ runs them on systemd, podman and Kubernetes',
};
