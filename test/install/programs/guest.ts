/** An application that uses the installed package in the way that its first argument names, and prints the result. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import type { createServer } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';

const load = createRequire(import.meta.url);
const [task = '', detail = ''] = process.argv.slice(2);

/** Lists the state that the application shares with its packages. */
function describeProcess(): string[] {
  const shared = { globalThis, Error, Promise, Symbol, object: Object.prototype, signal: AbortSignal.prototype };
  const logged: string[] = [];
  load('@grpc/grpc-js').setLogger({ error: () => logged.push('grpc-js logs errors') });
  load('@grpc/grpc-js').Metadata.fromHttp2Headers({ 'not valid': '' });
  const settings = [
    ...[Error.stackTraceLimit, Reflect.get(Error, 'prepareStackTrace'), EventEmitter.defaultMaxListeners],
    ...[process.env, process.title, process.cwd(), process.umask(), process.getMaxListeners()],
    ...[
      load('node:v8').cachedDataVersionTag(),
      load('node:os').getPriority(),
      load('node:dns').getDefaultResultOrder(),
    ],
    ...[load('rxjs').config, load('prom-client').register.getMetricsAsArray(), load('protobufjs').roots],
  ];
  return [
    ...logged,
    ...settings.map((value) => inspect(value)),
    ...Object.entries(shared).flatMap(([name, one]) => Reflect.ownKeys(one).map((key) => `${name}.${String(key)}`)),
    ...process.eventNames().flatMap((name) => process.rawListeners(name).map(() => `on ${String(name)}`)),
  ];
}

// Node.js defines some of its own globals on first use.
assert.ok(new Response());
const before = task === 'compare' ? describeProcess() : [];
const { FunkNode } = load('funknode') as typeof import('../../../src/index.ts');
const { coordination } = load('funknode/recipes') as typeof import('../../../src/recipes.ts');
const { connectKv, openClusterReader } = load('funknode/client') as typeof import('../../../src/client.ts');
const isSecured = detail === 'secured';
const node = new FunkNode({
  bootstrap: true,
  interface: '127.0.0.1',
  shards: 8,
  raftProfile: 'steady',
  dataDir: `data-${process.pid}`,
  secure: isSecured,
  ...(detail === 'caller' && { thread: 'caller' }),
});

async function useRecipes(source: Parameters<typeof coordination>[0], namespace: string): Promise<() => unknown> {
  const shared = coordination(source, { namespace, ttlMs: 6_000 });
  shared.schedule('tick', '* * * * * *', () => undefined);
  shared.queue('jobs').work(() => undefined);
  await shared.lock('invoice');
  using _mirror = await shared.sync('settings/');
  await shared.queue('jobs').put('hello');
  return () => shared.close();
}

/** Leaves background work running, and returns a function that ends it. */
async function useLibrary(): Promise<() => unknown> {
  const closeEmbedded = await useRecipes(node, 'shop');
  if (isSecured) return closeEmbedded;
  const addressOf = (name: string): string => `127.0.0.1:${node.view().endpoints.get(name)?.port}`;
  const closeRemote = await useRecipes(addressOf('ep.client'), 'remote');
  const address = addressOf('ep.clusterfunk.management');
  const [kv, reader] = [connectKv(address), openClusterReader(address)];
  await Promise.all([kv.put('color', 'green'), reader.ready()]);
  return () => Promise.all([kv.close(), reader.close(), closeRemote()]);
}

async function serveOneRequest(): Promise<void> {
  let started: ReturnType<typeof useLibrary> | undefined;
  // The tracer patches a module only when it is required.
  const server = (load('http').createServer as typeof createServer)((_request, response) => {
    started = useLibrary().finally(() => response.end());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await sleep(5_000);
  server.close().closeAllConnections();
  await (await started)?.();
}

function printChanges(): void {
  const added = describeProcess();
  const removed = before.filter((line) => !added.includes(line) || !added.splice(added.indexOf(line), 1));
  console.log(JSON.stringify([...removed.map((line) => `no longer ${line}`), ...added.sort()]));
}

await node.start();
await node.ready();
if (task === 'trace') await serveOneRequest();
else await (await useLibrary())();
if (task === 'compare') {
  load('funknode/offline');
  await new (load('funknode/routing').ShardRouter)(node, { service: 'users' }).close();
  await (await load('funknode/testing').startCluster({ size: 1 })).stop();
  printChanges();
  const { Entity, entities } = load('funknode/entities') as typeof import('../../../src/entities.ts');
  entities(node, { Cart: class extends Entity {} });
  printChanges();
}
await node.stop();
console.log('stopped');
