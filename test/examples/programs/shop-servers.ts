/** The shop service that the client examples call, over gRPC (`ep.shop`) and HTTP (`ep.web`). */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { promisify } from 'node:util';
import { type sendUnaryData, Server, ServerCredentials, type ServerUnaryCall } from '@grpc/grpc-js';
import type { FunkNode } from 'funknode';
import { GrpcRouting, HttpRouting, servedOwnership, ShardRouter } from 'funknode/routing';
import { type Order, type Receipt, ShopService } from './shop.ts';

const host = '10.0.0.1';

/** Starts both servers, and returns a function that closes them. */
export async function serveShop(node: FunkNode): Promise<() => void> {
  const shop = new GrpcRouting(new ShardRouter(node, { service: 'shop' }));
  const grpc = new Server({ interceptors: [shop.interceptor] });
  grpc.addService(shop.service(ShopService, { Buy: { shardOf: (order) => node.shardOf(order.customer) } }), {
    Buy: (call: ServerUnaryCall<Order, Receipt>, callback: sendUnaryData<Receipt>) =>
      callback(null, { token: servedOwnership(call.metadata)?.epoch ?? 0 }),
  });
  await promisify(grpc.bindAsync.bind(grpc))(`${host}:8080`, ServerCredentials.createInsecure());
  await node.setEndpoint('shop', { host, port: 8080 });

  const web = new HttpRouting(new ShardRouter(node, { service: 'web' }));
  const answer = web.handler(
    (request) => node.shardOf(request.url ?? ''),
    (request, response) => response.end(`the page ${request.url}`),
  );
  const http = createServer(answer).listen(8081, host);
  await once(http, 'listening');
  await node.setEndpoint('web', { host, port: 8081 });
  return () => {
    grpc.forceShutdown();
    http.close();
    http.closeAllConnections();
  };
}
