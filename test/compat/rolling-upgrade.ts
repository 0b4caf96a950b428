/**
 * Upgrades three voters of a released version one at a time while keys are written and requests are served, and
 * downgrades one of them along the way. Checks that no write is lost or applied twice, no request fails, no shard has
 * two owners, every key keeps its shard, all replicas agree, each entity call takes effect once, and no node exits.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type Random, randomBelow, SeededRandom } from '../../src/base/random.ts';
import { type Credential, connectKv, openClusterReader, readCredential, shardFetch } from '../../src/client.ts';
import type { NodeOptions } from '../../src/index.ts';
import { TEST_SEED } from '../budget.ts';
import { KvLoad } from '../e2e/support/kv-load.ts';
import { type Answer, conflicts } from '../e2e/support/ownership-poll.ts';
import { expectedShard } from '../support/expected-shard.ts';
import { until } from '../support/until.ts';
import type { Build } from './build.ts';
import type { NodeStatusJson } from './data-sets.ts';
import { EtcdGateway } from './etcd-gateway.ts';
import type { Security } from './expiring-data.ts';
import { Findings } from './findings.ts';
import { NodeRun, scratchFolder } from './program-runs.ts';
import { freePort } from '../support/ports.ts';
import { LATEST_RELEASE, OLDEST_PEER, type Release } from './released-build.ts';
import { checkReplicasAgree } from './replica-agreement.ts';

export const UPGRADES: readonly (readonly [Release, Security])[] = [...new Set([OLDEST_PEER, LATEST_RELEASE])].flatMap(
  (release) => [[release, 'plain'] as const, [release, 'secured'] as const],
);

const PROGRAM: string = fileURLToPath(new URL('programs/routed-node.js', import.meta.url));
const SHARDS = 60;
const JOURNALS = 12;
const KEYS: readonly string[] = Array.from({ length: 1_000 }, (_, i) => `key-${i}`);
const NAMES = ['a', 'b', 'c'];
/** The delay between two requests from the same client. */
const PAUSE_MS = 25;
/** How long the cluster runs undisturbed before and after each version change. */
const STEADY_MS = 1_500;

class RoutedNode extends NodeRun {
  servicePort = 0;
  /** The port for etcd clients. */
  clientPort = 0;
  options: NodeOptions = {};

  static async createOne(build: Build, name: string, options: NodeOptions): Promise<RoutedNode> {
    const { ports } = await NodeRun.create(build, name, []);
    const node = new RoutedNode(build, name, [], ports);
    node.servicePort = await freePort();
    node.clientPort = await freePort();
    const endpoints = Object.entries(ports).map(([endpoint, port]) => [`${endpoint}Endpoint`, `127.0.0.1:${port}`]);
    const tag = { 'ep.shop': `127.0.0.1:${node.servicePort}` };
    node.options = {
      ...options,
      tag,
      ...(Object.fromEntries(endpoints) as NodeOptions),
      nodeId: name,
      interface: '127.0.0.1',
    };
    return node;
  }

  protected override command(): string[] {
    const clientEndpoint = `127.0.0.1:${this.clientPort}`;
    const options = { ...this.options, clientEndpoint };
    return [PROGRAM, this.build.root, JSON.stringify(options), String(this.servicePort)];
  }
}

/** Sends requests both directly to the owner, using a client that knows the shard map, and through any running node. */
class ShardRequests {
  readonly answers: Answer[] = [];
  readonly failures: string[] = [];
  readonly #nodes: readonly RoutedNode[];
  readonly #random: Random = new SeededRandom(TEST_SEED);
  readonly #lanes: Promise<void>[];
  /** The node that is currently restarting. Only cluster-aware clients send requests to it. */
  away: RoutedNode | undefined;
  #isOver = false;

  constructor(nodes: readonly RoutedNode[], credentials: Credential | undefined) {
    this.#nodes = nodes;
    this.#lanes = [this.#askOwners(credentials), this.#askAnyNode(), this.#askAnyNode()];
  }

  async end(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#lanes);
  }

  async #askOwners(credentials: Credential | undefined): Promise<void> {
    await using reader = openClusterReader(
      this.#nodes.map(({ management }) => management),
      credentials && { credentials },
    );
    const shop = shardFetch({ source: reader, endpoint: 'shop', waitTimeoutMs: 60_000 });
    while (!this.#isOver) await this.#ask('a client', (path, shard) => shop.fetch(path, { shardOf: () => shard }));
  }

  async #askAnyNode(): Promise<void> {
    while (!this.#isOver) {
      const up = this.#nodes.filter((node) => node !== this.away);
      const node = up[randomBelow(this.#random, up.length)] as RoutedNode;
      await this.#ask(`through ${node.name}`, (path) => fetch(`http://127.0.0.1:${node.servicePort}${path}`));
    }
  }

  async #ask(how: string, request: (path: string, shard: number) => Promise<Response>): Promise<void> {
    const shard = randomBelow(this.#random, SHARDS);
    const sentAt = performance.now();
    try {
      const answer = await request(`/shards/${shard}`, shard);
      const text = await answer.text();
      if (answer.status !== 200) throw new Error(`${answer.status} ${text}`);
      const { node, epoch } = JSON.parse(text) as { readonly node: string; readonly epoch: number };
      this.answers.push({ node, shard, sentAt, receivedAt: performance.now(), owned: true, epoch });
    } catch (error) {
      const { message, cause } = error as Error;
      this.failures.push(`${how}: ${message} ${cause instanceof Error ? cause.message : ''}`);
    }
    await sleep(PAUSE_MS);
  }
}

/** Appends to entities, one call at a time, through any running node. Every other call is nested. */
class EntityCalls {
  readonly failures: string[] = [];
  count = 0;
  readonly #random: Random = new SeededRandom(TEST_SEED + 1);
  readonly #lengths: Map<number, number> = new Map();
  readonly #loop: Promise<void>;
  #nodes: readonly RoutedNode[];
  #call: Promise<void> | undefined;

  constructor(nodes: readonly RoutedNode[]) {
    this.#nodes = nodes;
    this.#loop = this.#run();
  }

  /** Resolves when no other node has a call in progress, because a node that stops rejects its own calls. */
  async callThrough(nodes: readonly RoutedNode[]): Promise<void> {
    this.#nodes = nodes;
    await this.#call;
  }

  async end(): Promise<void> {
    this.#nodes = [];
    await this.#loop;
  }

  async #run(): Promise<void> {
    while (this.#nodes.length > 0) {
      this.#call = this.#append(this.#nodes[randomBelow(this.#random, this.#nodes.length)] as RoutedNode);
      await this.#call;
      await sleep(PAUSE_MS);
    }
  }

  async #append({ name, servicePort }: RoutedNode): Promise<void> {
    const key = randomBelow(this.#random, JOURNALS);
    const length = (this.#lengths.get(key) ?? 0) + 1;
    this.#lengths.set(key, length);
    const via = this.count % 2 === 0 ? '' : `/forwarder-${randomBelow(this.#random, JOURNALS)}`;
    const text = await fetch(`http://127.0.0.1:${servicePort}/journals/${key}${via}`)
      .then((response) => response.text())
      .catch(String);
    if (text !== String(length)) this.failures.push(`call ${length} of entity ${key} through ${name}: ${text}`);
    this.count += 1;
  }
}

export async function checkRollingUpgrade(build: Build, released: Build, security: Security): Promise<Findings> {
  const findings = new Findings(`upgrade from ${released.manifest.version}, ${security}`);
  const config = scratchFolder();
  const nodes = await startReleased(released, security, config);
  const credentials = security === 'secured' ? rootCredential(nodes, config) : undefined;
  const endpoints = nodes.map(({ management }) => management);
  const load = new KvLoad(endpoints, 'upgrade', (at) => connectKv(at, credentials && { credentials }));
  load.begin(2);
  const requests = new ShardRequests(nodes, credentials);
  const calls = new EntityCalls(nodes);
  const [first, second, third] = nodes as [RoutedNode, RoutedNode, RoutedNode];
  const gateways = nodes.map(({ clientPort }) => new EtcdGateway(clientPort, { credential: credentials }));

  let restarts = 0;
  const restart = async (node: RoutedNode, to: Build): Promise<void> => {
    await sleep(STEADY_MS);
    for (const { name, exitCode, log } of nodes)
      findings.holds(`${name} runs`, exitCode === undefined, `exit code ${exitCode}: ${log.slice(-200)}`);
    requests.away = node;
    await calls.callThrough(nodes.filter((other) => other !== node));
    findings.same(`${node.name} stops gracefully`, await node.stop(), 0);
    node.build = to;
    node.start();
    await allVote(nodes);
    requests.away = undefined;
    await calls.callThrough(nodes);
    restarts += 1;
    await checkKeyShards(findings, nodes, credentials);
    await checkReplicasAgree(findings, gateways, `restart-${restarts}`);
  };
  await findings.part('every node is upgraded, and one is downgraded', async () => {
    await checkReplicasAgree(findings, gateways, 'released');
    await checkKeyShards(findings, nodes, credentials);
    await restart(first, build);
    await restart(second, build);
    await restart(second, released);
    await restart(third, build);
    await restart(second, build);
  });

  await calls.end();
  findings.same('entity calls that did not take effect exactly once', calls.failures.slice(0, 5), []);
  findings.holds('entities were called', calls.count > 2 * JOURNALS, calls.count);
  await requests.end();
  const fault = conflicts(requests.answers);
  findings.same('shards with two owners', fault, []);
  findings.same('requests that failed', [...new Set(requests.failures)].slice(0, 5), []);
  findings.holds('requests were served', requests.answers.length > 100, requests.answers.length);
  await findings.part('every write that was answered is there, once', async () => {
    const { acknowledgedWrites, unknown } = await load.end();
    findings.holds('keys were written', acknowledgedWrites > 100, acknowledgedWrites);
    findings.checked += acknowledgedWrites + unknown;
  });
  await Promise.all(nodes.map((node) => node.stop('SIGKILL')));
  return findings;
}

/** The release creates the cluster with its default hash. Every node and a reader must keep using it. */
async function checkKeyShards(
  findings: Findings,
  nodes: readonly RoutedNode[],
  credentials: Credential | undefined,
): Promise<void> {
  const expected = KEYS.map((key) => expectedShard('murmur3', key, SHARDS));
  const moved = (shards: readonly number[]): string[] => KEYS.filter((_, i) => shards[i] !== expected[i]).slice(0, 5);
  for (const node of nodes) {
    const response = await fetch(`http://127.0.0.1:${node.servicePort}/keys/${KEYS.length}`);
    const shards = (await response.json()) as number[] | null;
    if (shards !== null) findings.same(`keys in another shard on ${node.name}`, moved(shards), []);
    findings.same(`${node.name} warns about its hash`, /ignores --shard-hash/.test(node.log), false);
  }
  const endpoints = nodes.map(({ management }) => management);
  await using reader = openClusterReader(endpoints, credentials && { credentials });
  await until('the reader has a shard map', () => reader.shardMap !== undefined);
  findings.same('keys in another shard for a reader', moved(KEYS.map((key) => reader.shardOf(key))), []);
}

function rootCredential(nodes: readonly RoutedNode[], config: string): Credential {
  return readCredential(`${config}/funkctl/${nodes[0]?.options.clusterName}.json`);
}

async function createToken(node: RoutedNode): Promise<string> {
  let token = '';
  // On a busy machine the leader may not respond in time.
  await until('there is a token', async () => {
    token = (await node.ctl(['token', 'create'])).out.trim();
    return token.startsWith('fnk1-');
  });
  return token;
}

/** A secured cluster writes the root credential to `config`. */
async function startReleased(released: Build, security: Security, config: string): Promise<readonly RoutedNode[]> {
  const folder = scratchFolder();
  const common: NodeOptions = { clusterName: `upgrade-${security}-${process.pid}`, shards: SHARDS, voters: 3 };
  const nodes = await Promise.all(
    NAMES.map((name) => RoutedNode.createOne(released, name, { ...common, dataDir: `${folder}/${name}` })),
  );
  for (const node of nodes) {
    node.env = { XDG_CONFIG_HOME: config };
    node.isSecured = security === 'secured';
  }
  let entry: NodeOptions = { bootstrapExpect: 3 };
  if (security === 'secured') {
    const [first] = nodes as [RoutedNode];
    first.options = { ...first.options, secure: true };
    first.start();
    await first.ready();
    entry = { token: await createToken(first) };
  }
  const join = nodes.map(({ gossip }) => gossip).join(',');
  for (const node of nodes) {
    const isRunning = node.options.secure === true;
    node.options = { ...node.options, join, ...(!isRunning && entry) };
    if (!isRunning) node.start();
  }
  await allVote(nodes);
  return nodes;
}

/** Waits until every node is a voter, is Operational and owns shards. */
async function allVote(nodes: readonly RoutedNode[]): Promise<void> {
  for (const node of nodes) {
    await node.ready();
    await until(`${node.name} sees three voters and has its share of the shards`, async () => {
      // On a busy machine, a node may not respond in time.
      const status = await node.json<NodeStatusJson>(['status']).catch(() => undefined);
      return status?.voterCount === NAMES.length && status.shardsOwned === SHARDS / NAMES.length;
    });
  }
}
