/** Opens a connection to each kind of listener of a secured node, and checks repeatedly whether it is served. */
import { Agent, request } from 'node:https';
import { type ClientHttp2Stream, connect as connectHttp2 } from 'node:http2';
import type { Duplex } from 'node:stream';
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls';
import { controlRequest, encodeRequest } from '../../../../src/entities/calls/messages.ts';
import type { Endpoint, FunkNode } from '../../../../src/index.ts';

export type ClientCertificate = Pick<ConnectionOptions, 'cert' | 'key'>;

export interface Connection {
  /** Sends a request on this connection, and resolves with true if the node serves it. It never reconnects. */
  isServed(): Promise<boolean>;
  close(): void;
}

export interface Listener {
  readonly name: string;
  readonly endpoint: string;
  readonly admits: 'nodes' | 'nodes and users';
  open(node: FunkNode, certificate: ClientCertificate): Connection;
}

/** A `RangeRequest` for the key `k`. */
const RANGE = [0x0a, 1, 0x6b];
/** A `WatchRequest` that creates a watch on the key `k`. */
const CREATE_WATCH = [0x0a, 3, ...RANGE];
/** A `WatchResponse` with `canceled` set contains these bytes. */
const CANCELED = Buffer.from([0x20, 1, 0x32]);

export const LISTENERS: readonly Listener[] = [
  listener('management', 'clusterfunk.management', 'h2', unary('/funk.v1.Node/GetStatus', [])),
  listener('management on the gossip port', 'serf', 'h2', unary('/funk.v1.Node/GetStatus', [])),
  listener('etcd', 'client', 'h2', unary('/etcdserverpb.KV/Range', RANGE)),
  listener('etcd stream', 'client', 'h2', streaming('/etcdserverpb.Watch/Watch', CREATE_WATCH)),
  listener('etcd gateway', 'client', 'http/1.1', page('/v3/kv/range', '{"key":"aw=="}')),
  listener('metrics', 'http', 'http/1.1', page('/metrics')),
  listener('console', 'http', 'http/1.1', page('/console/routing')),
  { ...listener('Raft', 'raft', 'h2', streaming('/funk.v1.Peer/Exchange', [])), admits: 'nodes' },
  { ...listener('entities', 'entities', undefined, entityCalls), admits: 'nodes' },
];

type Protocol = (socket: TLSSocket, node: FunkNode) => () => Promise<boolean>;

function listener(name: string, endpoint: string, alpn: string | undefined, protocol: Protocol): Listener {
  const open = (node: FunkNode, certificate: ClientCertificate): Connection => {
    const at = node.endpoints(endpoint).get(node.id) as Endpoint;
    const socket = connect({ ...at, ...certificate, rejectUnauthorized: false, ALPNProtocols: alpn ? [alpn] : [] });
    const ask = protocol(
      socket.on('error', () => undefined),
      node,
    );
    const closed = new Promise<boolean>((resolve) => socket.once('close', () => resolve(false)));
    return {
      isServed: async () => !socket.destroyed && (await Promise.race([ask().catch(() => false), closed])),
      close: () => void socket.destroy(),
    };
  };
  return { name, endpoint, admits: 'nodes and users', open };
}

function grpcCalls(socket: TLSSocket, path: string): () => ClientHttp2Stream {
  const session = connectHttp2('https://node', { createConnection: () => socket }).on('error', () => undefined);
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' };
  return () => session.request(headers).on('error', () => undefined);
}

function grpcFrame(message: readonly number[]): Buffer {
  return Buffer.from([0, 0, 0, 0, message.length, ...message]);
}

/** Resolves with the next data, or with undefined if the stream ends first. */
function nextData(stream: Duplex): Promise<Buffer | undefined> {
  if (stream.readableEnded || stream.destroyed) return Promise.resolve(undefined);
  return new Promise((resolve) => {
    const done = (data?: unknown): void => {
      stream.off('data', done).off('end', done).off('close', done);
      resolve(data instanceof Buffer ? data : undefined);
    };
    stream.on('data', done).on('end', done).on('close', done);
  });
}

function unary(path: string, message: readonly number[]): Protocol {
  return (socket) => {
    const call = grpcCalls(socket, path);
    return async () => (await nextData(call().end(grpcFrame(message)))) !== undefined;
  };
}

/** Uses one stream for all requests, each of which has one response. */
function streaming(path: string, message: readonly number[]): Protocol {
  return (socket) => {
    const stream = grpcCalls(socket, path)().resume();
    return async () => {
      const response = nextData(stream);
      stream.write(grpcFrame(message));
      return (await response)?.includes(CANCELED) === false;
    };
  };
}

function page(path: string, body?: string): Protocol {
  return (socket) => {
    const agent = Object.assign(new Agent({ keepAlive: true }), { createConnection: () => socket });
    return () =>
      new Promise((resolve, reject) => {
        const options = { agent, host: '127.0.0.1', path, method: body === undefined ? 'GET' : 'POST' };
        request(options, (response) => response.resume().on('end', () => resolve(response.statusCode === 200)))
          .on('error', reject)
          .end(body);
      });
  };
}

function entityCalls(socket: TLSSocket, node: FunkNode): () => Promise<boolean> {
  socket.write(`${JSON.stringify(['funknode-entities', 1, 'entities', String(node.view().clusterId), node.id])}\n`);
  let id = 0;
  return async () => {
    socket.write(`${encodeRequest(++id, controlRequest('describe'))}\n`);
    return (await nextData(socket)) !== undefined;
  };
}
