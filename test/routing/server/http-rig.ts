/** Two HTTP servers with routers, on a fake cluster in which the second server owns every routed request. */
import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import type { TestContext } from 'node:test';
import { HttpRouting, type HttpRoutingOptions } from '../../../src/routing/server/http-routing.ts';
import { ShardRouter, type ShardRouterOptions } from '../../../src/routing/server/shard-router.ts';
import { FakeCluster } from './fake-cluster.ts';
import { rawExchange, type RawResponse } from './raw-http.ts';

/** Creates a router for the service `shop` and its HTTP routing, and gives each its own options. */
export function createRouting(
  node: ConstructorParameters<typeof ShardRouter>[0],
  options: Partial<ShardRouterOptions> & HttpRoutingOptions,
): { readonly router: ShardRouter; readonly routing: HttpRouting } {
  const { answerTimeoutMs, forwardedMax, behindProxy, methodOf, ...routerOptions } = options;
  const router = new ShardRouter(node, { service: 'shop', ...routerOptions });
  const httpOptions = { answerTimeoutMs, forwardedMax, behindProxy, methodOf } as HttpRoutingOptions;
  return { router, routing: new HttpRouting(router, httpOptions) };
}

/** A shard function that always returns the owner's shard. */
export const OWNED = (): number => 1;

export interface HttpNode {
  readonly router: ShardRouter;
  readonly routing: HttpRouting;
  readonly server: Server;
  readonly port: number;
  readonly url: string;
  /** The errors passed to `onError`. */
  readonly errors: unknown[];
  connect(): Socket;
  /** Sends a request line, a `Host` header, any additional header lines, and a body. */
  raw(line: string, headers?: readonly string[], body?: string): Promise<RawResponse>;
  /** Closes the router and returns its rejection counts by reason. */
  refusals(): Record<string, number>;
}

export interface HttpPair {
  readonly cluster: FakeCluster;
  readonly forwarder: HttpNode;
  readonly owner: HttpNode;
}

/** Starts both nodes. `application` is called once for each node, and may also add listeners to the server. */
export async function httpPair(
  context: TestContext,
  application: (routing: HttpRouting, server: Server) => RequestListener,
  options: Partial<ShardRouterOptions> & HttpRoutingOptions = {},
): Promise<HttpPair> {
  const cluster = new FakeCluster(['n1', 'n2']);
  const open = async (id: string): Promise<HttpNode> => {
    const errors: unknown[] = [];
    const onError = (error: unknown): void => void errors.push(error);
    const handle = cluster.handle(id);
    const { router, routing } = createRouting({ handle }, { waitMsMax: 30_000, onError, ...options });
    const server = createServer();
    const sockets = new Set<Socket>();
    server.on('connection', (socket) => sockets.add(socket));
    server.on('request', application(routing, server));
    await once(server.listen({ port: 0, host: '127.0.0.1', backlog: 4_096 }), 'listening');
    const { port } = server.address() as AddressInfo;
    cluster.publish(id, 'shop', { host: '127.0.0.1', port });
    context.after(() => {
      server.close();
      for (const socket of sockets) socket.destroy();
      routing.close();
      router.close();
    });
    const dial = (): Socket => connect({ port, host: '127.0.0.1', allowHalfOpen: true });
    return {
      router,
      routing,
      server,
      port,
      errors,
      url: `http://127.0.0.1:${port}`,
      connect: dial,
      raw: (line, headers = [], body = '') =>
        rawExchange(dial(), [line, 'Host: shop', ...headers, '', body].join('\r\n')),
      refusals: () => {
        router.close();
        const counts: Record<string, number> = {};
        for (const { reason, count } of handle.reports.flatMap(({ refusals }) => refusals))
          counts[reason] = (counts[reason] ?? 0) + count;
        return counts;
      },
    };
  };
  return { cluster, forwarder: await open('n1'), owner: await open('n2') };
}
