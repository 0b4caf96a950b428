/**
 * A routed HTTP service with a queue worker, a schedule, a singleton and an entity. It reports what happens on stdout,
 * and must exit on its own after SIGTERM. Its argument is a `ServiceOptions` in JSON.
 */
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import Fastify from 'fastify';
import { Entity, entities } from '../../../src/entities.ts';
import { FunkNode, type NodeOptions } from '../../../src/index.ts';
import { coordination } from '../../../src/recipes.ts';
import { HttpRouting, ShardRouter } from '../../../src/routing.ts';

export interface ServiceOptions {
  readonly node: NodeOptions;
  readonly port: number;
  /** `node` stops the node and then closes Fastify, `hook` shuts down in Fastify's `preClose` hook. */
  readonly stop: 'node' | 'shutDown' | 'hook';
  readonly drainMs?: number;
  readonly graceMs?: number;
}

const {
  node: settings,
  port,
  stop,
  drainMs = 0,
  graceMs = 5_000,
} = JSON.parse(process.argv[2] ?? '') as ServiceOptions;
const node = new FunkNode(settings);
const shared = coordination(node, { namespace: 'shop', ttlMs: 60_000 });
const receipts = shared.queue('receipts');

class Cart extends Entity {
  state = 0;

  payments(): number {
    return this.state;
  }

  async pay(jobMs: string): Promise<number> {
    // The method runs again if a pause costs the node its lease before the save, so a duplicate is expected.
    await receipts.add(jobMs, { id: 'receipt' });
    this.state += 1;
    return this.state;
  }
}

const carts = entities(node, { Cart });
await node.start();
receipts.work(async ({ text, signal }) => {
  console.log('job started');
  await sleep(Number(text), undefined, { signal });
  await carts.get(Cart, 'ann').payments();
  console.log('job finished');
});
shared.schedule('report', '0 0 1 1 *', () => undefined);
shared.singleton('mailer', async ({ signal }) => {
  console.log('singleton started');
  await once(signal, 'abort');
});

const routing = new HttpRouting(new ShardRouter(node, { service: 'shop' }));
const route = (handler: RequestListener): RequestListener =>
  routing.handler(
    () => undefined,
    (request, response) => handler(request, response),
  );
const app = Fastify({
  serverFactory: (handler) => createServer(route(handler)),
  ...(stop === 'hook' && { return503OnClosing: false, pluginTimeout: 0 }),
});
app.get<{ Querystring: { afterMs?: string; jobMs?: string } }>('/pay', async ({ query }) => {
  console.log('request started');
  await sleep(Number(query.afterMs ?? 0));
  return await carts.get(Cart, 'ann').pay(query.jobMs ?? '0');
});
app.get('/counts', () => receipts.counts());
app.get('/voters', async () => node.view().configuration.voters.length);
app.get('/singletons', async () => (await node.kv.range({ prefix: 'shop/.singleton/' })).count);
app.get('/stream', (_request, reply) => void reply.hijack().raw.writeHead(200).write('first'));
app.server.on(
  'upgrade',
  routing.upgrade(
    () => undefined,
    (_request, socket) => socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n'),
  ),
);
if (stop === 'hook') app.addHook('preClose', () => routing.shutDown(app.server, { drainMs, graceMs }));

async function shutDown(): Promise<void> {
  if (stop === 'node') await node.stop();
  if (stop === 'shutDown') await routing.shutDown(app.server, { drainMs, graceMs });
  await app.close();
  console.log('closed');
}

process.once('SIGTERM', () => void shutDown());
await app.listen({ host: '127.0.0.1', port });
await node.ready();
console.log('ready');
