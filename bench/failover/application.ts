/** Makes an embedded node route HTTP requests by their path, and hold a lock whose loss it reports. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import { murmur3Shard } from '../../src/model/shards/shard-functions.ts';
import type { FunkNode } from '../../src/index.ts';
import type * as Recipes from '../../src/recipes.ts';
import type * as Routing from '../../src/routing.ts';

export const APPLICATION_PORT = 8080;

/** `load` loads an entry point of the build that is measured. */
export async function serve(node: FunkNode, host: string, load: (name: string) => unknown): Promise<void> {
  const { HttpRouting, ShardRouter } = load('funknode/routing') as typeof Routing;
  const { coordination } = load('funknode/recipes') as typeof Recipes;
  const { tls } = node;
  const routing = new HttpRouting(new ShardRouter(node, { service: 'web', ...(tls && { tls: () => tls }) }));
  const handler = routing.handler(
    ({ url = '' }, shardCount) => murmur3Shard(url, shardCount),
    (_request, response) => response.end(node.id),
  );
  const server = tls === undefined ? createServer(handler) : createSecureServer(tls, handler);
  await once(server.listen(APPLICATION_PORT, host), 'listening');
  await node.setEndpoint('web', { port: APPLICATION_PORT });
  await node.ready();
  const lock = await coordination(node, { namespace: 'bench' }).lock(node.id);
  lock.signal.addEventListener('abort', () => process.stdout.write('{"event":"lockLost"}\n'));
}
