/**
 * An application with an embedded voter, entities and both routers. It also runs the bare servers that are their
 * floors, whose proxies forward every request to the second application.
 */
import { once } from 'node:events';
import { Agent, createServer, get, type RequestListener } from 'node:http';
import { promisify } from 'node:util';
import type { handleUnaryCall, Server } from '@grpc/grpc-js';
import type { FunkNode, NodeOptions } from '../../src/index.ts';
import { until } from '../../test/support/until.ts';
import { loadEntry, loadGrpc } from '../compare/library.ts';
import { ECHO } from '../lib/echo.ts';
import { SMALL, type Target } from './trial.ts';

export const PORTS = { web: 8080, bareWeb: 8081, webProxy: 8082, rpc: 8083, bareRpc: 8084 } as const;
/** Responds with as many bytes as the request names, in decimal digits. */
export const EMPTY = '/bench.Empty/Call';
export const FORWARD = '/bench.Empty/Forward';
const ZEROS: Buffer = Buffer.alloc(1_024 * 1_024);
const SETTLE_MS = 60_000;

export interface Application {
  readonly node: FunkNode;
  /** Returns a reference to an entity. `write` saves its state. */
  entity(key: string): { read(): Promise<number>; write(note: string): Promise<number> };
}

export function unchanged(bytes: Buffer): Buffer {
  return bytes;
}

export async function startApplication(target: Target, options: NodeOptions): Promise<Application> {
  const { FunkNode } = await loadEntry(target.build, '.');
  const { Entity, entities } = await loadEntry(target.build, './entities');
  class Note extends Entity {
    state = { version: 0, note: SMALL };
    read(): number {
      return this.state.version;
    }
    write(note: string): number {
      this.state.note = note;
      return ++this.state.version;
    }
  }
  const node = new FunkNode(options);
  const app = entities(node, { Note });
  await node.start();
  await serveHttp(target, node, String(options.interface));
  await serveGrpc(target, node, String(options.interface));
  await node.ready();
  const isSettled = (): boolean =>
    node.members.filter(({ raft }) => raft === 'Voter').length === 3 &&
    node.endpoints('rpc').size === 3 &&
    new Set(Array.from({ length: 100 }, (_, key) => node.ownerOf(`${key}`))).size === 3;
  await until('three applications vote and own shards', () => isSettled() || 'not yet', SETTLE_MS);
  return { node, entity: (key) => app.get(Note, key) };
}

/** A path has the form `/KEY/BYTES`. */
async function serveHttp({ build, hosts }: Target, node: FunkNode, host: string): Promise<void> {
  const { HttpRouting, ShardRouter } = await loadEntry(build, './routing');
  const routing = new HttpRouting(new ShardRouter(node, { service: 'web' }));
  const agent = new Agent({ keepAlive: true });
  const respond: RequestListener = ({ url = '' }, response) =>
    response.end(ZEROS.subarray(0, Number(url.split('/')[2])));
  const forward: RequestListener = ({ url, headers }, response) =>
    get({ host: hosts[1], port: PORTS.bareWeb, path: url, headers, agent }, (upstream) =>
      upstream.pipe(response.writeHead(upstream.statusCode ?? 502, upstream.headers)),
    );
  const routed = routing.handler(({ url = '' }) => node.shardOf(url.split('/')[1] ?? ''), respond);
  for (const [port, listener] of [
    [PORTS.web, routed],
    [PORTS.bareWeb, respond],
    [PORTS.webProxy, forward],
  ] as const) {
    // A connection that the server closes for being idle would fail the request that is sent at the same moment.
    await once(createServer({ keepAliveTimeout: 0 }, listener).listen(port, host), 'listening');
  }
  await node.setEndpoint('web', { host, port: PORTS.web });
}

async function serveGrpc({ build, hosts }: Target, node: FunkNode, host: string): Promise<void> {
  const { GrpcRouting, ShardRouter } = await loadEntry(build, './routing');
  const grpc = loadGrpc(build);
  const listen = (server: Server, port: number): Promise<number> =>
    promisify(server.bindAsync.bind(server))(`${host}:${port}`, grpc.ServerCredentials.createInsecure());

  const routing = new GrpcRouting(new ShardRouter(node, { service: 'rpc' }));
  const routed = new grpc.Server({ interceptors: [routing.interceptor] });
  const echo: handleUnaryCall<string, string> = ({ request }, callback) => callback(null, request);
  const routes = { Say: { shardOf: (key: unknown) => node.shardOf(String(key)) } };
  routed.addService(routing.service(ECHO, routes), { Say: echo });

  const bare = new grpc.Server();
  const next = new grpc.Client(`${hosts[1]}:${PORTS.bareRpc}`, grpc.credentials.createInsecure());
  const methods: Record<string, handleUnaryCall<Buffer, Buffer>> = {
    [EMPTY]: ({ request }, callback) => callback(null, ZEROS.subarray(0, Number(request.toString()))),
    [FORWARD]: ({ request }, callback) => next.makeUnaryRequest(EMPTY, unchanged, unchanged, request, callback),
  };
  for (const [path, handler] of Object.entries(methods)) bare.register(path, handler, unchanged, unchanged, 'unary');

  await Promise.all([listen(routed, PORTS.rpc), listen(bare, PORTS.bareRpc)]);
  await node.setEndpoint('rpc', { host, port: PORTS.rpc });
}
