/**
 * Tests that every client follows a host name. The name's addresses are loopback addresses with a relay to a real node,
 * and the lookup function is replaced. An address that has vanished accepts connections but never responds, which a
 * gRPC channel cannot tell from one that drops packets.
 */
// Command: npm run test:real
import assert from 'node:assert/strict';
import dns from 'node:dns';
import { once } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { after, before, describe, it, mock } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectKv, connectManagement, type Credential } from '../../src/client.ts';
import { FunkNode } from '../../src/index.ts';
import { readCredentials } from '../../src/io/tls/credential-file.ts';
import { coordination } from '../../src/recipes.ts';
import { freePort } from '../support/ports.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';

const A = '127.0.0.2';
const B = '127.0.0.3';
const C = '127.0.0.4';
/** A client that is stuck on an address that has vanished would wait for much longer. */
const WAIT_MS = 25_000;
const PATIENT = { timeoutMs: WAIT_MS, connectTimeoutMs: WAIT_MS };
const folder = tempDir('names');
process.env['XDG_CONFIG_HOME'] = folder;

const records = new Map<string, readonly string[]>();
const lookups = new Map<string, number>();
const systemLookup = dns.promises.lookup;
mock.method(dns.promises, 'lookup', async (host: string, options: dns.LookupAllOptions) => {
  if (!host.endsWith('.test')) return await systemLookup(host, options);
  lookups.set(host, (lookups.get(host) ?? 0) + 1);
  const addresses = records.get(host) ?? [];
  if (addresses.length === 0) throw new Error(`getaddrinfo ENOTFOUND ${host}`);
  return addresses.map((address) => ({ address, family: 4 }));
});
syncBuiltinESMExports();

/** A host name, and a relay to one port of a node at each of the addresses A, B and C. */
class Service implements Disposable {
  readonly host: string;
  readonly address: string;
  /** The addresses that do not respond. */
  readonly vanished: Set<string> = new Set();
  readonly #servers: Server[] = [];
  readonly #links: { readonly at: string; readonly sockets: readonly Socket[]; bytes: number }[] = [];

  private constructor(port: number) {
    this.host = `service-${port}.test`;
    this.address = `${this.host}:${port}`;
  }

  static async to(node: FunkNode, endpoint: string, addresses: readonly string[]): Promise<Service> {
    const target = node.view().endpoints.get(endpoint) ?? assert.fail(`no ${endpoint}`);
    const port = await freePort();
    const service = new Service(port);
    for (const at of [A, B, C]) {
      const server = createServer((socket) => service.#relay(at, socket, target.port)).listen(port, at);
      service.#servers.push(server);
      await once(server, 'listening');
    }
    service.list(addresses);
    return service;
  }

  list(addresses: readonly string[]): void {
    records.set(this.host, addresses);
  }

  /** The address of the connection that has carried the most data. */
  get busiest(): string {
    return this.#links.reduce((most, link) => (link.bytes > most.bytes ? link : most)).at;
  }

  /** The number of connections that the relays have accepted. */
  get connections(): number {
    return this.#links.length;
  }

  /** Silences the address, as the failure of its host does. */
  crash(at: string): void {
    this.vanished.add(at);
    for (const link of this.#links) if (link.at === at) for (const socket of link.sockets) socket.unpipe().pause();
  }

  /** Closes the connections to the address and then silences it, as the deletion of a pod does. */
  async remove(at: string): Promise<void> {
    this.vanished.add(at);
    const sockets = this.#links.filter((link) => link.at === at).flatMap((link) => link.sockets);
    for (const socket of sockets) socket.unpipe().resume().end();
    // A socket closes when the client has noticed, and has closed its side too.
    await until(() => sockets.every(({ closed }) => closed));
    await sleep(50);
  }

  [Symbol.dispose](): void {
    for (const server of this.#servers) server.close();
    for (const link of this.#links) for (const socket of link.sockets) socket.destroy();
  }

  #relay(at: string, socket: Socket, port: number): void {
    const upstream = this.vanished.has(at) ? undefined : connect(port, '127.0.0.1');
    const link = { at, sockets: upstream === undefined ? [socket] : [socket, upstream], bytes: 0 };
    this.#links.push(link);
    for (const one of link.sockets) one.on('error', () => undefined);
    if (upstream === undefined) return;
    socket.pipe(upstream).pipe(socket);
    socket.on('data', (data) => {
      link.bytes += data.length;
    });
  }
}

/** Removes address A while the name still lists only that address, as a cache does. Lists B once the client tries A. */
async function moveDuring<T>(service: Service, call: () => Promise<T>): Promise<T> {
  const before = service.connections;
  await service.remove(A);
  const move = async (): Promise<void> => {
    await until(() => service.connections > before);
    await sleep(300);
    service.list([B]);
  };
  const [result] = await Promise.all([call(), move()]);
  return result;
}

describe('a client with a host name', {
  concurrency: 7,
  timeout: 600_000,
  skip: process.platform === 'darwin',
}, () => {
  const common = { interface: '127.0.0.1', bootstrap: true };
  const plain = new FunkNode({ ...common, clusterName: `plain-${process.pid}`, inMemory: true });
  const secured = new FunkNode({
    ...common,
    clusterName: `tls-${process.pid}`,
    dataDir: join(folder, 'n'),
    secure: true,
  });
  const MANAGEMENT = 'ep.clusterfunk.management';
  let root: Credential;

  before(async () => {
    for (const node of [plain, secured]) await node.start().then(() => node.ready());
    root = readCredentials().credentials[0] ?? assert.fail('no credential for root');
  });

  after(() => Promise.all([plain.stop(), secured.stop()]));

  for (const [kind, node] of Object.entries({ plain, secured })) {
    const options = (): { credentials?: Credential } => (node === secured ? { credentials: root } : {});

    it(`keeps a lock when the name moves to a new address (${kind})`, async () => {
      using service = await Service.to(node, 'ep.client', [A]);
      await using shared = coordination([service.address], { namespace: service.host, ttlMs: WAIT_MS, ...options() });
      const lock = await shared.lock('held');
      await moveDuring(service, () => shared.transaction((tx) => tx.put('key', 'value')));
      assert.ok(lock.held());
    });

    it(`keeps a lock when one of the addresses that the name lists stops responding (${kind})`, async () => {
      using service = await Service.to(node, 'ep.client', [A, B, C]);
      service.crash(A);
      // The default lease expires before a keepalive ping would reveal the failure.
      await using shared = coordination([service.address], { namespace: service.host, ...options() });
      const lock = await shared.lock('held');
      await shared.transaction((tx) => tx.put('find the address', 'x'.repeat(20_000)));
      service.crash(service.busiest);
      await shared.transaction((tx) => tx.put('key', 'value'));
      assert.ok(lock.held());
    });

    it(`completes a key-value request that started before the name moved (${kind})`, async () => {
      using service = await Service.to(node, MANAGEMENT, [A]);
      await using kv = connectKv(service.address, options());
      await kv.put(service.host, 'value', { timeoutMs: WAIT_MS });
      // The request's first attempt takes all of this time, unless it follows the name.
      assert.equal((await moveDuring(service, () => kv.get(service.host, { timeoutMs: 5_000 })))?.text, 'value');
    });

    it(`completes a management call that started before the name moved (${kind})`, async () => {
      using service = await Service.to(node, MANAGEMENT, [A]);
      using client = await connectManagement(service.address, { ...PATIENT, ...options() });
      assert.equal((await moveDuring(service, () => client.status())).status.nodeId, node.id);
    });
  }

  it('makes the management call after a timeout at the new address', async () => {
    using service = await Service.to(plain, MANAGEMENT, [A]);
    const startedAt = performance.now();
    using client = await connectManagement(service.address, { ...PATIENT });
    // A client keeps its connection if a call times out within two round trips of the handshake (`isSettingUp`). On a
    // busy machine, it can take the whole handshake for one round trip.
    const timeoutMs = 300 + 2 * Math.ceil(performance.now() - startedAt);
    service.crash(A);
    service.list([B]);
    await assert.rejects(client.status({ timeoutMs }), { code: 'FUNK_TIMED_OUT' });
    assert.equal((await client.status()).status.nodeId, plain.id);
  });

  it('follows the name of the etcd that stores the log', async () => {
    using service = await Service.to(plain, 'ep.client', [A]);
    const etcdEndpoints = [`http://${service.address}`];
    // The replaced lookup function exists only in this thread.
    await using node = new FunkNode({
      interface: '127.0.0.1',
      clusterName: 'on-etcd',
      etcdEndpoints,
      thread: 'caller',
    });
    await node.start().then(() => node.ready());
    await moveDuring(service, () => node.kv.put('key', 'value'));
    assert.equal((await node.kv.get('key'))?.text, 'value');
  });

  it('reports a name that does not resolve, and connects once it does', async () => {
    using service = await Service.to(plain, MANAGEMENT, []);
    await using kv = connectKv(service.address);
    await assert.rejects(kv.get('key', { timeoutMs: 3_000 }), /Name resolution failed/);
    service.list([A]);
    assert.equal(await kv.get('missing', { timeoutMs: WAIT_MS }), undefined);
  });

  it('does not look the name up while it is connected', async () => {
    using service = await Service.to(plain, MANAGEMENT, [A, B]);
    using client = await connectManagement(service.address, { ...PATIENT });
    await client.status();
    const count = lookups.get(service.host);
    await sleep(1_500);
    await client.status();
    assert.equal(lookups.get(service.host), count);
  });
});
