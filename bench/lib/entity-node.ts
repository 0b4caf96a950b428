/** An application process for `bench/entities.ts`. It hosts entities and a routed HTTP service, and generates load. */
import { once } from 'node:events';
import { Agent, createServer, get } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { once as lazily } from '../../src/base/once.ts';
import { Entity, entities, type PostgresPool } from '../../src/entities.ts';
import { FunkNode, type NodeOptions } from '../../src/index.ts';
import { HttpRouting, ShardRouter } from '../../src/routing.ts';

export type Workload = 'call' | 'http' | 'save' | 'write' | 'busy';

const [options, postgres] = JSON.parse(process.argv[2] ?? '') as [NodeOptions, string];
const NOTE = 'x'.repeat(100);
const KEYS = 1_000;

class Counter extends Entity {
  state = { count: 0, note: NOTE };
  read(): number {
    return this.state.count;
  }
  add(): number {
    return ++this.state.count;
  }
}

const node = new FunkNode(options);
const app = entities(node, { Counter }, postgres === '' ? {} : { postgres });
await node.start();
const routing = new HttpRouting(new ShardRouter(node, { service: 'web' }));
const shardOf = ({ url = '' }: { readonly url?: string | undefined }): number => node.shardOf(url.slice(1));
const server = createServer(routing.handler(shardOf, (_request, response) => response.end('0')));
// A connection that the server closes for being idle would fail the request that is sent at the same moment.
server.keepAliveTimeout = 0;
await once(server.listen(0, '127.0.0.1'), 'listening');
await node.setEndpoint('web', { host: '127.0.0.1', port: (server.address() as AddressInfo).port });
await node.ready();

const agent = new Agent({ keepAlive: true });
const pg = postgres === '' ? undefined : createRequire(import.meta.url)('pg');
const pool: PostgresPool | undefined = pg && new pg.Pool({ connectionString: postgres });
const UPSERT = 'INSERT INTO plain VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = $2';

/** Returns pairs of a key and its owner. Shards do not move while the load runs. */
const remoteKeys = lazily(() =>
  Array.from({ length: KEYS }, (_, at) => `${node.id}-${at}`)
    .map((key) => [key, node.ownerOf(key) ?? ''] as const)
    .filter(([, owner]) => owner !== node.id),
);

/** Each request uses a key that another node owns. HTTP requests go straight to the owner, without a second hop. */
function prepare(workload: Workload): (() => Promise<unknown>)[] {
  const endpoints = node.endpoints('web');
  const busyKey = remoteKeys()[0]?.[0] ?? '';
  return remoteKeys().map(([key, owner]) => {
    const target = { ...endpoints.get(owner), agent, path: `/${key}` };
    return {
      call: () => app.get(Counter, key).read(),
      save: () => app.get(Counter, key).add(),
      busy: () => app.get(Counter, busyKey).add(),
      write: () => pool?.query(UPSERT, [key, NOTE]) ?? node.kv.put(key, NOTE),
      http: () =>
        new Promise((resolve, reject) => {
          get(target, (response) => response.resume().on('end', resolve)).on('error', reject);
        }),
    }[workload];
  });
}

function heapBytes(): number {
  globalThis.gc?.();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

const commands = {
  /** Resolves with the number of requests per second. */
  async load(workload: Workload, clients: number, ms: number): Promise<number> {
    const requests = prepare(workload);
    const start = performance.now();
    let next = 0;
    const client = async (): Promise<void> => {
      while (performance.now() < start + ms) await requests[next++ % requests.length]?.();
    };
    await Promise.all(Array.from({ length: clients }, client));
    return (next / (performance.now() - start)) * 1_000;
  },
  async createTable(): Promise<void> {
    await pool?.query('CREATE TABLE IF NOT EXISTS plain (key text PRIMARY KEY, value text)');
  },
  async create(count: number): Promise<void> {
    let next = 0;
    const client = async (): Promise<void> => {
      while (next < count) await app.get(Counter, `idle-${node.id}-${next++}`).add();
    };
    await Promise.all(Array.from({ length: 128 }, client));
  },
  memory: (): [heap: number, rss: number, live: number] => [heapBytes(), process.memoryUsage.rss(), app.stats().live],
  /** Resolves with a saved entity's key for each node, once all three own shards and vote. */
  async keys(): Promise<Record<string, string>> {
    const keys: Record<string, string> = {};
    const hasVoters = (): boolean => node.members.filter(({ raft }) => raft === 'Voter').length === 3;
    for (let at = 0; Object.keys(keys).length < 3 || !hasVoters(); at++) {
      keys[node.ownerOf(`key-${at}`) ?? ''] = `key-${at}`;
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
    for (const key of Object.values(keys)) await app.get(Counter, key).add();
    return keys;
  },
  leader: (): string | undefined => node.leader,
  add: (key: string): Promise<number> => app.get(Counter, key).add(),
};

export type Commands = typeof commands;

process.on('message', async ([name, ...args]: [keyof Commands, ...unknown[]]) => {
  process.send?.([await Reflect.apply(commands[name], undefined, args)]);
});
process.on('disconnect', () => process.exit(0));
process.send?.([]);
