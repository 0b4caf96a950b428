/**
 * Makes every call shown in the README and manual of 0.1.0 (74fbfdf), exactly as shown, against one node on loopback.
 * This program must compile against the current types and run to completion. Later releases may add calls, but must not
 * change existing ones.
 */
import { createServer, type Server as HttpServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  credentials,
  loadPackageDefinition,
  makeGenericClientConstructor,
  Server,
  ServerCredentials,
  type sendUnaryData,
  type ServerUnaryCall,
  type ServiceDefinition,
  type ServiceError,
} from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { FunkError, FunkNode, formatEndpoint, type NodeOptions, type ShardMap } from 'funknode';
import {
  CLUSTER_CHANNEL_OPTIONS,
  type ClusterReader,
  connectKv,
  connectManagement,
  openClusterReader,
  serveClusterScheme,
  shardCalls,
  shardFetch,
} from 'funknode/client';
import { inspectDirectory, verifyBackup, verifySnapshots, walDump } from 'funknode/offline';
import { GrpcRouting, HttpRouting, ShardRouter, servedOwnership } from 'funknode/routing';

const signal: AbortSignal = AbortSignal.timeout(150_000);
const folder: string = mkdtempSync(join(tmpdir(), 'funknode-documented-'));
process.on('exit', () => rmSync(folder, { recursive: true, force: true }));

function expect(what: string, condition: boolean): void {
  if (!condition) throw new Error(`not as documented: ${what}`);
  process.stdout.write(`${what}\n`);
}

interface Order {
  readonly customer: string;
}
const toJson = (value: object): Buffer => Buffer.from(JSON.stringify(value));
const fromJson = (bytes: Buffer): Order => JSON.parse(bytes.toString()) as Order;
const ShopService: ServiceDefinition = {
  Buy: {
    path: '/shop.Shop/Buy',
    requestStream: false,
    responseStream: false,
    requestSerialize: toJson,
    requestDeserialize: fromJson,
    responseSerialize: toJson,
    responseDeserialize: fromJson,
  },
};
const ShopClient = makeGenericClientConstructor(ShopService, 'Shop');
type Shop = InstanceType<typeof ShopClient>;

function buy(shop: Shop, customer: string): Promise<Order> {
  return new Promise((resolve, reject) => {
    const deadline = Date.now() + 60_000;
    const done = (error: ServiceError | null, answer?: Order): void =>
      answer === undefined ? reject(error ?? new Error('no answer')) : resolve(answer);
    shop['Buy']?.({ customer }, { deadline }, done);
  });
}

const options: NodeOptions = {
  clusterName: `documented-${process.pid}`,
  nodeId: 'ada',
  interface: '127.0.0.1',
  bootstrap: true,
  dataDir: join(folder, 'ada'),
  tag: { zone: 'a' },
};
const taken: number[] = [];
let router: ShardRouter | undefined;
const node = new FunkNode(options, {
  onAcquire: async ({ shards, epoch }) => {
    for (const { shard } of shards) taken.push(shard, epoch);
  },
  onRelease: async (shards, _deadlineMs, release) => {
    await router?.whenIdle(shards);
    for (const { shard } of release.shards.slice(0, 1)) release.handOver(shard, Buffer.from('state'));
  },
});

/** Covers "As a library" in the README. */
async function ownsItsShards(): Promise<void> {
  await node.start();
  const states: string[] = [];
  node.streams.states.subscribe((state) => states.push(state));
  const end = node.subscribe((event) => states.push(event.kind));
  while (node.state !== 'Operational' || node.owns(4711) === undefined) {
    signal.throwIfAborted();
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  end();
  await node.setEndpoint('shop', { host: '127.0.0.1', port: 8080 });
  await node.setTags({ zone: 'b' });
  const ownership = node.owns(4711);
  expect('a token comes with each ownership', (ownership?.epoch ?? 0) > 0 && taken.length > 0);
  expect('the owner of a shard is known', node.shards.ownerOf(4711) === 'ada');
  expect('nobody stands by', node.shards.standbysOf(4711).length === 0);
  expect('a shard of a numbering', node.owns(4711, { shardCount: 10_000 })?.epoch === ownership?.epoch);
  const { shardMap, endpoints } = node.view();
  expect('a view has map and endpoints', shardMap?.owners.length === 1 && endpoints.has('ep.http'));
  const { members, leader, role, clusterName } = node;
  expect('a node knows its cluster', members.length === 1 && leader === node.id && role === 'Leader');
  expect('and its name', clusterName === node.config.clusterName && node.endpoints('shop').size === 1);
}

/** Covers docs/kv.md. */
async function storesKeys(): Promise<void> {
  const { revision } = await node.kv.put('config/limit', '100');
  const limit = await node.kv.get('config/limit');
  expect('what was written is read', limit?.modRevision === revision && Buffer.from(limit.value).toString() === '100');
  const won = await node.kv.compareAndSet('leader', undefined, node.id);
  expect('a key that was not there', won.succeeded);
  const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
  const { succeeded } = await node.kv.txn(
    [{ key: bytes('leader'), target: 'version', relation: 'equal', operand: 1 }],
    [{ kind: 'put', key: bytes('config/other'), value: bytes('1'), prevKv: false }],
  );
  expect('a transaction', succeeded);
  const keys: string[] = [];
  for (const { key } of (await node.kv.range({ prefix: 'config/' })).kvs) keys.push(Buffer.from(key).toString());
  expect('a range', keys.join() === 'config/limit,config/other');
  await using kv = connectKv([addressOf('ep.clusterfunk.management')]);
  const { deleted } = await kv.delete({ prefix: 'config/' });
  expect('the same from outside', deleted === 2);
}

/** Covers user events and queries in the README. */
async function gossips(): Promise<void> {
  const heard: string[] = [];
  const ends = [
    node.gossip.onEvent(({ name }) => heard.push(name)),
    // The response can be too late on a busy machine.
    node.gossip.onQuery((query) => void query.respond('0.42').catch(() => undefined)),
  ];
  node.streams.userEvents.subscribe(({ name }) => heard.push(name));
  const events = node.gossip.userEvents({ signal });
  const next = events.next();
  await node.gossip.userEvent('deploy', 'v2');
  const first = await next;
  expect('an event is heard', first.done !== true && first.value.name === 'deploy' && heard.includes('deploy'));
  await events.return();
  const answers: string[] = [];
  for await (const answer of node.gossip.query('load', '', { timeoutMs: 5_000 })) {
    answers.push(answer.kind);
    if (answer.kind === 'response') break;
  }
  expect('a query is answered', answers.includes('response'));
  for (const end of ends) end();
}

/** Covers reading the cluster state in docs/clients.md. */
async function reads(reader: ClusterReader): Promise<void> {
  await reader.ready({ signal });
  const { endpoint } = await reader.waitForEndpoint('shop', { signal });
  expect('an endpoint is found', formatEndpoint(endpoint).startsWith('127.0.0.1:'));
  expect('the owner, from outside', reader.ownerOf(4711) === 'ada' && reader.leader === 'ada');
  const map: ShardMap | undefined = reader.shardMap;
  expect(
    'members, endpoints and map',
    reader.members.length === 1 && reader.endpoints('shop').size === 1 && map !== undefined,
  );
  for await (const change of reader.endpointChanges({ name: 'shop', signal })) {
    expect('a stream of endpoints', change.change === 'added' && change.node === 'ada');
    break;
  }
  const end = reader.observeEndpoints(() => undefined, { name: 'shop' });
  end();
  const own = await node.openReader();
  expect('the same by the node', own.ownerOf(4711) === 'ada');
  await own.close();
}

/** Covers gRPC in docs/routing.md and docs/clients.md. */
async function routesGrpc(reader: ClusterReader, shardRouter: ShardRouter): Promise<void> {
  const routing = new GrpcRouting(shardRouter);
  const server = new Server({ interceptors: [routing.interceptor] });
  server.addService(
    routing.service(ShopService, {
      Buy: { shardOf: (order) => node.shardOf((order as Order).customer) },
    }),
    {
      Buy: (call: ServerUnaryCall<Order, Order>, callback: sendUnaryData<Order>) =>
        callback(null, { customer: `${call.request.customer} ${servedOwnership(call.metadata)?.epoch}` }),
    },
  );
  const port = await new Promise<number>((resolve, reject) => {
    const credentialsOfServer = ServerCredentials.createInsecure();
    server.bindAsync('127.0.0.1:0', credentialsOfServer, (error, bound) => (error ? reject(error) : resolve(bound)));
  });
  await node.setEndpoint('shop', { host: '127.0.0.1', port });
  for await (const { endpoint } of reader.endpointChanges({ name: 'shop', signal })) if (endpoint.port === port) break;
  const owned = `ann ${node.owns(node.shardOf('ann'))?.epoch}`;

  const endServing = serveClusterScheme(reader);
  const shop = new ShopClient('cluster:///ep.shop', credentials.createInsecure(), CLUSTER_CHANNEL_OPTIONS);
  expect('cluster:/// finds the service', (await buy(shop, 'ann')).customer === owned);
  shop.close();
  endServing();

  const calls = shardCalls({
    source: reader,
    endpoint: 'shop',
    credentials: credentials.createInsecure(),
    shardOf: { '/shop.Shop/Buy': (order) => reader.shardOf((order as Order).customer) },
  });
  const byOwner = new ShopClient('unused', credentials.createInsecure(), calls.clientOptions());
  expect('calls go to the owner', (await buy(byOwner, 'ann')).customer === owned && typeof calls.counts() === 'object');
  byOwner.close();
  calls.close();
  server.forceShutdown();
  routing.close();
}

/** Covers HTTP in docs/routing.md, docs/clients.md and the README. */
async function routesHttp(reader: ClusterReader, shardRouter: ShardRouter): Promise<HttpServer> {
  const routing = new HttpRouting(shardRouter);
  const handler = routing.handler(
    (request) => shardRouter.shardOf(request.url ?? '/'),
    (_request, response, ownership) => response.end(`served under token ${ownership?.epoch}`),
  );
  const server = createServer(handler);
  server.on(
    'upgrade',
    routing.upgrade(
      () => undefined,
      (_request, socket) => socket.destroy(),
    ),
  );
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  await node.setEndpoint('web', { host: '127.0.0.1', port: (server.address() as AddressInfo).port });
  await reader.waitForEndpoint('web', { signal });
  const user = 'ann';
  const web = shardFetch({ source: reader, endpoint: 'web' });
  const answer = await web.fetch(`/carts/${user}`, {
    shardOf: () => reader.shardOf(user),
    method: 'POST',
    body: 'one',
    signal,
  });
  expect('fetch goes to the owner', (await answer.text()).startsWith('served under token'));
  const fetchStyle = routing.fetch(
    (request) => shardRouter.shardOf(request.url),
    async () => new Response('served here'),
  );
  const here = await fetchStyle(new Request('http://web/carts/ann'));
  expect('a handler in the style of fetch', (await here.text()) === 'served here');
  routing.close();
  return server;
}

/**
 * Covers "By gRPC" in the README, which uses a plain client with the files in proto/. Here they are resolved relative
 * to the package's manifest.
 */
async function asksByGrpc(): Promise<void> {
  const file = new URL('./proto/clusterfunk/management.proto', import.meta.resolve('funknode/package.json'));
  const loaded = loadPackageDefinition(loadSync(file.pathname, { enums: String, longs: Number, defaults: true }));
  const { ClusterManagement } = loaded['managepb'] as unknown as {
    readonly ClusterManagement: ReturnType<typeof makeGenericClientConstructor>;
  };
  const client = new ClusterManagement(addressOf('ep.clusterfunk.management'), credentials.createInsecure());
  const nodes = await new Promise<{ readonly leaderId: string }>((resolve, reject) => {
    const done = (error: ServiceError | null, answer: { readonly leaderId: string }): void =>
      error ? reject(error) : resolve(answer);
    client['ListNodes']?.({}, { deadline: Date.now() + 30_000 }, done);
  });
  expect('a plain client is answered', nodes.leaderId === 'ada');
  client.close();
}

async function managesFromOutside(): Promise<void> {
  const client = await connectManagement(addressOf('ep.clusterfunk.management'), { signal });
  const { owned, nodeId } = await client.owns(4711);
  expect('owns, from outside', owned && nodeId === 'ada');
  for await (const change of client.watch({ signal })) if (change.kind === 'synced') break;
  const refusal = await client.removeNode('nobody').catch((error: unknown) => error);
  expect('every refusal has a code', refusal instanceof FunkError && refusal.code === 'FUNK_CALL_REFUSED');
  client.close();
}

/** Covers inspecting a stopped node's data in docs/recovery.md. */
async function readsOffline(): Promise<void> {
  const { nodeId, clusterId } = inspectDirectory(join(folder, 'ada'));
  expect('a directory is inspected', nodeId === 'ada' && clusterId !== undefined);
  expect('a log is dumped', walDump(join(folder, 'ada')).segments.length > 0);
  expect('snapshots are verified', Array.isArray(verifySnapshots(join(folder, 'ada'))));
  const error = await verifyBackup(join(folder, 'ada', 'IDENTITY')).catch((cause: unknown) => cause);
  expect('what is no backup is refused', error instanceof FunkError && error.code === 'FUNK_BAD_BACKUP');
}

function addressOf(endpoint: string): string {
  const known = node.view().endpoints.get(endpoint);
  if (known === undefined) throw new Error(`no endpoint ${endpoint}`);
  return formatEndpoint(known);
}

await ownsItsShards();
await storesKeys();
await gossips();
const reader = openClusterReader([addressOf('ep.clusterfunk.management')]);
await reads(reader);
router = new ShardRouter(node, { service: 'shop' });
await routesGrpc(reader, router);
router.close();
router = new ShardRouter(node, { service: 'web' });
const server = await routesHttp(reader, router);
await asksByGrpc();
await managesFromOutside();
await reader.close();
await node.stop();
router.close();
server.close();
server.closeAllConnections();
await readsOffline();
process.stdout.write('done\n');
