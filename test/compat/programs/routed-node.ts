/**
 * An application that runs on a node of any build. It responds to each request with the node that serves the shard and
 * its fencing token, and also accepts requests for other nodes' shards. The arguments are the root of the build, the
 * node options and the service port. If the build has entities, `/journals/KEY` appends to one and returns its length,
 * and `/journals/KEY/OTHER` does so with a nested call from the entity OTHER. `/keys/COUNT` returns the shards of the keys
 * `key-0`, `key-1` and so on, or null if the build has no `shardOf`.
 */
import { createServer } from 'node:http';
import type * as library from '../../../src/index.ts';
import type * as routingLibrary from '../../../src/routing.ts';
import { openJournals } from '../application.ts';
import { importEntry, openBuild } from '../build.ts';

const [root = '', options = '{}', port = ''] = process.argv.slice(2);
const build = openBuild(root);
const { FunkNode } = await importEntry<typeof library>(build, '.');
const { HttpRouting, ShardRouter } = await importEntry<typeof routingLibrary>(build, './routing');

let router: routingLibrary.ShardRouter | undefined;
const node = new FunkNode(JSON.parse(options) as library.NodeOptions, {
  onRelease: async (shards) => router?.whenIdle(shards),
});
node.subscribe((event) => process.stdout.write(`${JSON.stringify(event)}\n`));
const journals = './entities' in build.manifest.exports ? await openJournals(build, node) : undefined;
await node.start();
router = new ShardRouter(node, { service: 'shop', waitMsMax: 60_000 });
const routing = new HttpRouting(router);
/** Extracts the shard from a path such as `/shards/17`. */
const shardOf = (url = ''): number => Number(url.slice(url.lastIndexOf('/') + 1));
const serveShard = routing.handler(
  ({ url }) => shardOf(url),
  ({ url }, response, ownership) =>
    response.end(JSON.stringify({ node: node.id, shard: shardOf(url), epoch: ownership?.epoch })),
);
const shardsOfKeys = (length: number): number[] | null =>
  Reflect.has(node, 'shardOf') ? Array.from({ length }, (_, i) => node.shardOf(`key-${i}`)) : null;
const server = createServer((request, response) => {
  const [, count] = /^\/keys\/(\d+)/u.exec(request.url ?? '') ?? [];
  if (count !== undefined) return void response.end(JSON.stringify(shardsOfKeys(Number(count))));
  const [, key, via] = /^\/journals\/([^/]+)(?:\/(.+))?/u.exec(request.url ?? '') ?? [];
  if (key === undefined || journals === undefined) return serveShard(request, response);
  const length = via === undefined ? journals.get(key).append(node.id) : journals.get(via).forward(key, node.id);
  void length.then(String, String).then((text) => response.end(text));
});
// A stalled client would not notice that an idle connection has timed out, and its next request would fail.
server.keepAliveTimeout = 0;
server.listen(
  Number(port),
  '127.0.0.1',
  () => void node.setEndpoint('shop', { host: '127.0.0.1', port: Number(port) }),
);

process.once('SIGTERM', () => {
  // Hand over the shards first, while requests are still being accepted.
  void node.stop().then(() => {
    router?.close();
    server.close(() => process.exit(0));
    setInterval(() => server.closeIdleConnections(), 500);
  });
});
