/**
 * A cluster client. Two nodes in this process run a small web service. A client outside the cluster discovers it,
 * follows changes, and sends each request to the owner of its key, even after one node has stopped. After
 * `npm run build`, run `node dist/examples/clients.js`. The example uses only loopback and memory, and exits when it is
 * done.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { FunkNode, formatEndpoint, type NodeOptions } from 'funknode';
import { type ClusterReader, openClusterReader, shardFetch } from 'funknode/client';

const HOST = '127.0.0.1';
const KEYS = ['apple', 'banana', 'cherry', 'date', 'elder', 'fig'];
/** The overall timeout. The example usually takes five seconds. */
const signal = AbortSignal.timeout(120_000);

const common: NodeOptions = {
  clusterName: `clients-${process.pid}`,
  interface: HOST,
  inMemory: true,
};

interface Service {
  readonly node: FunkNode;
  readonly server: Server;
}

/**
 * Extracts the key from a `/<key>` URL and decodes it to the form that the client hashed. Returns undefined if the URL
 * is malformed.
 */
function keyOf(url: string): string | undefined {
  try {
    return decodeURIComponent(new URL(url, 'http://any').pathname.split('/')[1] ?? '');
  } catch {
    return undefined;
  }
}

/** Responds with this node's ID if it owns the key. */
function handleRequest(node: FunkNode, request: IncomingMessage, response: ServerResponse): void {
  const key = keyOf(request.url ?? '/');
  if (key === undefined) {
    response.writeHead(400).end('the URL is malformed');
    return;
  }
  const shard = node.shardOf(key);
  if (node.owns(shard) !== undefined) {
    response.end(node.id);
    return;
  }
  // These headers tell a cluster client that the request was not processed, so that it can safely try again.
  const owner = node.shards.ownerOf(shard);
  if (owner === undefined || owner === node.id) response.writeHead(503, { 'funknode-reason': 'moving' }).end();
  else response.writeHead(421, { 'funknode-reason': 'moved', 'funknode-owner': owner }).end();
}

/** Starts a node and its web server, and publishes the server as the endpoint `web`. */
async function startService(options: NodeOptions): Promise<Service> {
  const node = new FunkNode({ ...common, ...options });
  await node.start();
  await node.ready({ signal });
  const server = createServer((request, response) => handleRequest(node, request, response));
  server.listen(0, HOST);
  await once(server, 'listening');
  await node.setEndpoint('web', { host: HOST, port: (server.address() as AddressInfo).port });
  return { node, server };
}

/** Moves the shards first, while the server still accepts requests, and then closes the server. */
async function stopService({ node, server }: Service): Promise<void> {
  await node.stop();
  server.close();
  server.closeAllConnections();
}

function addressOf({ node }: Service, name: string): string {
  const endpoint = node.view().endpoints.get(name);
  if (endpoint === undefined) throw new Error(`${node.id} has not published ${name}`);
  return formatEndpoint(endpoint);
}

/** Resolves when the client knows `count` nodes that own shards and serve `web`. */
async function waitForServices(reader: ClusterReader, count: number): Promise<void> {
  for await (const { shardMap } of reader.clusterStates({ signal })) {
    if (shardMap?.owners.length === count && reader.endpoints('web').size === count) return;
  }
}

/** Requests each key from its owner, and returns the nodes that responded. */
async function requestAllKeys(reader: ClusterReader, web: ReturnType<typeof shardFetch>): Promise<Set<string>> {
  const owners = new Set<string>();
  for (const key of KEYS) {
    const response = await web.fetch(`/${encodeURIComponent(key)}`, {
      shardOf: () => reader.shardOf(key),
      signal,
    });
    if (!response.ok) throw new Error(`the request for ${key} failed with status ${response.status}`);
    const owner = await response.text();
    console.log(`client: ${key} is served by ${owner}`);
    owners.add(owner);
  }
  return owners;
}

const a = await startService({ nodeId: 'a', bootstrap: true });

// The client starts with one address and discovers the others.
const reader = openClusterReader(addressOf(a, 'ep.clusterfunk.management'));
const web = shardFetch({ source: reader, endpoint: 'web' });
const first = await reader.waitForEndpoint('web', { signal });
console.log(`client: ${first.node} serves ep.web`);
const stopObserving = reader.observeEndpoints(
  ({ change, node, name }) => console.log(`client: ${name} ${change} on ${node}`),
  { name: 'web' },
);

const b = await startService({ nodeId: 'b', join: addressOf(a, 'ep.serf') });
await waitForServices(reader, 2);
const ownersBefore = await requestAllKeys(reader, web);
console.log(`client: ${ownersBefore.size} nodes responded`);

// Stop the node that the client is watching. The client switches to the other one.
await stopService(a);
const ownersAfter = await requestAllKeys(reader, web);
console.log(`client: ${ownersAfter.size} node served all requests`);

stopObserving();
await reader.close();
await stopService(b);
console.log('done');
