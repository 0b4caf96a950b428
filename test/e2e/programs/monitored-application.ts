/**
 * An application that embeds a node without a logger. Its arguments are the package's directory, the node's options as
 * JSON, and `entities` if it hosts entities. After SIGUSR2, it sends requests through a router for a service that no
 * node serves. After SIGHUP, it has a colocated task set.
 */
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { join } from 'node:path';

const [root = '', options = '', hosts] = process.argv.slice(2);
const load = createRequire(join(root, 'package.json'));
const { FunkNode } = load('funknode') as typeof import('../../../src/index.ts');
const { Entity, entities } = load('funknode/entities') as typeof import('../../../src/entities.ts');
const { runTasks } = load('funknode/tasks') as typeof import('../../../src/tasks.ts');

class Cart extends Entity {
  state: string[] = [];
}

const node = new FunkNode(JSON.parse(options));
if (hosts === 'entities') entities(node, { Cart }, { name: 'shop', port: 7951, onError: console.error });
process.once('SIGUSR2', () => {
  const { HttpRouting, ShardRouter } = load('funknode/routing') as typeof import('../../../src/routing.ts');
  const router = new ShardRouter(node, { service: 'users', onError: () => undefined });
  const handle = new HttpRouting(router).fetch(
    ({ url }) => router.shardOf(url),
    () => Promise.reject(new Error('the database is down')),
  );
  setInterval(() => void handle(new Request(`http://any/${Date.now()}`)).catch(() => undefined), 250);
});
process.once(
  'SIGHUP',
  () => void runTasks(node, 'relay', 32, ({ signal }) => once(signal, 'abort'), { colocate: true }),
);
process.once('SIGTERM', () => void node.stop().then(() => process.exit()));
await node.start();
