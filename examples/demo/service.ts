/**
 * A single demo process. It runs a node with a gRPC and HTTP service that forwards each request to the session's owner.
 * The demo starts three of these processes. To start one manually, run `node dist/examples/demo/service.js --name a
 * --store http://127.0.0.1:9000`.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { parseArgs, promisify } from 'node:util';
import {
  loadPackageDefinition,
  type sendUnaryData,
  Server,
  ServerCredentials,
  type ServerUnaryCall,
  type ServiceDefinition,
  status,
} from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { FunkNode, formatEndpoint, type ShardId } from '../../src/index.ts';
import { GrpcRouting, HttpRouting, type Ownership, servedOwnership, ShardRouter } from '../../src/routing.ts';
import { Counters } from './counters.ts';

interface AddRequest {
  readonly session: string;
  readonly step: number;
}

const { values } = parseArgs({
  options: {
    name: { type: 'string', default: 'a' },
    store: { type: 'string' },
    cluster: { type: 'string', default: 'demo' },
    interface: { type: 'string', default: '127.0.0.1' },
  },
});
if (values.store === undefined) throw new Error('pass the URL of the store with --store');

const routers: ShardRouter[] = [];

/** Finishes the requests in progress before the shards move. New requests wait, and then go to the next owner. */
async function onRelease(shards: readonly ShardId[]): Promise<void> {
  await Promise.all(routers.map((router) => router.whenIdle(shards)));
}

const node = new FunkNode(
  {
    clusterName: values.cluster,
    nodeId: values.name,
    interface: values.interface,
    zeroconf: true,
    inMemory: true,
  },
  { onRelease },
);
await node.start();
const host = node.config.interface.address;
const counters = new Counters(values.store);

function sessionOf({ url = '' }: Pick<IncomingMessage, 'url'>): string {
  return decodeURIComponent(new URL(url, 'http://demo').pathname.slice('/counters/'.length));
}

/** Handles `POST /counters/<session>?step=<n>` on the session's owner. */
async function addOverHttp(request: IncomingMessage, response: ServerResponse, ownership: Ownership): Promise<void> {
  const step = Number(new URL(request.url ?? '', 'http://demo').searchParams.get('step'));
  if (!Number.isSafeInteger(step) || step < 1) {
    response.writeHead(400).end('step must be a positive integer');
    return;
  }
  try {
    const { value } = await counters.add(sessionOf(request), step, ownership);
    response.end(JSON.stringify({ value, node: node.id, token: ownership.epoch }));
  } catch (error) {
    response.writeHead(503).end(String(error));
  }
}

/** Handles `demo.Counter/Add` on the session's owner. */
function addOverGrpc(call: ServerUnaryCall<AddRequest, object>, respond: sendUnaryData<object>): void {
  const ownership = servedOwnership(call.metadata);
  if (ownership === undefined) {
    respond({ code: status.INTERNAL, details: 'the call was not routed' });
    return;
  }
  counters.add(call.request.session, call.request.step, ownership).then(
    ({ value }) => respond(null, { value, node: node.id, token: ownership.epoch }),
    (error: unknown) => respond({ code: status.ABORTED, details: String(error) }),
  );
}

function createRouter(service: string): ShardRouter {
  const router = new ShardRouter(node, { service });
  routers.push(router);
  return router;
}

/** Starts and publishes the HTTP server, and returns a function that closes it. */
async function serveHttp(): Promise<() => void> {
  const router = createRouter('counter-http');
  const routing = new HttpRouting(router);
  const server = createServer(
    routing.handler(
      (request) => router.shardOf(sessionOf(request)),
      (request, response, ownership) => {
        if (ownership === undefined) response.writeHead(404).end();
        else void addOverHttp(request, response, ownership);
      },
    ),
  );
  server.listen(0, host);
  await once(server, 'listening');
  await node.setEndpoint('counter-http', { host, port: (server.address() as AddressInfo).port });
  return () => {
    routing.close();
    server.close();
    server.closeAllConnections();
  };
}

function loadCounterService(): ServiceDefinition {
  const proto = fileURLToPath(new URL('../../../examples/demo/counter.proto', import.meta.url));
  const { demo } = loadPackageDefinition(loadSync(proto, { longs: Number, keepCase: true })) as unknown as {
    demo: { Counter: { service: ServiceDefinition } };
  };
  return demo.Counter.service;
}

/** Starts and publishes the gRPC server, and returns a function that closes it. */
async function serveGrpc(): Promise<() => void> {
  const router = createRouter('counter-grpc');
  const routing = new GrpcRouting(router);
  const server = new Server({ interceptors: [routing.interceptor] });
  const service = routing.service(loadCounterService(), {
    Add: {
      shardOf: (request: unknown) => router.shardOf((request as AddRequest).session),
    },
  });
  server.addService(service, { Add: addOverGrpc });
  const port = await promisify(server.bindAsync).call(server, `${host}:0`, ServerCredentials.createInsecure());
  await node.setEndpoint('counter-grpc', { host, port });
  return () => {
    routing.close();
    server.forceShutdown();
  };
}

const closeHttp = await serveHttp();
const closeGrpc = await serveGrpc();

/** Moves the shards first, while the servers still accept requests. */
async function shutDown(): Promise<void> {
  await node.stop();
  closeHttp();
  closeGrpc();
  for (const router of routers) router.close();
}

process.once('SIGINT', shutDown);
process.once('SIGTERM', shutDown);

// The demo waits for this line.
const management = node.view().endpoints.get('ep.clusterfunk.management');
if (management === undefined) throw new Error(`${node.id} has not published its management endpoint`);
console.log(JSON.stringify({ ready: node.id, management: formatEndpoint(management) }));
