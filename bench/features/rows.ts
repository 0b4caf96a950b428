/** The rows of `bench/features.ts`, in the order in which they run. */
import assert from 'node:assert/strict';
import { grpcJs, lean } from './clients.ts';
import * as cluster from './cluster.ts';
import * as recipes from './recipes.ts';
import * as store from './store.ts';
import { LARGE, SMALL, type Workload } from './trial.ts';

/** `embedded` is the application whose node leads, and `follower` is one whose node does not. */
type Interface = 'embedded' | 'follower' | 'remote' | 'gRPC' | 'HTTP' | 'etcd port' | 'funkctl';

/** The numbers of callers with which each interface is measured. */
type Callers = Partial<Record<Interface, number[]>>;

/** Another system that does the same work, or a floor: the least that the work could cost. */
interface Peer {
  readonly name: string;
  /** The process that runs the workload. A floor that uses funknode runs in one of this build's processes. */
  readonly place: 'peer' | 'embedded' | 'follower' | 'remote';
  readonly workload: Workload;
}

export interface Row {
  readonly name: string;
  readonly through: Interface;
  readonly callers: number;
  readonly workload: Workload;
  readonly peer: Peer;
  /** Whether the result is a size, so that less is better. */
  readonly isHeap?: boolean;
}

export function label({ name, through, callers }: Row): string {
  return `${name}, ${through}, ${callers} ${callers === 1 ? 'caller' : 'callers'}`;
}

/** Returns a row for each number of callers on each interface. */
function rows(name: string, on: Callers, workload: Workload, peer: Peer): Row[] {
  return Object.entries(on).flatMap(([through, counts]) =>
    counts.map((callers) => ({ name, through: through as Interface, callers, workload, peer })),
  );
}

function heapRow(name: string, workload: Workload, peer: Peer): Row {
  return { name, through: 'embedded', callers: 1, workload, peer, isHeap: true };
}

function peer(name: string, workload: Workload, place: Peer['place'] = 'peer'): Peer {
  return { name, place, workload };
}

function nodeKv(operation: store.Operation, value?: string): Peer {
  return peer(`\`node.kv.${operation}\``, store.kv(operation, value), 'embedded');
}

/** The library's rows are compared with etcd through grpc-js, and the ports' rows through the same client as theirs. */
function keys(name: string, operation: store.Operation, on: Callers, value = SMALL): Row[] {
  const { gRPC = [], 'etcd port': port = [], ...library } = on;
  const transport = value === SMALL ? lean : grpcJs;
  const etcd = store.rpc('etcd', transport, operation, value);
  return [
    ...rows(name, { 'etcd port': port }, etcd, peer('etcd', etcd)),
    ...rows(name, { gRPC }, store.rpc('funk', transport, operation, value), peer('etcd', etcd)),
    ...rows(name, library, store.kv(operation, value), peer('etcd', store.rpc('etcd', grpcJs, operation, value))),
  ];
}

function onEtcd(name: string, on: Callers, workload: Workload): Row[] {
  return rows(name, on, workload, peer('etcd', workload));
}

function locks(name: string, on: Callers, names: number, permits?: number): Row[] {
  return rows(name, on, recipes.lock(names, permits), peer('Redlock', recipes.redlock(names, permits)));
}

function queue(name: string, on: Callers, workload: (open: recipes.OpenQueue) => Workload, open = recipes.work): Row[] {
  return rows(name, on, workload(open), peer('BullMQ', workload(recipes.bullmq)));
}

function draining(waiting: number, taken: number, jobMs = 0): (open: recipes.OpenQueue) => Workload {
  return (open) => recipes.drain(open, { waiting, taken, jobMs });
}

function emptyServer(method: string, transport = lean): Peer {
  return peer('Empty grpc-js server', cluster.emptyQuery(method, transport));
}

function query(method: string, callers: number[]): Row[] {
  return rows(`Query: \`${method}\``, { gRPC: callers }, cluster.query(method), emptyServer(method));
}

function command(name: string, words: string, operation?: store.Operation): Row[] {
  return rows(name, { funkctl: [1] }, cluster.funkctl(words, operation), peer("`node -e ''`", cluster.emptyProgram));
}

const BOTH = [64, 1];
const MANY = [64];
const ONE = [1];
const BARE_HTTP = peer('Bare HTTP server', cluster.http('bareWeb', 1));
const FOLLOWER_PUT: Peer = { ...nodeKv('put'), place: 'follower' };
const HASH = peer('MD5 of a key', cluster.hashKey);
const httpProxy = (bytes?: number): Peer => peer('Bare HTTP proxy', cluster.http('webProxy', 0, bytes));

// A row with 64 callers comes before the same row with one, because it warms up the code sooner.
// biome-ignore format: one line for each operation
export const ROWS: readonly Row[] = [
  ...keys('Put', 'put', { 'etcd port': BOTH, gRPC: MANY, embedded: BOTH, remote: BOTH }),
  ...keys('Get', 'get', { 'etcd port': BOTH, gRPC: MANY, embedded: MANY, remote: MANY }),
  ...keys('List 1,000 keys', 'list', { 'etcd port': ONE, embedded: ONE, remote: ONE }),
  ...keys('Compare and put two keys', 'txn', { 'etcd port': MANY, remote: MANY }),
  ...rows('Transaction: one put', { embedded: BOTH }, store.transaction('put'), nodeKv('put')),
  ...rows('Transaction: one get', { embedded: MANY }, store.transaction('get'), nodeKv('get')),
  ...onEtcd('Transaction: get and put', { remote: MANY }, store.transaction('update')),
  ...onEtcd('Watch: 1,000 on a key each', { 'etcd port': MANY }, store.watch(1_000, 1_000)),
  ...onEtcd('Watch: 1,000 on one key', { 'etcd port': ONE }, store.watch(1_000, 1)),
  ...onEtcd('Watch: `observe()`', { embedded: MANY, remote: ONE }, store.observe),

  ...locks('Lock: 64 names', { embedded: MANY, remote: MANY }, 64),
  ...locks('Lock: one name', { embedded: BOTH, remote: BOTH }, 1),
  ...locks('Semaphore: 8 permits', { remote: MANY }, 1, 8),
  ...rows('Counter', { embedded: MANY, remote: BOTH }, recipes.counter, peer('Redis', recipes.redisCounter)),
  ...rows('`once()`', { embedded: MANY, remote: ONE }, recipes.once, peer('Redis', recipes.redisOnce)),
  ...rows('`once()`', { follower: ONE }, recipes.once, FOLLOWER_PUT),
  ...rows('Queue: put until `work()` has it', { follower: ONE }, recipes.deliver(recipes.work), FOLLOWER_PUT),
  ...queue('Queue: put', { embedded: MANY, remote: MANY }, recipes.enqueue),
  ...queue('Queue: put until `work()` has it', { remote: ONE }, recipes.deliver),
  ...queue('Queue: drain 2,000 with `work()`', { embedded: [32], remote: [32] }, draining(2_000, 2_000)),
  ...queue('Queue: drain 2,000 of 20,000 with `take()`', { embedded: [32], remote: [32] }, draining(20_000, 2_000), recipes.take),
  ...queue('Queue: drain jobs of 20 ms with `work()`', { remote: MANY }, draining(640, 640, 20)),
  ...rows('Schedules that are due together', { embedded: MANY }, recipes.dueSchedules, nodeKv('put')),

  ...rows('Entity: call', { embedded: BOTH }, cluster.entityCalls(64), { ...BARE_HTTP, place: 'embedded' }),
  ...rows('Entity: save', { embedded: BOTH }, cluster.entityCalls(64, SMALL), nodeKv('put')),
  ...rows('Entity: save the same one', { embedded: MANY }, cluster.entityCalls(1, SMALL), nodeKv('put')),
  ...rows('Task: save its state', { embedded: BOTH }, cluster.taskState(SMALL), nodeKv('put')),
  ...rows('Task: edit and restart one of 10,000', { embedded: ONE }, cluster.taskEdit(10_000), nodeKv('put')),
  ...rows('Task: store its config', { remote: MANY }, cluster.taskConfig, peer('`kv.put`', store.kv('put'), 'remote')),

  ...rows('Routing: at the owner', { HTTP: MANY }, cluster.http('web', 1), BARE_HTTP),
  ...rows('Routing: forwarded', { HTTP: BOTH }, cluster.http('web', 0), httpProxy()),
  ...rows('Routing: `shardFetch`', { remote: MANY }, cluster.shardFetch, peer('`fetch`, bare server', cluster.bareFetch)),
  ...rows('Routing: `shardCalls`', { remote: MANY }, cluster.shardCalls, emptyServer('LocateKey', grpcJs)),
  ...rows('Routing: at the owner', { gRPC: MANY }, cluster.routedRpc(1), emptyServer('LocateKey')),
  ...rows('Routing: forwarded', { gRPC: MANY }, cluster.routedRpc(0), peer('Bare grpc-js proxy', cluster.rpcProxy)),

  ...query('LocateKey', BOTH),
  ...query('GetStatus', MANY),
  ...query('GetShardMap', MANY),
  ...rows('Query: `status()`', { remote: MANY }, cluster.management((client) => client.status()), emptyServer('GetStatus', grpcJs)),
  ...rows('Query: `ownerOf()`', { embedded: ONE, remote: ONE }, cluster.localOwner, HASH),
  ...rows('Query: leader', { embedded: ONE }, cluster.localLeader, HASH),
  ...command('Query: leader', 'leader'),
  ...command('Put', 'kv put PREFIX/0 value'),
  ...command('List 1,000 keys', 'kv list PREFIX/', 'list'),

  // These rows come last, because the snapshots and garbage that they cause would slow down the others.
  heapRow('Heap of an idle schedule', recipes.idleSchedules, peer('A croner job', recipes.idleCronerJobs)),
  heapRow('Heap of an idle entity', cluster.idleEntities, peer('Its state in a `Map`', cluster.statesInMap)),
  ...rows('Routing: forwarded, 64 KiB', { HTTP: MANY }, cluster.http('web', 0, LARGE.length), httpProxy(LARGE.length)),
  ...keys('Get 64 KiB', 'get', { embedded: MANY, remote: MANY }, LARGE),
  ...keys('Put 64 KiB', 'put', { 'etcd port': MANY, embedded: ONE }, LARGE),
  ...queue('Queue: put until `work()` has it, 64 KiB', { remote: ONE }, (open) => recipes.deliver(open, LARGE)),
  ...rows('Entity: save 64 KiB', { embedded: ONE }, cluster.entityCalls(1, LARGE), nodeKv('put', LARGE)),
];

/** The rows in `bench/README.md`. `etcd-api.ts` has the figures for small values on the etcd port. */
export const PUBLISHED_ROWS: readonly Row[] = [
  'Put, embedded, 64 callers',
  'Put, remote, 64 callers',
  'Get, embedded, 64 callers',
  'Get, remote, 64 callers',
  'List 1,000 keys, remote, 1 caller',
  'Watch: 1,000 on one key, etcd port, 1 caller',
  'Put 64 KiB, etcd port, 64 callers',
  'Lock: 64 names, embedded, 64 callers',
  'Lock: 64 names, remote, 64 callers',
  'Lock: one name, remote, 1 caller',
  'Counter, remote, 64 callers',
  '`once()`, embedded, 64 callers',
  'Queue: put, embedded, 64 callers',
  'Queue: put, remote, 64 callers',
  'Queue: put until `work()` has it, remote, 1 caller',
  'Queue: drain 2,000 with `work()`, embedded, 32 callers',
  'Queue: drain 2,000 with `work()`, remote, 32 callers',
  'Entity: call, embedded, 64 callers',
  'Entity: save, embedded, 64 callers',
  'Task: save its state, embedded, 64 callers',
  'Routing: at the owner, HTTP, 64 callers',
  'Routing: forwarded, HTTP, 64 callers',
  'Query: `LocateKey`, gRPC, 64 callers',
].map((wanted) => ROWS.find((row) => label(row) === wanted) ?? assert.fail(`there is no row "${wanted}"`));
