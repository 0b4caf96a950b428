/** Workloads for entities, tasks, routing, cluster queries and `funkctl`, and their floors. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { Agent, get } from 'node:http';
import { promisify } from 'node:util';
import type { ClusterReader, ManagementClient } from '../../src/client.ts';
import type { TaskState } from '../../src/tasks.ts';
import { loadEntry, loadGrpc } from '../compare/library.ts';
import { SAY } from '../lib/echo.ts';
import { UnaryClient } from '../lib/grpc-client.ts';
import { type Application, EMPTY, FORWARD, PORTS } from './application.ts';
import { grpcJs, lean, openKv, type Transport } from './clients.ts';
import { encode, type Operation, writeKeys } from './store.ts';
import { Arrivals, type Context, fill, pick, repeat, SMALL, sampleHeap, times, type Workload } from './trial.ts';

const IDLE_ENTITIES = 5_000;
/** `LocateKey` reads this key. The other queries get an empty request. */
const KEY = 'cart-17';

function embedded({ application }: Context): Application {
  if (application === undefined) throw new Error('this workload needs an embedded node');
  return application;
}

/** Opens a reader of the applications' cluster. */
async function openReader({ build, hosts, defer }: Context): Promise<ClusterReader> {
  const reader = (await loadEntry(build, './client')).openClusterReader(hosts);
  defer(() => reader.close());
  for await (const { shardMap } of reader.clusterStates()) if (shardMap !== undefined) break;
  return reader;
}

/** Returns new keys that belong to the application with this index. Builds may place a key differently. */
async function keysOf(context: Context, owner: number, count: number): Promise<string[]> {
  const reader = await openReader(context);
  const [id] = [...reader.endpoints('web')].find(([, { host }]) => host === context.hosts[owner]) ?? [];
  const candidates = times(count * 4 + 100, (at) => `${context.namespace}-${at}`);
  return candidates.filter((key) => reader.ownerOf(reader.shardOf(key)) === id).slice(0, count);
}

/** Calls entities in another process, which save `note` if there is one. */
export function entityCalls(count: number, note?: string): Workload {
  return repeat(async (context) => {
    const entities = (await keysOf(context, 1, count)).map(embedded(context).entity);
    return (caller) => (note === undefined ? pick(entities, caller).read() : pick(entities, caller).write(note));
  });
}

export const idleEntities: Workload = async (context) => {
  const keys = await keysOf(context, 0, 2 * IDLE_ENTITIES);
  let next = 0;
  const create = (): Promise<number> => embedded(context).entity(pick(keys, next++)).write(uniqueNote(next));
  return () => sampleHeap(IDLE_ENTITIES, () => fill(IDLE_ENTITIES, create));
};

export const statesInMap: Workload = async () => {
  const states = new Map<string, unknown>();
  const add = (): unknown => states.set(`key-${states.size}`, { version: 1, note: uniqueNote(states.size) });
  return () => sampleHeap(IDLE_ENTITIES, () => void times(IDLE_ENTITIES, add));
};

/** Returns a string that shares no memory with others. */
function uniqueNote(index: number): string {
  return Buffer.alloc(SMALL.length, `${index} `).toString();
}

/** Resolves with undefined if the build's tasks have no stored state and configs. */
async function loadTasks({ build }: Context): Promise<typeof import('../../src/tasks.ts') | undefined> {
  const tasks = await loadEntry(build, './tasks');
  return 'taskStore' in tasks ? tasks : undefined;
}

export function taskState(note: string): Workload {
  return repeat(async (context) => {
    const tasks = await loadTasks(context);
    if (tasks === undefined) return undefined;
    const states: TaskState<string>[] = [];
    const starts = new Arrivals();
    const set = tasks.runTasks<string>(embedded(context).node, context.namespace, context.callers, (task) => {
      states.push(task.state);
      starts.add();
      return once(task.signal, 'abort');
    });
    context.defer(() => set.stop());
    await starts.expect(context.callers);
    let version = 0;
    return (caller) => pick(states, caller).set(`${version++}${note}`);
  });
}

/** A call changes the config of one of `size` stored tasks, and waits until that task has restarted. */
export function taskEdit(size: number): Workload {
  return repeat(async (context) => {
    const tasks = await loadTasks(context);
    if (tasks === undefined) return undefined;
    const starts = new Arrivals();
    const set = tasks.runTasks<number>(embedded(context).node, context.namespace, 'stored', ({ signal }) => {
      starts.add();
      return once(signal, 'abort');
    });
    context.defer(() => set.stop());
    let edits = 0;
    const edit = (): Promise<unknown> => Promise.all([starts.expect(), set.put(`${edits % size}`, edits++)]);
    await fill(size, edit);
    return edit;
  });
}

export const taskConfig: Workload = repeat(async (context) => {
  const store = (await loadTasks(context))?.taskStore<number>(await openKv(context), context.namespace);
  let edits = 0;
  return store && ((caller) => store.put(`${caller}`, edits++));
});

/** Sends requests to the application with the index `to`, for keys that the second one owns. */
export function http(server: 'web' | 'bareWeb' | 'webProxy', to: number, bytes: number = SMALL.length): Workload {
  return repeat(async (context) => {
    const keys = await keysOf(context, 1, context.callers);
    const agent = new Agent({ keepAlive: true });
    context.defer(() => agent.destroy());
    const options = { host: context.hosts[to], port: PORTS[server], agent };
    return (caller) =>
      new Promise((resolve, reject) => {
        get({ ...options, path: `/${pick(keys, caller)}/${bytes}` }, (response) => {
          if (response.statusCode !== 200) reject(new Error(`the status is ${response.statusCode}`));
          response.resume().on('end', resolve);
        }).on('error', reject);
      });
  });
}

export const shardFetch: Workload = repeat(async (context) => {
  const keys = await keysOf(context, 1, context.callers);
  const source = await openReader(context);
  const web = (await loadEntry(context.build, './client')).shardFetch({ source, endpoint: 'web' });
  return async (caller) => {
    const key = pick(keys, caller);
    const response = await web.fetch(`/${key}/${SMALL.length}`, { shardOf: () => source.shardOf(key) });
    if (!response.ok) throw new Error(`the status is ${response.status}`);
    await response.arrayBuffer();
  };
});

export const bareFetch: Workload = repeat(({ hosts }) => async (caller) => {
  await (await fetch(`http://${hosts[1]}:${PORTS.bareWeb}/${caller}/${SMALL.length}`)).arrayBuffer();
});

/** Calls the application with the index `to`, for keys that the second one owns. */
export function routedRpc(to: number): Workload {
  return repeat(async (context) => {
    const requests = (await keysOf(context, 1, context.callers)).map((key) => Buffer.from(key));
    const call = lean(context, `${context.hosts[to]}:${PORTS.rpc}`, SAY);
    return (caller) => call(pick(requests, caller));
  });
}

export const shardCalls: Workload = repeat(async (context) => {
  const keys = await keysOf(context, 1, context.callers);
  const source = await openReader(context);
  const credentials = loadGrpc(context.build).credentials.createInsecure();
  const shardOf = { [SAY]: (key: unknown) => source.shardOf(String(key)) };
  const calls = (await loadEntry(context.build, './client')).shardCalls({
    source,
    endpoint: 'rpc',
    credentials,
    shardOf,
  });
  context.defer(() => calls.close());
  const call = grpcJs(context, 'localhost', SAY, calls.clientOptions());
  return (caller) => call(Buffer.from(pick(keys, caller)));
});

export const rpcProxy: Workload = repeat((context) => {
  const call = lean(context, `${context.hosts[0]}:${PORTS.bareRpc}`, FORWARD);
  const request = Buffer.from('16');
  return () => call(request);
});

function queryRequest(method: string): Buffer {
  return method === 'LocateKey' ? encode(KEY) : encode();
}

export function query(method: string): Workload {
  return repeat((context) => {
    const call = lean(context, pick(context.management, 0), `/funk.v1.Node/${method}`);
    const request = queryRequest(method);
    return () => call(request);
  });
}

/** Calls an empty handler, whose response is as large as that of a query. */
export function emptyQuery(method: string, transport: Transport): Workload {
  return repeat(async (context) => {
    const node = new UnaryClient(pick(context.management, 0));
    const request = Buffer.from(`${(await node.call(`/funk.v1.Node/${method}`, queryRequest(method))).length}`);
    node.close();
    const call = transport(context, `${context.hosts[1]}:${PORTS.bareRpc}`, EMPTY);
    return () => call(request);
  });
}

export function management(call: (client: ManagementClient) => Promise<unknown>): Workload {
  return repeat(async ({ build, management: addresses, defer }) => {
    const client = await (await loadEntry(build, './client')).connectManagement(pick(addresses, 0));
    defer(() => client.close());
    return () => call(client);
  });
}

export const localLeader: Workload = repeat((context) => () => embedded(context).node.leader);

export const localOwner: Workload = repeat(async (context) => {
  const node = context.application?.node;
  if (node) return () => node.ownerOf(KEY);
  const reader = await openReader(context);
  return () => reader.ownerOf(reader.shardOf(KEY));
});

export const hashKey: Workload = repeat(() => () => createHash('md5').update(KEY).digest());

/** In `command`, `PREFIX/` stands for the prefix of the keys that exist. */
export function funkctl(command: string, operation: Operation = 'get'): Workload {
  return repeat(async (context) => {
    await writeKeys(context, operation, SMALL);
    const words = command.replace('PREFIX', context.namespace).split(' ');
    const args = [context.build.funkctl, '--endpoint', pick(context.management, 0), ...words];
    return () => promisify(execFile)(process.execPath, args);
  });
}

export const emptyProgram: Workload = repeat(() => () => promisify(execFile)(process.execPath, ['-e', '']));
