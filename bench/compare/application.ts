/** An application with an embedded node, entities, and the two routers. Like the HTTP quick start, it has no hooks. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { pipeline } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { MethodDefinition, ServerUnaryCall, ServerWritableStream, sendUnaryData } from '@grpc/grpc-js';
import { murmur3Shard } from '../../src/model/shards/shard-functions.ts';
import type { FunkNode, NodeOptions } from '../../src/index.ts';
import type { Build } from '../../test/compat/build.ts';
import { ECHO } from '../lib/echo.ts';
import { loadEntry, loadGrpc } from './library.ts';

const HOST = '127.0.0.1';

/** A request is a path such as `/short/ann`, which names one of these responses and a key. */
export const RESPONSES = {
  short: { chunks: 1, chunkBytes: 100, intervalMs: 0 },
  long: { chunks: 8, chunkBytes: 16_384, intervalMs: 0 },
  download: { chunks: 40, chunkBytes: 1_024, intervalMs: 1_000 },
} as const;
export type ResponseName = keyof typeof RESPONSES;

type Method = MethodDefinition<string, string>;
export const UNARY: Method = ECHO['Say'] as Method;
export const STREAMING: Method = { ...UNARY, path: '/bench.Echo/List', responseStream: true };

interface Service {
  readonly address: string;
  close(): void;
}

export interface Application {
  readonly addresses: Record<string, string>;
  readonly node: FunkNode;
  /** Calls an entity, which saves its state. */
  addToCart(key: string): Promise<number>;
  stop(): Promise<void>;
}

export function responseBytes(name: ResponseName): number {
  return RESPONSES[name].chunks * RESPONSES[name].chunkBytes;
}

function responseName(path: string): ResponseName {
  return path.split('/')[1] as ResponseName;
}

async function* responseChunks(path: string): AsyncGenerator<string> {
  const { chunks, chunkBytes, intervalMs } = RESPONSES[responseName(path)];
  for (let sent = 0; sent < chunks; sent += 1) {
    if (sent > 0 && intervalMs > 0) await sleep(intervalMs);
    yield 'x'.repeat(chunkBytes);
  }
}

/** The client checks that the response is complete, so errors are ignored here. */
function respond(path: string, output: NodeJS.WritableStream): void {
  pipeline(responseChunks(path), output, () => undefined);
}

async function serveHttp(build: Build, node: FunkNode): Promise<Service> {
  const { HttpRouting, ShardRouter } = await loadEntry(build, './routing');
  const { tls } = node;
  const routing = new HttpRouting(new ShardRouter(node, { service: 'web', ...(tls && { tls }) }));
  const handler = routing.handler(
    ({ url = '' }, count) => murmur3Shard(url, count),
    ({ url = '' }, response) => respond(url, response.setHeader('content-length', responseBytes(responseName(url)))),
  );
  const server = tls ? createSecureServer(tls, handler) : createServer(handler);
  await once(server.listen(0, HOST), 'listening');
  const { port } = server.address() as AddressInfo;
  await node.setEndpoint('web', { port });
  return { address: `${HOST}:${port}`, close: () => server.close() };
}

async function serveGrpc(build: Build, node: FunkNode): Promise<Service> {
  const { GrpcRouting, ShardRouter } = await loadEntry(build, './routing');
  const { Server, ServerCredentials } = loadGrpc(build);
  const { tls } = node;
  const routing = new GrpcRouting(new ShardRouter(node, { service: 'rpc', ...(tls && { tls }) }));
  const server = new Server({ interceptors: [routing.interceptor] });
  const route = { shardOf: (path: string, count: number) => murmur3Shard(path, count) };
  server.addService(routing.service({ Say: UNARY, List: STREAMING }, { Say: route, List: route }), {
    Say: (call: ServerUnaryCall<string, string>, callback: sendUnaryData<string>) => callback(null, call.request),
    List: (call: ServerWritableStream<string, string>) => respond(call.request, call),
  });
  const credentials = tls
    ? ServerCredentials.createSsl(null, [
        { cert_chain: Buffer.from(tls.cert ?? ''), private_key: Buffer.from(tls.key ?? '') },
      ])
    : ServerCredentials.createInsecure();
  const port = await promisify(server.bindAsync.bind(server))(`${HOST}:0`, credentials);
  await node.setEndpoint('rpc', { port });
  return { address: `${HOST}:${port}`, close: () => server.tryShutdown(() => undefined) };
}

export async function startApplication(build: Build, options: NodeOptions): Promise<Application> {
  const library = await loadEntry(build, '.');
  const { Entity, entities } = await loadEntry(build, './entities');
  class Cart extends Entity {
    state = { items: 0 };
    add(): number {
      this.state.items += 1;
      return this.state.items;
    }
  }
  const node = new library.FunkNode(options);
  const app = entities(node, { Cart });
  await node.start();
  const [http, grpc] = await Promise.all([serveHttp(build, node), serveGrpc(build, node)]);
  await node.ready();
  const own = [...node.view().endpoints].map(([name, { port }]) => [name, `${HOST}:${port}`]);
  return {
    addresses: { ...Object.fromEntries(own), 'ep.web': http.address, 'ep.rpc': grpc.address },
    node,
    addToCart: (key) => app.get(Cart, key).add(),
    async stop() {
      await node.stop();
      http.close();
      grpc.close();
    },
  };
}
