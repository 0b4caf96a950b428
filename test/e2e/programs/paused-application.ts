/**
 * An application that continuously uses every recipe, the clients, both routers and entities. It has no handler for
 * uncaught errors, so any such error ends it. Its argument is an {@link ApplicationSettings} as JSON.
 */
import assert from 'node:assert/strict';
import { once, setMaxListeners } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { createServer as createTlsServer, get as tlsGet } from 'node:https';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type * as grpcLibrary from '@grpc/grpc-js';
import { randomBetween, SeededRandom } from '../../../src/base/random.ts';
import type * as clientLibrary from '../../../src/client.ts';
import type * as entitiesLibrary from '../../../src/entities.ts';
import type * as library from '../../../src/index.ts';
import type * as recipesLibrary from '../../../src/recipes.ts';
import type * as routingLibrary from '../../../src/routing.ts';
import { importEntry, openBuild } from '../../compat/build.ts';

export interface ApplicationSettings {
  /** The directory of the funknode package. */
  readonly root: string;
  readonly seed: number;
  readonly node: library.NodeOptions;
  /** Without it, the application only serves the others. */
  readonly remote?: {
    readonly stores: readonly string[];
    readonly management: readonly string[];
    readonly credentialFile: string | undefined;
  };
}

/** The event loop is blocked immediately, or just after the next request or the next gRPC stream has been started. */
export type Command =
  | { readonly kind: 'block'; readonly ms: number; readonly when: 'now' | 'afterRequest' | 'afterStream' }
  | { readonly kind: 'start' | 'report' | 'close' };

export interface Report {
  /** The number of times that each activity has succeeded. */
  readonly successes: Readonly<Record<string, number>>;
  readonly lastErrors: Readonly<Record<string, string>>;
  /** The errors that no outage explains. */
  readonly unexpected: readonly string[];
}

const settings = JSON.parse(process.argv[2] ?? '') as ApplicationSettings;
const build = openBuild(settings.root);
const { FunkNode, FunkError } = await importEntry<typeof library>(build, '.');
const client = await importEntry<typeof clientLibrary>(build, './client');
const { Entity, entities } = await importEntry<typeof entitiesLibrary>(build, './entities');
const { coordination } = await importEntry<typeof recipesLibrary>(build, './recipes');
const { GrpcRouting, HttpRouting, ShardRouter } = await importEntry<typeof routingLibrary>(build, './routing');
const grpc = createRequire(join(build.root, 'package.json'))('@grpc/grpc-js') as typeof grpcLibrary;

const random = new SeededRandom(settings.seed);
const report = {
  successes: {} as Record<string, number>,
  lastErrors: {} as Record<string, string>,
  unexpected: [] as string[],
};
const closing = new AbortController();
const { signal } = closing;
setMaxListeners(0, signal);
const activities: Promise<void>[] = [];
const cleanups: (() => unknown)[] = [];
const pendingBlocksMs: Map<string, number> = new Map();

/** A failure that the application's own HTTP or gRPC request is expected to have during a pause. */
class RequestFailedError extends Error {}

const randomKey = (): string => `key-${Math.floor(random.next() * 50)}`;

function succeeded(name: string): void {
  report.successes[name] = (report.successes[name] ?? 0) + 1;
}

function failed(name: string, error: unknown): void {
  report.lastErrors[name] = String(error);
  if (!(error instanceof FunkError || error instanceof RequestFailedError || signal.aborted))
    report.unexpected.push(`${name}: ${error instanceof Error ? error.stack : String(error)}`);
}

/** Registers an activity that succeeds or fails in the background. */
function background(name: string): { readonly onSuccess: () => void; readonly onError: (error: unknown) => void } {
  report.successes[name] = 0;
  return { onSuccess: () => succeeded(name), onError: (error) => failed(name, error) };
}

function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  process.send?.('unblocked');
}

/** Blocks once the request has been written, so that its response and its deadline both arrive during the block. */
function blockIfPending(when: string): void {
  const ms = pendingBlocksMs.get(when);
  if (pendingBlocksMs.delete(when)) setImmediate(() => setImmediate(() => block(ms ?? 0)));
}

// Lease renewals and watches are streams that the library starts in the background.
grpc.Client.prototype.makeBidiStreamRequest = new Proxy(Reflect.get(grpc.Client.prototype, 'makeBidiStreamRequest'), {
  apply(target, self, args) {
    blockIfPending('afterStream');
    return Reflect.apply(target, self, args);
  },
});

function rest(ms: number): Promise<void> {
  return sleep(ms, undefined, { signal }).catch(() => undefined);
}

function repeat(name: string, step: () => Promise<unknown>): void {
  const { onSuccess, onError } = background(name);
  const run = async (): Promise<void> => {
    await rest(randomBetween(random, 0, 10_000));
    while (!signal.aborted) {
      const stepping = step().then(onSuccess, onError);
      blockIfPending('afterRequest');
      await stepping;
      await rest(randomBetween(random, 1_000, 15_000));
    }
  };
  activities.push(run());
}

/** Counts each value as a success. The iteration is opened again if it fails. */
function follow(name: string, open: () => AsyncIterable<unknown>): void {
  const { onSuccess, onError } = background(name);
  const run = async (): Promise<void> => {
    for (; !signal.aborted; await rest(3_000)) {
      try {
        for await (const _ of open()) onSuccess();
      } catch (error) {
        onError(error);
      }
    }
  };
  activities.push(run());
}

class Account extends Entity {
  state = { balance: 0, alarms: 0 };
  add(amount: number): void {
    this.state.balance += amount;
  }
  async pay(to: string): Promise<void> {
    this.state.balance -= 1;
    await this.entities.get(Account, to).add(1);
    this.setAlarm(300);
  }
  onAlarm(): void {
    this.state.alarms += 1;
  }
}

const node = new FunkNode(settings.node, { onAcquire: async () => undefined, onLost: () => undefined });
const id = String(settings.node.nodeId);
const app = entities(
  node,
  { Account },
  {
    onError: (error, operation) => {
      // Entities contain the uncaught errors of code that a method has started, which includes the library's.
      if (operation.startsWith('code that')) report.unexpected.push(`${operation}: ${String(error)}`);
    },
  },
);
await node.start();
const tls = node.tls;

const ECHO = {
  Echo: {
    path: '/test.Echo/Echo',
    requestStream: false,
    responseStream: false,
    requestSerialize: (value: string) => Buffer.from(value),
    requestDeserialize: (bytes: Buffer) => bytes.toString(),
    responseSerialize: (value: string) => Buffer.from(value),
    responseDeserialize: (bytes: Buffer) => bytes.toString(),
  },
} satisfies grpcLibrary.ServiceDefinition;

async function serveHttp(): Promise<number> {
  const router = new ShardRouter(node, {
    service: 'web',
    onError: (error) => failed('HTTP router', error),
    ...(tls && { tls: () => node.tls ?? {} }),
  });
  const routing = new HttpRouting(router);
  const listener: RequestListener = routing.handler(
    ({ url = '' }) => router.shardOf(url),
    (_request, response) => response.end('served'),
  );
  const server = tls === undefined ? createServer(listener) : createTlsServer(tls, listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(
    () => router.close(),
    () => routing.close(),
    () => server.close().closeAllConnections(),
  );
  const { port } = server.address() as AddressInfo;
  await node.setEndpoint('web', { port });
  return port;
}

async function serveGrpc(): Promise<number> {
  const router = new ShardRouter(node, { service: 'echo', onError: (error) => failed('gRPC router', error) });
  const routing = new GrpcRouting(router);
  const server = new grpc.Server({ interceptors: [routing.interceptor] });
  const echo: grpcLibrary.handleUnaryCall<string, string> = ({ request }, respond) => respond(null, request);
  server.addService(routing.service(ECHO, { Echo: { shardOf: (key: string) => router.shardOf(key) } }), { Echo: echo });
  const port = await promisify(server.bindAsync).call(server, '127.0.0.1:0', grpc.ServerCredentials.createInsecure());
  cleanups.push(
    () => router.close(),
    () => routing.close(),
    () => server.forceShutdown(),
  );
  await node.setEndpoint('echo', { port });
  return port;
}

/** The global `fetch` cannot present a client certificate. */
const fetchWithTls: typeof fetch = (url, { headers, signal: limit } = {}) =>
  new Promise((resolve, reject) => {
    const options = { ...tls, headers: Object.fromEntries(new Headers(headers)), ...(limit && { signal: limit }) };
    tlsGet(url as URL, options, (response) => {
      const init = { status: response.statusCode ?? 0, headers: response.headers as Record<string, string> };
      text(response).then((body) => resolve(new Response(body, init)), reject);
    }).on('error', reject);
  });

async function expectServed(responding: Promise<Response>): Promise<void> {
  const body = await responding.then((response) => response.text()).catch(String);
  if (body !== 'served') throw new RequestFailedError(body);
}

function callEcho(echo: grpcLibrary.Client): Promise<void> {
  const { path, requestSerialize, responseDeserialize } = ECHO.Echo;
  return new Promise((resolve, reject) => {
    const options = { deadline: Date.now() + 5_000 };
    echo.makeUnaryRequest(path, requestSerialize, responseDeserialize, randomKey(), options, (error) =>
      error ? reject(new RequestFailedError(error.message)) : resolve(),
    );
  });
}

function useRouting(reader: clientLibrary.ClusterReader, httpPort: number, grpcPort: number): void {
  const [protocol, send] = tls === undefined ? (['http', fetch] as const) : (['https', fetchWithTls] as const);
  const limited = (): RequestInit => ({ signal: AbortSignal.timeout(5_000) });
  const web = client.shardFetch({ source: reader, endpoint: 'web', protocol, ...(tls && { fetch: send }) });
  repeat('HTTP router', () =>
    expectServed(send(new URL(`${protocol}://127.0.0.1:${httpPort}/${randomKey()}`), limited())),
  );
  repeat('shardFetch', () => {
    const path = `/${randomKey()}`;
    return expectServed(web.fetch(path, { ...limited(), shardOf: () => reader.shardOf(path) }));
  });
  const credentials = grpc.credentials.createInsecure();
  const shardOf = { [ECHO.Echo.path]: (key: unknown) => reader.shardOf(String(key)) };
  const calls = client.shardCalls({ source: reader, endpoint: 'echo', credentials, shardOf });
  client.serveClusterScheme(reader);
  for (const [name, echo] of [
    ['gRPC router', new grpc.Client(`127.0.0.1:${grpcPort}`, credentials)],
    ['shardCalls', new grpc.Client('unused', credentials, calls.clientOptions())],
    ['cluster scheme', new grpc.Client('cluster:///echo', credentials, client.CLUSTER_CHANNEL_OPTIONS)],
  ] as const) {
    repeat(name, () => callEcho(echo));
    cleanups.push(() => echo.close());
  }
}

function useClients(
  addresses: readonly string[],
  options: { readonly credentials?: clientLibrary.ClusterCredentials },
): clientLibrary.ClusterReader {
  const reader = client.openClusterReader(addresses, options);
  const kv = client.connectKv(addresses, options);
  let management: clientLibrary.ManagementClient | undefined;
  const connect = async (): Promise<clientLibrary.ManagementClient> =>
    (management ??= await client.connectManagement(String(addresses[0]), options));
  cleanups.push(
    () => reader.close(),
    () => kv.close(),
    () => management?.close(),
  );
  repeat('connectKv', async () => await kv.put(`${id}/remote`, (await kv.get(`${id}/embedded`))?.text ?? ''));
  repeat('node.kv', () => node.kv.put(`${id}/embedded`, randomKey()));
  repeat('management call', async () => await (await connect()).members());
  repeat('setTags', () => node.setTags({ key: randomKey() }));
  follow('management watch', async function* () {
    yield* management?.watch({ signal }) ?? [];
  });
  follow('reader', () => reader.memberLists({ signal }));
  return reader;
}

async function holdBriefly(acquiring: Promise<AsyncDisposable>): Promise<void> {
  await using _ = await acquiring;
  await sleep(20);
}

/** Uses the recipes that all applications compete for. */
function useSharedRecipes(shared: recipesLibrary.Coordination): void {
  const wait = { timeoutMs: 20_000 };
  repeat('lock', () => holdBriefly(shared.lock('lock', wait)));
  repeat('semaphore', () => holdBriefly(shared.semaphore('semaphore', 2, wait)));
  repeat('readLock', () => holdBriefly(shared.readLock('file', wait)));
  repeat('writeLock', () => holdBriefly(shared.writeLock('file', wait)));
  repeat('lead', () => holdBriefly(shared.lead('election', wait)));
  repeat('announce', () => holdBriefly(shared.announce('service', id, wait)));
  repeat('counter', () => shared.counter('counter').add());
  repeat('transaction', () =>
    shared.transaction(async (tx) => tx.put('data/sum', String(Number((await tx.get('data/sum'))?.text ?? 0) + 1))),
  );
  follow('leaders', () => shared.leaders('election', { signal }));
  follow('track', () => shared.track('service', { signal }));
  follow('observe', () => shared.observe('data/', { signal }));
  follow('sync', async function* () {
    using mirror = await shared.sync('data/', { signal });
    yield* mirror.changes({ signal });
  });
  follow('health', async function* () {
    // A healthy store is reported only once, so end the iteration, which is then opened again.
    for await (const { state } of shared.health({ signal, everyMs: 1_000 })) if (state === 'healthy') break;
    yield;
  });
}

/** Uses the recipes in which one process may do all the work, under names that only this application uses. */
function useOwnRecipes(shared: recipesLibrary.Coordination): void {
  const wait = { timeoutMs: 20_000 };
  let round = 0;
  const newName = (): string => `${id}-${round++}`;
  repeat('once', () => shared.once(newName(), () => 'done', wait));
  repeat('barrier', async () => {
    const name = newName();
    await Promise.all([shared.barrier(name, 2, wait), shared.barrier(name, 2, wait)]);
  });
  const cron = shared.nodeCron();
  repeat('nodeCron', async () => {
    const key = `${id}-task:${new Date().toISOString()}`;
    if (!(await cron.shouldRun(key))) throw new RequestFailedError('the task was not allowed to run');
    await cron.onComplete(key);
  });
  const schedule = background('schedule');
  shared.schedule(id, '*/5 * * * * *', schedule.onSuccess, { catchUp: true, onError: schedule.onError });
  const singleton = background('singleton');
  const service = async (term: recipesLibrary.Term): Promise<void> => {
    for (; term.held(); await sleep(500, undefined, { signal: term.signal })) singleton.onSuccess();
  };
  shared.singleton(id, service, { onError: singleton.onError });
  const worker = background('queue.work');
  const [worked, iterated] = ['worked', 'iterated'].map((name) =>
    shared.queue(`${id}-${name}`, { onError: worker.onError }),
  ) as [recipesLibrary.Queue, recipesLibrary.Queue];
  worked.work(() => sleep(100).then(worker.onSuccess), { concurrency: 3 });
  follow('queue.items', () => iterated.items({ signal }));
  repeat('queue.put', () => Promise.all([worked.put('job', { delayMs: 200 }), iterated.put('job')]));
  let presence: recipesLibrary.EphemeralKey | undefined;
  repeat('ephemeral', async () => {
    presence ??= await shared.ephemeral(`present/${id}`, id, wait);
    await presence.set(randomKey());
    if (!(await shared.transaction((tx) => tx.get(`present/${id}`)))) throw new RequestFailedError('it is missing');
  });
}

const httpPort = await serveHttp();
const grpcPort = await serveGrpc();
await node.ready({ timeoutMs: 150_000 });

function startActivities(): void {
  const { stores, management, credentialFile } = settings.remote ?? assert.fail('this application only serves');
  const options = credentialFile === undefined ? {} : { credentials: client.readCredential(credentialFile) };
  const remote = coordination(stores, { ...options, namespace: 'paused', ttlMs: 5_000 });
  const embedded = coordination(node, { namespace: 'paused' });
  cleanups.push(
    () => remote.close(),
    () => embedded.close(),
  );
  useRouting(useClients(management, options), httpPort, grpcPort);
  useSharedRecipes(remote);
  useOwnRecipes(remote);
  repeat('embedded lock', () => holdBriefly(embedded.lock(id, { timeoutMs: 5_000 })));
  repeat('entities', () => app.get(Account, `payer-${randomKey()}`).pay(randomKey()));
}

/** Closes everything while the activities are still running. The process must then exit without being told to. */
async function close(): Promise<void> {
  closing.abort();
  for (const cleanup of cleanups) await cleanup();
  await node.stop();
  await Promise.all(activities);
  process.off('disconnect', exitAbruptly).disconnect?.();
}

function exitAbruptly(): void {
  process.exit(1);
}

process.on('disconnect', exitAbruptly).on('message', (command: Command) => {
  if (command.kind === 'start') startActivities();
  if (command.kind === 'close') void close();
  else if (command.kind !== 'block') process.send?.(report);
  else if (command.when === 'now') block(command.ms);
  else pendingBlocksMs.set(command.when, command.ms);
});
process.send?.('ready');
