/**
 * Collects the HTTP routes, metrics, funkctl JSON keys and exit codes of two running nodes, and the error codes that
 * appear in the built files.
 */
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../support/until.ts';
import type { Build } from '../build.ts';
import { DATA, type NodeStatusJson, unpack } from '../data-sets.ts';
import { EtcdGateway } from '../etcd-gateway.ts';
import { NodeRun, run } from '../program-runs.ts';
import { freePort } from '../../support/ports.ts';
import type { Surface } from './surface.ts';

type Listing = Record<string, string>;

/** Records the type at every path in a value. The elements of a list are merged. */
function addShape(value: unknown, path: string, surface: Listing): void {
  if (Array.isArray(value)) {
    surface[path] = 'list';
    for (const entry of value) addShape(entry, `${path}[]`, surface);
  } else if (typeof value === 'object' && value !== null) {
    surface[path] = 'object';
    for (const [name, below] of Object.entries(value)) addShape(below, `${path}.${name}`, surface);
  } else if (value !== null) surface[path] = typeof value;
  else surface[path] ??= 'null';
}

const ROUTES = ['/', '/status.json', '/metrics', '/metrics/clusterfunk', '/healthz', '/readyz', '/sd'];

async function addRoutes(node: NodeRun, surface: Listing): Promise<void> {
  const typeOf = (answer: Response): string | undefined => answer.headers.get('content-type')?.split(';')[0];
  for (const route of ROUTES) {
    let answer = await fetch(`${node.http}${route}`);
    // A change of leader or shard map briefly makes a node unready.
    await until(`${route} is available`, async () => {
      if (answer.status === 503) answer = await fetch(`${node.http}${route}`);
      return answer.status !== 503;
    });
    surface[`http ${route}`] = `${answer.status} ${typeOf(answer)}`;
    const text = await answer.text();
    if (typeOf(answer) === 'application/json') addShape(JSON.parse(text), `http ${route} json `, surface);
  }
  const open = await fetch(`${node.http}/metrics`, {
    headers: { accept: 'application/openmetrics-text; version=1.0.0' },
  });
  surface['http /metrics as OpenMetrics'] = `${open.status} ${typeOf(open)}`;
  await open.text();
}

/** Every value of these labels is always exported, so that alerts and dashboards can refer to it. */
const WHOLE_SETS = new Set(['state', 'role', 'status', 'queue']);

async function addMetrics(nodes: readonly NodeRun[], { root }: Build, surface: Listing): Promise<void> {
  // Releases before 0.4.0 have the page directly in `docs`.
  const page = join(root, 'docs', 'reference', 'metrics.md');
  const documented = documentedLabels(existsSync(page) ? page : join(root, 'docs', 'metrics.md'));
  for (const route of ['/metrics', '/metrics/clusterfunk']) {
    for (const node of nodes) {
      const text = await (await fetch(`${node.http}${route}`)).text();
      addMetricsOf(text, documented, surface);
    }
  }
}

function documentedLabels(document: string): ReadonlyMap<string, string> {
  const documented = new Map<string, string>();
  if (!existsSync(document)) return documented;
  for (const [, name = '', labels = ''] of readFileSync(document, 'utf8').matchAll(
    /^\| `(\w+)` \| \w+ \| (.*?) \|/gmu,
  )) {
    const names = [...labels.matchAll(/`(\w+)`/gu)].map(([, label]) => label);
    documented.set(name, names.sort().join(', '));
  }
  return documented;
}

function addMetricsOf(text: string, documented: ReadonlyMap<string, string>, surface: Listing): void {
  const types = new Map([...text.matchAll(/^# TYPE (\S+) (\S+)$/gmu)].map(([, name = '', type = '']) => [name, type]));
  const seen = new Map<string, string>();
  for (const [, name = '', labels = ''] of text.matchAll(/^([a-z_][\w:]*)(?:\{(.*)\})? \S+$/gimu)) {
    const family = types.has(name) ? name : name.replace(/_(?:bucket|sum|count)$/u, '');
    const pairs = [...labels.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/gu)].filter(([, label]) => label !== 'le');
    const names = pairs.map(([, label]) => label);
    seen.set(family, names.sort().join(', '));
    for (const [, label = '', value] of pairs) {
      if (WHOLE_SETS.has(label) && types.get(family) === 'gauge') surface[`metric ${family} ${label}="${value}"`] = '';
    }
  }
  for (const [name, type] of types) {
    // The metrics of Node.js itself are not covered by the compatibility guarantee.
    if (name.startsWith('nodejs_') || name.startsWith('process_')) continue;
    surface[`metric ${name}`] = type;
    const labels = seen.get(name) ?? documented.get(name);
    if (labels !== undefined) surface[`metric ${name} labels`] = labels;
  }
}

const COMMANDS = [
  ...['status', 'nodes', 'members', 'endpoints', 'endpoints --format json', 'shards', 'shards show 7'],
  ...['shards plan --without b', 'shards set --replicas 1 --weight a=2 --cost 3=4 --pin 5=a --avoid 6=c --exclude x'],
  ...['shards settings', 'restart-permit acquire --holder compat', 'restart-permit release --holder compat'],
  ...['kv put some value', 'kv get some', 'kv get s --prefix', 'kv cas some other --expect value', 'kv del some'],
  ...['event deploy v1', 'query load --wait 300ms', 'reachability', 'keygen', 'backup FOLDER/some.backup'],
  ...['node add b', 'join GOSSIP', 'drain b', 'undrain b', 'rtt b a'],
  ...['pause --holder compat --reason test --for 1h', 'pause', 'resume --holder compat'],
  ...['role add shop', 'role grant shop readwrite shop/ --prefix', 'role list', 'user list', 'timing', 'step-down'],
];

/** This command's result is not recorded, because it depends on whether the other node is a voter at that moment. */
const STEP_DOWN = 'step-down';

async function addAnswers(node: NodeRun, folder: string, surface: Listing): Promise<void> {
  for (const command of COMMANDS) {
    // Wait for the previous command's changes to settle, which can take a while on a busy machine.
    await node.ready();
    const words = command.replace('GOSSIP', node.gossip).replace('FOLDER', folder).split(' ');
    let { code, out } = await node.ctl(['--json', ...words]);
    // On a busy machine, a lease may expire, and commands that require all leases then fail briefly.
    for (let tries = 1; tries < 30 && code !== 0 && command !== STEP_DOWN; tries += 1) {
      await sleep(500);
      // An overloaded leader also hands its vote to the other node, and a voter cannot be added.
      if (command === 'node add b') words[2] = tries % 2 === 1 ? 'a' : 'b';
      ({ code, out } = await node.ctl(['--json', ...words]));
    }
    if (command === STEP_DOWN) continue;
    const name = command.replace('FOLDER', '');
    surface[`exit funkctl ${name}`] = String(code);
    for (const value of valuesIn(out.trim())) addShape(value, `json funkctl ${name} `, surface);
  }
}

/** Parses either a single JSON value or one value per line. */
function valuesIn(text: string): unknown[] {
  const read = (part: string): unknown[] => {
    try {
      return [JSON.parse(part)];
    } catch {
      return []; // The output is human-readable text.
    }
  };
  const whole = read(text);
  return whole.length > 0 ? whole : text.split('\n').flatMap(read);
}

async function addExitCodes(build: Build, node: NodeRun, folder: string, surface: Listing): Promise<void> {
  writeFileSync(join(folder, 'garbage'), 'this is no backup');
  unpack(join(DATA, 'killed.tar.gz'), folder);
  rmSync(join(folder, 'grace', 'IDENTITY'));
  const silentPort = await freePort();
  const silent = createServer((socket) => socket.on('error', () => socket.destroy())).listen(silentPort, '127.0.0.1');
  await once(silent, 'listening');
  const loopback = '--interface 127.0.0.1 --cluster-name compat-codes';
  const grace = `--interface 127.0.0.1 --cluster-name compat-killed --node-id grace --data-dir ${join(folder, 'grace')}`;
  const cases: readonly (readonly [what: string, program: 'funknode' | 'funkctl', args: string])[] = [
    ['funknode: an unknown flag', 'funknode', '--no-such-flag'],
    ['funknode: an unknown command', 'funknode', 'no-such-command'],
    ['funknode: a bad value', 'funknode', `${loopback} --voters 4`],
    ['funknode: no way to a cluster', 'funknode', `${loopback} --data-dir ${join(folder, 'damaged')}`],
    ['funknode: a folder that another node has', 'funknode', `${loopback} --bootstrap --data-dir ${join(folder, 'a')}`],
    [
      'funknode: a port that is taken',
      'funknode',
      `${loopback} --bootstrap --in-memory --http-endpoint 127.0.0.1:${node.ports.http}`,
    ],
    ['funknode: damaged data', 'funknode', grace],
    ['funknode recover rejoin without --yes', 'funknode', `recover rejoin ${join(folder, 'grace')}`],
    ['funknode backup verify of garbage', 'funknode', `backup verify ${join(folder, 'garbage')}`],
    ['funknode --version', 'funknode', '--version'],
    ['funkctl: refused', 'funkctl', `--endpoint ${node.management} node rm nobody-of-this-name`],
    ['funkctl: a key that is not there', 'funkctl', `--endpoint ${node.management} kv get nothing`],
    ['funkctl: not as expected', 'funkctl', `--endpoint ${node.management} kv cas fresh value --expect other`],
    ['funkctl: an unknown flag', 'funkctl', '--no-such-flag'],
    ['funkctl: nobody there', 'funkctl', `--endpoint 127.0.0.1:${await freePort()} status`],
    ['funkctl: no answer', 'funkctl', `--endpoint 127.0.0.1:${silentPort} --timeout 700ms status`],
  ];
  const left = [...cases];
  const worker = async (): Promise<void> => {
    for (let next = left.shift(); next !== undefined; next = left.shift()) {
      const [what, program, args] = next;
      const { code } = await run(build[program], args.split(' '));
      surface[`exit ${what}`] = String(code);
    }
  };
  await Promise.all([worker(), worker()]);
  await node.ready();
  const { code } = await run(build.funkctl, ['status'], { env: { FUNKCTL_ENDPOINT: node.management } });
  surface['exit funkctl: the endpoint by FUNKCTL_ENDPOINT'] = String(code);
  silent.close();
}

/** Requests for etcd's JSON gateway, with paths relative to `/v3/`. */
const GATEWAY_CALLS: readonly (readonly [path: string, body: object])[] = [
  ['lease/grant', { ID: 7, TTL: 3_600 }],
  ['kv/put', { key: 'YQ==', value: 'MQ==', lease: 7 }],
  ['kv/range', { key: 'YQ==' }],
  ['kv/txn', { success: [{ request_put: { key: 'Yg==', value: 'Mg==' } }, { request_range: { key: 'YQ==' } }] }],
  ['kv/deleterange', { key: 'Yg==', prev_kv: true }],
  ['lease/timetolive', { ID: 7, keys: true }],
  ['lease/leases', {}],
  ['lock/lock', { name: 'bG9jaw==', lease: 7 }],
  ['election/campaign', { name: 'bGVhZA==', value: 'YQ==', lease: 7 }],
  ['election/leader', { name: 'bGVhZA==' }],
  ['lease/revoke', { ID: 7 }],
  ['auth/role/list', {}],
  ['maintenance/status', {}],
  ['maintenance/alarm', {}],
];

async function addGateway(port: number, surface: Listing): Promise<void> {
  const gateway = new EtcdGateway(port);
  for (const [path, body] of GATEWAY_CALLS) {
    let response = await gateway.post(path, body);
    await until(`${path} finds a leader`, async () => {
      if (response.status === 503) response = await gateway.post(path, body);
      return response.status !== 503;
    });
    surface[`etcd /v3/${path}`] = String(response.status);
    addShape(JSON.parse(response.text), `etcd /v3/${path} json `, surface);
  }
  // The field is omitted when it is false, which depends on which of the two nodes is currently the leader.
  delete surface['etcd /v3/maintenance/status json .isLearner'];
  for (const route of ['/version', '/health']) {
    const response = await fetch(`http://127.0.0.1:${port}${route}`);
    addShape(await response.json(), `etcd ${route} json `, surface);
  }
  const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  for (const [, name, type = ''] of metrics.matchAll(/^# TYPE ((?:etcd|grpc)_\S+) (\S+)$/gmu))
    surface[`etcd metric ${name}`] = type;
}

export function readErrorCodes({ root }: Build): Surface {
  const surface: Listing = {};
  for (const folder of ['src', 'cmd'].map((name) => join(root, 'dist', name))) {
    for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
      if (!name.endsWith('.js')) continue;
      for (const [, code] of readFileSync(join(folder, name), 'utf8').matchAll(/['"](FUNK_[A-Z_]+)['"]/gu))
        surface[`error code ${code}`] = '';
    }
  }
  return surface;
}

export async function readLiveSurface(build: Build, folder: string): Promise<Surface> {
  const surface: Listing = {};
  const common = ['--cluster-name', 'compat-surface', '--shards', '100', '--tag', 'zone=z'];
  const a = await NodeRun.create(build, 'a', [...common, '--data-dir', join(folder, 'a'), '--bootstrap']);
  const clientPort = await freePort();
  a.start(['--client-endpoint', `127.0.0.1:${clientPort}`]);
  await a.ready();
  const b = await NodeRun.create(build, 'b', [...common, '--in-memory', '--join', a.gossip]);
  b.start();
  await b.ready();
  await until('both own shards', async () => (await a.json<NodeStatusJson>(['status'])).shardsOwned < 100);
  await addAnswers(a, folder, surface);
  await a.ready();
  await addRoutes(a, surface);
  await addMetrics([a, b], build, surface);
  await addGateway(clientPort, surface);
  await addExitCodes(build, a, folder, surface);
  surface['exit funknode: SIGTERM'] = String(await b.stop('SIGTERM'));
  surface['exit funknode: SIGINT'] = String(await a.stop('SIGINT'));
  return surface;
}
