/**
 * Kills, pauses and partitions the members of a real store and its clients, and then checks the clients' histories. One
 * of the clients runs an earlier release, and its workers share a queue with the others. A member can also be a client
 * that embeds its node.
 */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { secretCredentials } from '../../src/client.ts';
import { coordination, type StoreAddress } from '../../src/recipes.ts';
import { OLDEST_PEER, releasedBuildOrSkip } from '../compat/released-build.ts';
import { freshClusterName, Scratch } from '../e2e/support/node-process.ts';
import { SeverableProxy } from '../e2e/support/severable-proxy.ts';
import { issueCertificate, type TlsFiles } from '../peers/etcd-members.ts';
import { pause, PeerProcess, skipWithout } from '../peers/peer.ts';
import { freePort } from '../support/ports.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';

const WAIT_MS = 90_000;

/** A process that can be killed, paused, and cut off at its proxies. */
class Victim {
  process: PeerProcess;
  readonly #words: readonly [string, ...string[]];
  readonly #proxies: readonly SeverableProxy[];

  constructor(words: readonly [string, ...string[]], proxies: readonly SeverableProxy[]) {
    this.#words = words;
    this.#proxies = proxies;
    this.process = this.#start();
  }

  /** Some faults are shorter than a client's lease, and some are longer. */
  async suffer(fault: 'kill' | 'pause' | 'partition'): Promise<void> {
    await pause(randomInt(500));
    assert.equal(this.process.hasEnded, false, this.process.lines.slice(-20).join('\n'));
    if (fault === 'kill') await this.process.stop();
    else if (fault === 'pause') this.process.signal('SIGSTOP');
    else for (const proxy of this.#proxies) proxy.cut();
    await pause(randomInt(600, 4_500));
    if (fault === 'kill') this.process = this.#start();
    else if (fault === 'pause') this.process.signal('SIGCONT');
    else for (const proxy of this.#proxies) proxy.mend();
  }

  async stop(): Promise<void> {
    await this.process.stop();
    for (const proxy of this.#proxies) await proxy[Symbol.asyncDispose]();
  }

  #start(): PeerProcess {
    return new PeerProcess(this.#words[0], this.#words.slice(1));
  }
}

const local = (port: number): string => `127.0.0.1:${port}`;

interface Setup {
  readonly store: 'funknode' | 'etcd' | 'embedded';
  /** funknode is secured with a secret, and etcd with client certificates. */
  readonly isSecured: boolean;
  readonly folder: string;
}

const SECRET = 'kX3vQ9mB7tLw2ZpR8nYc4HdF6sJg1AeU5oNi0TxVbCq=';

function tlsFiles({ folder }: Setup): TlsFiles {
  return { ca: join(folder, 'ca.pem'), cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') };
}

function addressOf(setup: Setup, ports: readonly number[]): StoreAddress {
  if (setup.store !== 'etcd' || !setup.isSecured) return { endpoints: ports.map(local) };
  const { ca: caFile, cert: certFile, key: keyFile } = tlsFiles(setup);
  return { endpoints: ports.map((port) => `https://${local(port)}`), caFile, certFile, keyFile };
}

function nodeWords({ store, isSecured }: Setup): [string, ...string[]] {
  return ['env', ...(isSecured && store !== 'etcd' ? [`FUNKNODE_SECRET=${SECRET}`] : []), process.execPath];
}

/** Returns the command of a client, which the program in `root` runs. */
function clientWords(setup: Setup, root: string, source: object): [string, ...string[]] {
  const program = join(ROOT, 'dist/test/recipes/programs/checked-client.js');
  const recipes = pathToFileURL(join(root, 'dist/src/recipes.js')).href;
  return [...nodeWords(setup), program, recipes, join(setup.folder, 'history'), JSON.stringify(source)];
}

/** A member's proxy carries the connections that its peers open to it. */
async function startStore(setup: Setup): Promise<{ ports: number[]; members: Victim[] }> {
  const { store, isSecured, folder } = setup;
  const tls = tlsFiles(setup);
  if (store === 'etcd' && isSecured) await issueCertificate(tls, 'recipes');
  const places = [];
  for (const name of ['m1', 'm2', 'm3']) {
    const client = await freePort();
    const peer = await freePort();
    const gossip = await freePort();
    places.push({ name, client, peer, gossip, proxy: await SeverableProxy.to(peer) });
  }
  const cluster = freshClusterName();
  const peerUrls = places.map(({ name, proxy }) => `${name}=http://${local(proxy.port)}`).join();
  const seeds = places.map(({ gossip }) => local(gossip)).join();
  const members = places.map(({ name, client, peer, gossip, proxy }) => {
    if (store === 'embedded') {
      const options = {
        ...{ nodeId: name, clusterName: cluster, interface: '127.0.0.1', bootstrapExpect: 3, join: seeds.split(',') },
        ...{ serfEndpoint: local(gossip), clientEndpoint: local(client), dataDir: join(folder, name) },
        ...{ raftEndpoint: local(peer), raftEndpointAdvertise: local(proxy.port) },
      };
      return new Victim(clientWords(setup, ROOT, options), [proxy]);
    }
    const clientUrl = `${isSecured ? 'https' : 'http'}://${local(client)}`;
    const etcd: [string, ...string[]] = [
      'etcd',
      ...['--name', name, '--initial-cluster', peerUrls, '--listen-peer-urls', `http://${local(peer)}`],
      ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
      ...(isSecured
        ? ['--client-cert-auth', '--trusted-ca-file', tls.ca, '--cert-file', tls.cert, '--key-file', tls.key]
        : []),
      ...['--initial-advertise-peer-urls', `http://${local(proxy.port)}`],
    ];
    const funknode: [string, ...string[]] = [
      ...nodeWords(setup),
      join(ROOT, 'dist/cmd/funknode/start.js'),
      ...['--node-id', name, '--cluster-name', cluster, '--interface', '127.0.0.1', '--bootstrap-expect', '3'],
      ...['--join', seeds, '--serf-endpoint', local(gossip), '--client-endpoint', local(client)],
      ...['--raft-endpoint', local(peer), '--raft-endpoint-advertise', local(proxy.port)],
    ];
    return new Victim([...{ etcd, funknode }[store], '--data-dir', join(folder, name)], [proxy]);
  });
  return { ports: places.map(({ client }) => client), members };
}

type History = (kind: string) => string[][];

function checkQueue(history: History): void {
  const finished = new Set(history('finished').map(([text]) => text));
  assert.deepEqual(
    history('put').filter(([text]) => !finished.has(text)),
    [],
    'items were lost',
  );
  const done = new Map(history('done').map(([text, token, at]) => [text, { token: Number(token), at: Number(at) }]));
  assert.equal(done.size, history('done').length, 'an item was done twice');
  const removed = new Map(history('removed').map(([text, at]) => [text, Number(at)]));
  assert.ok(removed.size > 0, 'no item was removed');
  for (const [text, token, heldAt] of history('delivered')) {
    const removedAt = removed.get(text);
    assert.ok(!removedAt || (!done.has(text) && Number(heldAt) <= removedAt), `${text} ran although it was removed`);
    const end = done.get(text);
    assert.ok(!end || (Number(token) <= end.token && Number(heldAt) <= end.at), `${text} was delivered after done()`);
  }
}

function checkLocks(history: History): void {
  const previous = new Map<string | undefined, { readonly token: number; readonly to: number }>();
  for (const [name, ...numbers] of history('held').sort((a, b) => Number(a[2]) - Number(b[2]))) {
    const [token = 0, from = 0, to = 0] = numbers.map(Number);
    const before = previous.get(name) ?? { token: 0, to: 0 };
    assert.ok(token > before.token && from >= before.to, `${name} was held with ${before.token} and ${token}`);
    previous.set(name, { token, to });
  }
}

async function run(t: TestContext, store: Setup['store'], isSecured: boolean): Promise<void> {
  const released = releasedBuildOrSkip(t, OLDEST_PEER);
  if (released === undefined) return;
  await using scratch = new Scratch();
  const setup: Setup = { store, isSecured, folder: scratch.directory };
  const file = join(scratch.directory, 'history');
  writeFileSync(file, '');
  const history: History = (wanted) =>
    [...readFileSync(file, 'utf8').matchAll(new RegExp(`^${wanted} (.*)\n`, 'gm'))].map(([, rest = '']) =>
      rest.split(' '),
    );
  const totals = (): number[] => ['done', 'held', 'count'].map((one) => history(one).length);
  const { ports, members } = await startStore(setup);
  const remote: Victim[] = [];
  const clients: Victim[] = store === 'embedded' ? [...members] : [];
  const roots = store === 'embedded' ? [released.root] : [ROOT, ROOT, released.root];
  const progress = async (): Promise<void> => {
    const before = totals();
    const hasStarted = ({ process }: Victim): boolean => history('started').flat().includes(`${process.pid}`);
    const hasGrown = (): boolean => totals().every((total, at) => total > (before[at] as number) + 20);
    await until(
      'all recipes make progress',
      () => (clients.every(hasStarted) && hasGrown()) || `${before} to ${totals()}`,
      WAIT_MS,
    );
  };
  try {
    for (const root of roots) {
      const proxies = await Promise.all(ports.map((port) => SeverableProxy.to(port)));
      const address = addressOf(
        setup,
        proxies.map(({ port }) => port),
      );
      remote.push(new Victim(clientWords(setup, root, address), proxies));
    }
    clients.push(...remote);
    await progress();
    for (const fault of ['kill', 'pause', 'partition'] as const)
      for (const [at, member] of members.entries()) {
        await Promise.all([member.suffer(fault), remote[at]?.suffer(fault)]);
        await progress();
      }
    for (const client of clients) client.process.signal('SIGUSR2');
    await until('the producers stop', () => history('stopped').length === clients.length || 'not yet', WAIT_MS);
    const credentials = isSecured && store !== 'etcd' ? { credentials: secretCredentials(SECRET) } : {};
    await using shared = coordination(addressOf(setup, ports), { namespace: 'checked', ...credentials });
    const counts = async (): Promise<string> => Object.values(await shared.queue('jobs').counts()).join();
    await until('the queue is empty', () => counts().then((text) => text === '0,0,0,0' || text, String), WAIT_MS);
  } finally {
    await Promise.all([...remote, ...members].map((victim) => victim.stop()));
  }
  assert.deepEqual(history('error'), []);
  checkQueue(history);
  const versions = new Set(history('finished').map(([, version]) => version));
  assert.equal(versions.size, 2, 'not all versions have finished items');
  checkLocks(history);
  assert.equal(new Set(history('count').flat()).size, history('count').length, 'a counter value was repeated');
  t.diagnostic(`items, locks and counter values: ${totals().join(', ')}`);
}

for (const store of ['funknode', 'embedded', 'etcd'] as const)
  for (const isSecured of [false, true])
    it(
      `recipes shared with ${OLDEST_PEER} keep their guarantees under faults: ${store}, ${isSecured ? 'secured' : 'plain'}`,
      { skip: store === 'etcd' && (skipWithout('etcd') || skipWithout('openssl')) },
      (t) => run(t, store, isSecured),
    );
