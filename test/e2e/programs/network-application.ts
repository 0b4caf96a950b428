/**
 * An application with a router, entities and a lock. Its arguments are the root of a build and the node's options.
 * Port 8080 is the routed service, and port 8000 on loopback runs checks from inside the node's machine.
 */
import { createServer, get, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import type * as entityLibrary from '../../../src/entities.ts';
import type * as library from '../../../src/index.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';
import type * as recipeLibrary from '../../../src/recipes.ts';
import type * as routingLibrary from '../../../src/routing.ts';
import { importEntry, openBuild } from '../../compat/build.ts';

const [root = '', options = '{}', worker = '0'] = process.argv.slice(2);
const servicePort = 8080 + Number(worker);
const checkPort = 8000 + Number(worker);
const build = openBuild(root);
const { FunkNode } = await importEntry<typeof library>(build, '.');
const { HttpRouting, ShardRouter } = await importEntry<typeof routingLibrary>(build, './routing');
const { Entity, entities } = await importEntry<typeof entityLibrary>(build, './entities');
const { coordination } = await importEntry<typeof recipeLibrary>(build, './recipes');

const print = (line: object): unknown => process.stdout.write(`${Date.now()} ${JSON.stringify(line)}\n`);
const logger: Logger = {
  log: (level, event, fields) => level === 'debug' || print({ level, event, ...fields }),
  child: () => logger,
};
const node = new FunkNode(JSON.parse(options) as library.NodeOptions, { logger });
node.subscribe(({ kind }) => print({ kind }));

class Visits extends Entity {
  state = 0;
  add(): string {
    this.state += 1;
    return node.id;
  }
}

const app = entities(node, { Visits });
await node.start();
const shared = coordination(node, { namespace: 'shop' });
const router = new ShardRouter(node, { service: 'shop', ...(node.tls && { tls: () => node.tls ?? {} }) });
const routed: RequestListener = new HttpRouting(router).handler(
  ({ url = '' }) => router.shardOf(url),
  ({ url = '' }, response) => void setTimeout(() => response.end(node.id), Number(url.split('/')[3])),
);
(node.tls === undefined ? createServer(routed) : createTlsServer(node.tls, routed)).listen(servicePort);
await node.setEndpoint('shop', { host: node.config.interface.address, port: servicePort });

const KEYS = Array.from({ length: 60 }, (_, index) => `key-${index}`);

function route(key: string, delayMs = 0): Promise<string> {
  return new Promise((resolve, reject) => {
    get(`http://127.0.0.1:${checkPort}/routed/${key}/${delayMs}`, (response) => resolve(text(response))).on(
      'error',
      reject,
    );
  });
}

async function owners(call: (key: string) => Promise<string>): Promise<string> {
  return [...new Set(await Promise.all(KEYS.map(call)))].sort().join();
}

const CHECKS: Readonly<Record<string, () => Promise<unknown>>> = {
  '/owners': async () => node.state === 'Operational' && (await owners(async (key) => String(node.ownerOf(key)))),
  '/routing': () => owners((key) => route(key)),
  '/slow': () => owners((key) => route(key, 15_000)),
  '/entities': () => owners((key) => app.get(Visits, key).add()),
  '/lock': async () => (await shared.lock(node.id)).release().then(() => 'released'),
  /** Routes requests for three seconds, and returns the duration of the slowest in milliseconds. */
  '/load': async () => {
    const endsAt = performance.now() + 3_000;
    let slowestMs = 0;
    print({ kind: 'loadStarted' });
    await Promise.all(
      KEYS.map(async (key, index) => {
        for (let startedAt = performance.now(); startedAt < endsAt; startedAt = performance.now()) {
          await route(key, (index % 4) * 300);
          slowestMs = Math.max(slowestMs, performance.now() - startedAt);
          await sleep(200);
        }
      }),
    );
    return Math.round(slowestMs);
  },
};

createServer((request, response) => {
  const check = CHECKS[request.url ?? ''];
  if (check === undefined) routed(request, response);
  else
    void check()
      .then(String, String)
      .then((result) => response.end(result));
}).listen(checkPort, '127.0.0.1');
