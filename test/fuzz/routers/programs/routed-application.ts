/**
 * A node with routers for HTTP, upgrades, fetch and gRPC, whose application follows the plan in each request. Its
 * argument is the node's options as JSON. It prints JSON lines, responds to each input line with its state, and exits
 * when standard input closes.
 */
import { ServerCredentials } from '@grpc/grpc-js';
import { once } from 'node:events';
import { createServer as plainServer, type RequestListener, type Server } from 'node:http';
import { createServer as tlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { inspect } from 'node:util';
import { FunkNode, formatEndpoint, type NodeOptions } from '../../../../src/index.ts';
import { HttpRouting, type ShardId, ShardRouter } from '../../../../src/routing.ts';
import { WordServer } from '../../../routing/server/grpc-rig.ts';
import { toHeaderPairs } from '../../../../src/routing/server/http-headers.ts';
import { until } from '../../../support/until.ts';
import { followGrpcPlans } from '../grpc-plans.ts';
import { followHttpPlan, followUpgradePlan, PlannedError } from '../http-plans.ts';

const host = '127.0.0.1';
const SHARDS = [0, 1] as ShardId[];

function print(line: object): void {
  process.stdout.write(`${JSON.stringify(line)}\n`);
}

const options = JSON.parse(process.argv[2] ?? '{}') as NodeOptions;
const node = new FunkNode({ ...options, interface: host, shards: SHARDS.length, raftProfile: 'steady' });
const unexpected: string[] = [];
createInterface(process.stdin)
  .on('line', () => void printState())
  .on('close', () => process.exit(0));
await node.start();
await node.ready({ timeoutMs: 120_000 });
const { tls } = node;
const routerOptions = {
  waitMsMax: 60_000,
  onError: (error: unknown, operation: string): void => {
    if (!(error instanceof PlannedError)) unexpected.push(`${operation}: ${inspect(error)}`);
  },
  ...(tls !== undefined && { tls }),
};

async function listen(listener: (...exchange: Parameters<RequestListener>) => unknown): Promise<Server> {
  const server = tls === undefined ? plainServer(listener) : tlsServer(tls, listener);
  await once(server.listen(0, host), 'listening');
  return server;
}

const portOf = (server: Server): number => (server.address() as AddressInfo).port;

function parseShard(text: unknown): number {
  if (text === 'throws') throw new PlannedError();
  return Number(text);
}

const router = new ShardRouter(node, { service: 'http', ...routerOptions });
// The low limit exposes any request that is never released.
const routing = new HttpRouting(router, { forwardedMax: 64 });
const http = await listen(
  routing.handler(({ headers }) => parseShard(headers['x-shard']), followHttpPlan as RequestListener),
);
http.on(
  'upgrade',
  routing.upgrade(({ headers }) => parseShard(headers['x-shard']), followUpgradePlan),
);

/** Mimics an adapter for fetch-style servers. The owner serves the request through `http`. */
const serveFetch = routing.fetch(
  ({ headers }) => parseShard(headers.get('x-shard')),
  () => new Response(null, { status: 421 }),
);
const fetchStyle = await listen(async (request, response) => {
  const gone = new AbortController();
  response.once('close', () => gone.abort());
  const { method = 'GET', url = '', rawHeaders } = request;
  const body = method === 'GET' || method === 'HEAD' ? null : Readable.from(request);
  const init = { method, headers: toHeaderPairs(rawHeaders), body, duplex: 'half', signal: gone.signal } as const;
  const answer = await serveFetch(new Request(`http://shop${url}`, init), request.socket);
  response.writeHead(answer.status, {
    'x-seen': answer.headers.get('x-seen') ?? '',
    'funknode-reason': answer.headers.get('funknode-reason') ?? '',
  });
  await pipeline(answer.body ?? [], response).catch(() => response.destroy());
});

const keyPair = { private_key: Buffer.from(tls?.key ?? ''), cert_chain: Buffer.from(tls?.cert ?? '') };
const words = new WordServer(node.id, node, {
  ...routerOptions,
  ...(tls !== undefined && { serverCredentials: ServerCredentials.createSsl(null, [keyPair], false) }),
});
followGrpcPlans(words);
await words.listen();
await node.setEndpoint('http', { host, port: portOf(http) });
await node.setEndpoint('words', words.endpoint);
const { endpoints } = node.view();
print({
  ports: { http: portOf(http), fetch: portOf(fetchStyle), grpc: words.endpoint.port },
  gossip: formatEndpoint(endpoints.get('ep.serf') ?? { host, port: 0 }),
  management: formatEndpoint(endpoints.get('ep.clusterfunk.management') ?? { host, port: 0 }),
  ca: tls?.ca,
});

/**
 * Prints the state once both nodes are serving and no request is still in flight, since that would delay a handover.
 */
async function printState(): Promise<void> {
  const owned = (): ShardId[] => SHARDS.filter((shard) => node.owns(shard) !== undefined);
  await until(() => owned().length === 1 && ['http', 'words'].every((name) => node.endpoints(name).size === 2));
  const [shard] = owned();
  for (const each of [router, words.router]) {
    await until(() => each.waiting === 0);
    await each.whenIdle(SHARDS, { signal: AbortSignal.timeout(60_000) });
  }
  print({ shard, unexpected: unexpected.splice(0) });
}
