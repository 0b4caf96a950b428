/** The shop's HTTP API. Any process accepts a request, and the owner of the cart serves it. */
import { createServer, type IncomingMessage, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import Fastify, { type FastifyError, type FastifyInstance } from 'fastify';
import type { FunkNode } from 'funknode';
import { HttpRouting, ShardRouter } from 'funknode/routing';
import type { Shop } from './shop.ts';

interface CartRequest {
  Params: { cart: string };
}

const ITEM = { type: 'object', required: ['cents'], properties: { cents: { type: 'integer', minimum: 1 } } };

/** In a secured cluster, the server uses the node's certificate, so call this after `node.start()`. */
export function createApp(node: FunkNode, shop: Shop): { app: FastifyInstance; routing: HttpRouting } {
  const router = new ShardRouter(node, { service: 'orders', ...(node.tls && { tls: () => node.tls ?? {} }) });
  const routing = new HttpRouting(router, { behindProxy: true });

  /** A cart's requests have the same key as its entity, so they are served where the entity lives. */
  function shardOf({ url = '' }: IncomingMessage): number | undefined {
    const cart = /^\/carts\/([^/?]+)/.exec(url)?.[1];
    return cart === undefined ? undefined : router.shardOf(decodeURIComponent(cart));
  }

  function serverFactory(handle: RequestListener): Server {
    const listener = routing.handler(shardOf, (request, response) => handle(request, response));
    if (node.tls === undefined) return createServer(listener);
    const server = createTlsServer(node.tls, listener);
    router.keepCertificateCurrent(server);
    return server;
  }

  const app = Fastify({ serverFactory });
  // The load balancer removes this process while it drains.
  app.get('/health', (_request, reply) => reply.code(routing.isShuttingDown ? 503 : 200).send());
  app.post<CartRequest & { Body: { cents: number } }>(
    '/carts/:cart/items',
    { schema: { body: ITEM } },
    async (request) => ({
      cents: await shop.add(request.params.cart, request.body.cents),
    }),
  );
  app.post<CartRequest>('/carts/:cart/checkout', (request) => shop.checkOut(request.params.cart));
  app.setErrorHandler<FastifyError>((error, _request, reply) =>
    reply.code(error.code === 'CART_CLOSED' ? 409 : (error.statusCode ?? 500)).send(error),
  );
  return { app, routing };
}
