/**
 * A cluster client. Two nodes in this process run a small web service. A client outside the cluster discovers it,
 * follows changes, and sends each request to the owner of its key, even after one node has stopped. After building, run
 * `node dist/examples/clients.js`. The example uses only loopback and memory, and exits when it is done.
 */
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { openClusterReader, shardFetch, shardOfString } from '../src/client.ts';
import { FunkNode, formatEndpoint, type NodeOptions } from '../src/index.ts';

const KEYS = ['apple', 'banana', 'cherry', 'date', 'elder', 'fig'];
/** The overall timeout. The example usually takes five seconds. */
const timeoutSignal = AbortSignal.timeout(120_000);

const common: NodeOptions = { clusterName: `clients-${process.pid}`, interface: '127.0.0.1', inMemory: true };

function say(line: string): void {
  process.stdout.write(`${line}\n`);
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

/** Starts the service, which responds with the owner of a key and rejects keys that other nodes own. */
async function serve(node: FunkNode): Promise<Server> {
  const server = createServer((request, response) => {
    const key = keyOf(request.url ?? '/');
    if (key === undefined) {
      response.writeHead(400).end('the URL is malformed');
      return;
    }
    const shard = shardOfString(key, node.shards.count);
    const ownership = node.owns(shard);
    if (ownership !== undefined) {
      response.end(`${key} is served by ${node.id}`);
      return;
    }
    // Send a redirect that cluster clients understand. It means that this node is not the owner and has not processed
    // the request.
    const owner = node.shards.ownerOf(shard);
    const isMoved = owner !== undefined && owner !== node.id;
    response.writeHead(isMoved ? 421 : 503, {
      'funknode-reason': isMoved ? 'moved' : 'moving',
      ...(isMoved && { 'funknode-owner': owner }),
    });
    response.end();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await node.setEndpoint('web', { host: '127.0.0.1', port });
  return server;
}

const a = new FunkNode({ ...common, nodeId: 'a', bootstrap: true });
await a.start();
const serverOfA = await serve(a);
const gossip = a.view().endpoints.get('ep.serf');
const management = a.view().endpoints.get('ep.clusterfunk.management');
if (gossip === undefined || management === undefined)
  throw new Error('the node has started but has not published its endpoints');

// The client starts with one address and discovers the others.
await using reader = openClusterReader(formatEndpoint(management));
const first = await reader.waitForEndpoint('web', { signal: timeoutSignal });
say(`client: ${first.node} serves ep.web`);
const stopObserving = reader.observeEndpoints(({ change, node, name }) => say(`client: ${name} ${change} on ${node}`), {
  name: 'web',
});

const b = new FunkNode({ ...common, nodeId: 'b', join: formatEndpoint(gossip) });
await b.start();
const serverOfB = await serve(b);
for await (const map of reader.shardMaps({ signal: timeoutSignal })) if (map?.owners.length === 2) break;
await new Promise((resolve) => setTimeout(resolve, 500));

const web = shardFetch({ source: reader, endpoint: 'web' });
async function requestAllKeys(): Promise<Set<string>> {
  const owners = new Set<string>();
  for (const key of KEYS) {
    const response = await web.fetch(`/${encodeURIComponent(key)}`, {
      shardOf: (count) => shardOfString(key, count),
      signal: timeoutSignal,
    });
    const text = await response.text();
    say(`client: ${text}`);
    owners.add(text.slice(-1));
  }
  return owners;
}

say(`client: ${(await requestAllKeys()).size} nodes responded`);
// Stop the node that the client is watching. The client switches to the other one.
await a.stop();
serverOfA.close();
serverOfA.closeAllConnections();
say(`client: ${(await requestAllKeys()).size} node served all requests`);
stopObserving();
await reader.close();
await b.stop();
serverOfB.close();
serverOfB.closeAllConnections();
say('done');
