/**
 * An application on a node of any build: it answers each request for a shard with who serves it, under which token, and takes requests for the shards of others,
 * too. Arguments: the root of the build, the options of the node, the port of the service.
 */
import { createServer } from 'node:http';
import type * as library from '../../../src/index.ts';
import type * as routingLibrary from '../../../src/routing.ts';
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
await node.start();
router = new ShardRouter(node, { service: 'shop', waitMsMax: 60_000 });
const routing = new HttpRouting(router);
/** `/shards/17` */
const shardOf = (url = ''): number => Number(url.slice(url.lastIndexOf('/') + 1));
const server = createServer(
  routing.handler(
    ({ url }) => shardOf(url),
    ({ url }, response, ownership) =>
      response.end(JSON.stringify({ node: node.id, shard: shardOf(url), epoch: ownership?.epoch })),
  ),
);
server.listen(
  Number(port),
  '127.0.0.1',
  () => void node.setEndpoint('shop', { host: '127.0.0.1', port: Number(port) }),
);

process.once('SIGTERM', () => {
  // The shards go first, while requests are still taken.
  void node.stop().then(() => {
    router?.close();
    server.close();
    server.closeIdleConnections();
    setTimeout(() => process.exit(0), 500);
  });
});
