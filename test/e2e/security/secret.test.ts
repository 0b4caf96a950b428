/** A cluster with a secret: its clients, strangers, tokens, removals, and the procedures in the security guide. */
import assert from 'node:assert/strict';
import { randomBytes, X509Certificate } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import {
  connectKv,
  connectManagement,
  logIn,
  type ManagementClient,
  openClusterReader,
  ownShards,
  secretCredentials,
} from '../../../src/client.ts';
import { type Endpoint, FunkNode, formatEndpoint, type Logger, type NodeOptions } from '../../../src/index.ts';
import { coordination } from '../../../src/recipes.ts';
import { freePort } from '../../support/ports.ts';
import { itInSoak } from '../../support/soak-only.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, freshClusterName, Scratch } from '../support/node-process.ts';
import { funkctl, funknode } from '../support/program-runs.ts';
import { addressOf } from './support/secured-cluster.ts';

const CALL = { timeoutMs: E2E_TIMEOUT_MS };
process.env['XDG_CONFIG_HOME'] = tempDir('credentials');
const MANAGEMENT = 'clusterfunk.management';
const IDS = ['n1', 'n2', 'n3'];
const newSecret = (): string => randomBytes(32).toString('base64');

function setVariable(test: TestContext, name: string, value: string): void {
  process.env[name] = value;
  test.after(() => delete process.env[name]);
}

/** Nodes in this process, which keep their directories and gossip ports across restarts. */
class Cluster implements AsyncDisposable {
  readonly logged: string[] = [];
  readonly #name = freshClusterName();
  readonly #directory = tempDir('secret');
  readonly #addresses: Map<string, string> = new Map();
  readonly #nodes: Map<string, FunkNode> = new Map();

  async create(options: NodeOptions): Promise<void> {
    for (const id of IDS) this.#addresses.set(id, `127.0.0.1:${await freePort()}`);
    await Promise.all(IDS.map((id) => this.restart(id, { ...options, bootstrapExpect: 3, minVoters: 3 })));
    await this.untilVoting();
  }

  async untilVoting(): Promise<void> {
    const isVoting = (id: string): boolean =>
      this.node(id).state === 'Operational' &&
      this.node(id).view().configuration.voters.length === 3 &&
      IDS.every((other) =>
        this.node(id)
          .view()
          .members.some(({ name, status }) => name === other && status === 'alive'),
      );
    await until('three nodes vote', () => IDS.every(isVoting), E2E_TIMEOUT_MS);
  }

  node(id: string): FunkNode {
    return this.#nodes.get(id) as FunkNode;
  }

  async restart(nodeId: string, options: NodeOptions): Promise<FunkNode> {
    await this.#nodes.get(nodeId)?.stop();
    const logger: Logger = {
      log: (_level, _event, fields) => void this.logged.push(`${nodeId}: ${String(fields?.['text'])}`),
      child: () => logger,
    };
    const own = { nodeId, dataDir: join(this.#directory, nodeId), serfEndpoint: this.#addresses.get(nodeId) };
    const shared = { clusterName: this.#name, interface: '127.0.0.1', join: [...this.#addresses.values()] };
    const node = new FunkNode(
      { ...shared, ...own, thread: 'caller', replacementTimeout: 5_000, ...options },
      { logger },
    );
    this.#nodes.set(nodeId, node);
    await node.start();
    return node;
  }

  /** Restarts one node at a time. Each must be able to write before the next one stops. */
  async roll(options: NodeOptions): Promise<void> {
    for (const id of IDS) {
      const node = await this.restart(id, { ...options, minVoters: 3 });
      await this.untilVoting();
      await node.kv.put('last', id);
    }
  }

  async admin(secret: string, id = 'n1'): Promise<ManagementClient> {
    return await connectManagement(addressOf(this.node(id), MANAGEMENT), { credentials: secretCredentials(secret) });
  }

  untilLogged(pattern: RegExp): Promise<void> {
    const isLogged = (): boolean | string => this.logged.some((text) => pattern.test(text)) || this.logged.join('\n');
    return until(String(pattern), isLogged, E2E_TIMEOUT_MS);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#nodes.values()].map((node) => node.stop()));
  }
}

async function assertRemovalRevokes(admin: ManagementClient, node: FunkNode): Promise<void> {
  const { ca: authorities = [], cert: certificate = '', key = '' } = node.tls ?? {};
  const useCertificate = async (): Promise<unknown> => {
    using client = await connectManagement(admin.address, { credentials: { authorities, certificate, key } });
    return await client.status();
  };
  await useCertificate();
  await admin.removeNode(node.id);
  const isRejected = (): Promise<boolean> =>
    useCertificate().then(
      () => false,
      (error: Error) => /removed/.test(error.message),
    );
  await until('the certificate is rejected', isRejected, E2E_TIMEOUT_MS);
}

it('the program, funkctl and every client read the variable, and handlers do not get it', async (test) => {
  await using scratch = new Scratch();
  const secret = newSecret();
  setVariable(test, 'FUNKNODE_SECRET', secret);
  const seen = join(scratch.directory, 'environment');
  const handler = `env > ${seen}.tmp && mv ${seen}.tmp ${seen}`;
  const args = ['--bootstrap', '--log-level', 'trace', '--event-handler', handler];
  const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args });
  await node.waitForState('Operational');
  const address = await node.endpoint('ep.clusterfunk.management');

  await using kv = connectKv(address);
  await kv.put('order', 'paid');
  await using reader = openClusterReader(address);
  await reader.ready();
  await using shared = coordination(await node.endpoint('ep.client'), { namespace: 'shop' });
  assert.equal(await shared.counter('orders').add(2), 2);
  await using _attached = await ownShards(address);
  assert.equal((await (await node.client()).whoAmI()).user, 'root');
  assert.match((await funkctl(node, 'kv', 'get', 'order')).stdout, /^paid$/m);
  assert.match((await funkctl(node, 'certificate', 'rotate-ca')).stderr, /Changing the secret/);
  assert.match((await funkctl(node, 'keys', 'install', newSecret())).stderr, /Changing the secret/);

  await funkctl(node, 'certificate', scratch.directory);
  const exported = new X509Certificate(readFileSync(join(scratch.directory, 'tls.crt')));
  assert.equal(Math.round((Date.parse(exported.validTo) - Date.now()) / 86_400_000), 90);

  await until('the handler has run', () => existsSync(seen), E2E_TIMEOUT_MS);
  const settings = [(await funknode('config')).stdout, (await funknode('config', '--json')).stdout];
  assert.match(settings.join(), /^secret +\(hidden\) +FUNKNODE_SECRET$/m);
  for (const text of [readFileSync(seen, 'utf8'), node.output, ...settings]) assert.ok(!text.includes(secret));

  process.env['FUNKNODE_SECRET'] = newSecret();
  assert.match((await funkctl(node, 'status')).stderr, /does not use this client's secret/);
  process.env['FUNKNODE_SECRET'] = '';
  assert.match((await funknode('config')).stderr, /FUNKNODE_SECRET: .*is empty/);
  assert.equal((await funkctl(node, 'status')).code, 2);
  delete process.env['FUNKNODE_SECRET'];
  assert.match((await funkctl(node, 'status')).stderr, /you have no credential: set FUNKNODE_SECRET/);
  assert.match((await funknode('config', '--secret', secret)).stderr, /--secret: other users can see flags/);
  writeFileSync(join(scratch.directory, 'secret'), `\ufeff${secret}\r\n`);
  setVariable(test, 'FUNKNODE_SECRET_FILE', join(scratch.directory, 'secret'));
  assert.equal((await funkctl(node, 'status')).code, 0);
});

it('a client with a secret does not fall back to plaintext', async () => {
  await using cluster = new Cluster();
  await cluster.restart('n1', { bootstrap: true });
  await assert.rejects(cluster.admin(newSecret()), /An unsecured node does the same .* unset FUNKNODE_SECRET/);
});

it('admits every role and tokens, but no node with another secret or none', async () => {
  await using cluster = new Cluster();
  const secret = newSecret();
  await cluster.create({ secret });
  await cluster.restart('other', { secret: newSecret() });
  await cluster.restart('plain', {});
  for (const role of ['non-voter', 'non-member'] as const) {
    const node = await cluster.restart(role, { secret, role, dataDir: undefined });
    await node.ready(CALL);
    await node.kv.put('last', role);
  }

  // Each node has its own certificate for the CA, so the tokens are used at another node than the one that made them.
  using admin = await cluster.admin(secret, cluster.node('n1').view().leader);
  const follower = cluster.node(IDS.find((id) => id !== cluster.node(id).view().leader) as string);
  const login = await admin.createToken({ user: 'ann', roles: ['funknode-read'] });
  const credentials = await logIn(addressOf(follower, MANAGEMENT), login.token);
  using ann = await connectManagement(admin.address, { credentials });
  assert.deepEqual(await ann.whoAmI().then(({ user, rights }) => [user, rights]), ['ann', ['read']]);
  const { token } = await admin.createToken({ nodeRole: 'non-voter' });
  await cluster.restart('guest', { token, role: 'non-voter', join: addressOf(follower, 'serf') });
  await (await cluster.restart('guest', { role: 'non-voter' })).ready(CALL);

  await cluster.untilLogged(/^other: .*the secrets or gossip keys differ/);
  await cluster.untilLogged(/^plain: .*the peer encrypts gossip/);
  const namesAt = (id: string): string[] =>
    cluster
      .node(id)
      .view()
      .members.map(({ name }) => name);
  assert.deepEqual([namesAt('other'), namesAt('plain')], [['other'], ['plain']]);
  assert.deepEqual(namesAt('n1').sort(), ['guest', ...IDS, 'non-member', 'non-voter']);
});

itInSoak('a removed node stays rejected after a restart, until it is readmitted', async () => {
  await using cluster = new Cluster();
  const secret = newSecret();
  await cluster.create({ secret });
  await (await cluster.restart('n4', { secret })).ready(CALL);
  using admin = await cluster.admin(secret);
  await admin.removeNode('n4');
  const { tls } = await cluster.restart('n4', { secret });
  await cluster.untilLogged(/^n4: .* rejected this node/);
  assert.equal(cluster.node('n4').tls?.cert, tls?.cert);
  await admin.addNode('n4');
  await cluster.node('n4').ready(CALL);
});

itInSoak("a machine with an empty disk takes a removed node's ID, and can be removed in turn", async () => {
  await using cluster = new Cluster();
  const secret = newSecret();
  await cluster.create({ secret });
  using admin = await cluster.admin(secret);
  for (const disk of ['first', 'second']) {
    const node = await cluster.restart('n4', { secret, dataDir: tempDir(disk) });
    await node.ready(CALL);
    await assertRemovalRevokes(admin, node);
  }
});

itInSoak(
  'a node can be removed from a cluster with an older revision than its certificate, as after a restore',
  async () => {
    const secret = newSecret();
    const options = { secret, role: 'non-voter', dataDir: tempDir('kept') } as const;
    for (const tokens of [10, 0]) {
      await using cluster = new Cluster();
      await cluster.create({ secret });
      using admin = await cluster.admin(secret);
      for (let count = 0; count < tokens; count++) await admin.createToken({ nodeRole: 'non-voter' });
      // A restarted voter announces the current revision.
      if (tokens > 0) await cluster.roll({ secret });
      const node = await cluster.restart('n4', options);
      await node.ready(CALL);
      const isFromLaterRevision = (): boolean =>
        Number(/\/n4\/(\d+)/.exec(new X509Certificate(node.tls?.cert ?? '').subjectAltName ?? '')?.[1]) >= 10;
      if (tokens === 0) {
        await until('the certificate is renewed', () => !isFromLaterRevision(), E2E_TIMEOUT_MS);
        await assertRemovalRevokes(admin, node);
      } else await until('the certificate has the revision', isFromLaterRevision, E2E_TIMEOUT_MS);
    }
  },
);

itInSoak('the secret changes in three rolling restarts, after which the old one gives no access', async () => {
  await using cluster = new Cluster();
  const [old, next] = [newSecret(), newSecret()];
  await cluster.create({ secret: old });
  await cluster.roll({ secret: `${old},${next}` });
  await cluster.roll({ secret: `${next},${old}` });
  using during = await cluster.admin(`${old},${next}`);
  assert.equal((await during.whoAmI()).user, 'root');
  await cluster.roll({ secret: next });
  using after = await cluster.admin(next);
  assert.equal((await after.whoAmI()).user, 'root');
  await assert.rejects(cluster.admin(old), /does not use this client's secret/);
  // This client trusts the nodes, but presents a certificate from the old secret.
  const outdated = async (): Promise<unknown> => {
    using client = await cluster.admin(`${old},${next}`);
    return await client.status();
  };
  await assert.rejects(outdated(), { status: 'UNAUTHENTICATED' });
  await assert.rejects(cluster.restart('n1', {}), /a cluster with a secret, which this node needs at every start/);
});

itInSoak('a cluster is secured, and its secret is replaced, by stopping all nodes', async () => {
  await using cluster = new Cluster();
  await cluster.create({});
  await cluster.node('n1').kv.put('order', 'paid');
  const [old, next] = [newSecret(), newSecret()];
  for (const secret of [old, next]) {
    await Promise.all(IDS.map((id) => cluster.node(id).stop()));
    await Promise.all(IDS.map((id) => cluster.restart(id, { secret, minVoters: 3 })));
    await cluster.untilVoting();
    const address = addressOf(cluster.node('n2'), MANAGEMENT);
    await using kv = connectKv(address, { credentials: secretCredentials(secret) });
    assert.equal((await kv.get('order'))?.text, 'paid');
    await using plain = connectKv(address);
    await assert.rejects(plain.put('order', 'lost'));
  }
  await assert.rejects(cluster.admin(old), /does not use this client's secret/);
});

it('secures a running cluster, including a node that has no data', async () => {
  await using cluster = new Cluster();
  const secret = newSecret();
  await cluster.create({});
  const options = { secret, plainConnections: 'sent' } as const;
  await (await cluster.restart('new', { ...options, role: 'non-voter', dataDir: undefined })).ready(CALL);
  await cluster.roll(options);
  await using plain = connectKv(addressOf(cluster.node('n2'), MANAGEMENT));
  await plain.put('last', 'plain');
  using admin = await cluster.admin(secret);
  await until('all nodes are ready', () => admin.finishSecuring().then(() => true, String), E2E_TIMEOUT_MS);
  await cluster.untilLogged(/the cluster is secured: anyone who has its secret/);
  await assert.rejects(plain.put('last', 'plain'));
  await cluster.roll({ secret });
});

it('does not replace the certificates of a cluster that was secured without a secret', async () => {
  await using cluster = new Cluster();
  await (await cluster.restart('n1', { secure: true })).ready(CALL);
  await assert.rejects(cluster.restart('n1', { secret: newSecret() }), /was secured without a secret/);
  await (await cluster.restart('n1', {})).ready(CALL);
});

/** Starts a node that creates its own cluster, and resolves once that is secured. */
async function startAlone(options: NodeOptions): Promise<FunkNode> {
  const events = new Set<string>();
  const logger: Logger = { log: (_level, event) => void events.add(event), child: () => logger };
  const own = { interface: '127.0.0.1', bootstrap: true, dataDir: tempDir('alone') };
  const node = new FunkNode({ ...own, ...options }, { logger });
  await node.start();
  await until('the cluster is secured', () => events.has('secured'), E2E_TIMEOUT_MS);
  return node;
}

async function joinAndDissolve(node: FunkNode, into: FunkNode): Promise<void> {
  await node.handle.join(into.view().members.map(({ address }) => address));
  const hasMoved = (): boolean => node.view().clusterId === into.view().clusterId && node.state === 'Operational';
  await until('the empty cluster has dissolved', hasMoved, E2E_TIMEOUT_MS);
}

itInSoak(
  'a cluster that has only its root user dissolves, even if the other has removed a node with its ID',
  async () => {
    const options = { clusterName: freshClusterName(), secret: newSecret() };
    await using kept = await startAlone(options);
    await kept.kv.put('order', 'paid', CALL);
    for (let round = 0; round < 2; round++) {
      await using empty = await startAlone({ ...options, nodeId: 'spare' });
      await joinAndDissolve(empty, kept);
      assert.equal((await empty.kv.get('order', CALL))?.text, 'paid');
      await kept.handle.removeNode(empty.id);
    }
  },
);

it('a client names a secret that is missing, wrong, or not needed', async () => {
  await using secured = await startAlone({ clusterName: freshClusterName(), secret: newSecret() });
  await using plain = new FunkNode({
    clusterName: freshClusterName(),
    interface: '127.0.0.1',
    bootstrap: true,
    inMemory: true,
  });
  await plain.start();
  const other = { credentials: secretCredentials(newSecret()) };
  const cases = [
    [secured, {}, /set FUNKNODE_SECRET/],
    [secured, other, /does not use this client's secret/],
    [plain, other, /unset FUNKNODE_SECRET/],
  ] as const;
  const checks = cases.map(async ([node, options, cause]) => {
    const at = (name: string): string => formatEndpoint(node.endpoints(name).get(node.id) as Endpoint);
    await using kv = connectKv(at(MANAGEMENT), options);
    await assert.rejects(kv.get('order', { timeoutMs: 5_000 }), cause);
    await using shared = coordination(at('client'), { namespace: 'shop', ...options });
    await assert.rejects(shared.counter('orders').add(1), cause);
  });
  await Promise.all(checks);
});
