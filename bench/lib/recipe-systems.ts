/** Starts the systems that `bench/recipes.ts` compares, and gives their locks, counters and queues one interface. */
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { Mutex, RedlockMutex } from 'redis-semaphore';
import { FunkNode } from '../../src/index.ts';
import { coordination, type StoreSource } from '../../src/recipes.ts';
import { connectStore } from '../../test/recipes/store-probes.ts';
import { until } from '../../test/support/until.ts';
import { Funknode } from './funknode.ts';
import type { KvServer } from './kv-servers.ts';
import { Program, scratch } from './program.ts';

export const CONNECTIONS = 4;
const PAYLOAD = 'x'.repeat(100);
const REDIS_PORT = 16_379;
const REDLOCK_PORTS: readonly number[] = [16_380, 16_381, 16_382];
const WAIT_MS = 120_000;

export interface Connection {
  /** Writes one key, without a recipe. */
  write(): Promise<unknown>;
  lockAndRelease(name: string): Promise<void>;
  increment(): Promise<unknown>;
  put(queue: string): Promise<unknown>;
  /** Starts consumers, and returns a function that stops them once their items are acknowledged. */
  consume(queue: string, concurrency: number, job: () => Promise<void>): () => Promise<void>;
  /** Deletes a queue's items. */
  clear(queue: string): Promise<unknown>;
}

export interface System {
  readonly name: string;
  readonly programs: readonly Program[];
  readonly connections: readonly Connection[];
  /** Stops the part of the system that runs in this process. */
  readonly stop?: () => Promise<void>;
}

export async function startRedis(): Promise<System> {
  const programs = [await startRedisServer(REDIS_PORT)];
  return { name: 'redis', programs, connections: Array.from({ length: CONNECTIONS }, connectRedis) };
}

/** Starts three independent servers for the Redlock algorithm, which offers only locks. */
export async function startRedlock(): Promise<System> {
  const programs = await Promise.all(REDLOCK_PORTS.map(startRedisServer));
  return { name: 'redlock', programs, connections: Array.from({ length: CONNECTIONS }, connectRedlock) };
}

async function startRedisServer(port: number): Promise<Program> {
  const words = ['redis-server', '--bind', '127.0.0.1', '--port', `${port}`, '--save', ''];
  words.push('--dir', mkdtempSync(join(scratch, 'redis-')), '--appendonly', 'yes', '--appendfsync', 'always');
  const lines: string[] = [];
  const server = new Program(words, (line) => lines.push(line));
  await until('redis-server is ready', () => lines.join().includes('Ready to accept') || lines.join('\n'), 10_000);
  return server;
}

function openRedis(port: number): Redis {
  return new Redis({ host: '127.0.0.1', port, maxRetriesPerRequest: null });
}

function connectRedlock(): Connection {
  const clients = REDLOCK_PORTS.map(openRedis);
  const unsupported = (): never => {
    throw new Error('Redlock offers only locks');
  };
  return {
    lockAndRelease: async (name) => {
      const mutex = new RedlockMutex(clients, name, { acquireTimeout: WAIT_MS });
      await mutex.acquire();
      await mutex.release();
    },
    write: unsupported,
    increment: unsupported,
    put: unsupported,
    consume: unsupported,
    clear: async () => undefined,
  };
}

function connectRedis(): Connection {
  const connection = openRedis(REDIS_PORT);
  const queues = new Map<string, Queue>();
  const open = (name: string): Queue => {
    const queue = queues.get(name) ?? new Queue(name, { connection });
    queues.set(name, queue);
    return queue;
  };
  return {
    write: () => connection.set('plain', PAYLOAD),
    lockAndRelease: async (name) => {
      const mutex = new Mutex(connection, name, { acquireTimeout: WAIT_MS });
      await mutex.acquire();
      await mutex.release();
    },
    increment: () => connection.incr('counter'),
    put: (queue) => open(queue).add('job', PAYLOAD, { removeOnComplete: true }),
    consume: (queue, concurrency, job) => {
      const worker = new Worker(queue, job, { connection, concurrency });
      return () => worker.close();
    },
    clear: (queue) => open(queue).drain(),
  };
}

/** Every connection gets the endpoints of all nodes. */
export function connectRemote(name: string, server: KvServer): System {
  const endpoints = server.programs.map((_, at) => server.address(at));
  const connections = Array.from({ length: CONNECTIONS }, () => connectRecipes(endpoints));
  return { name, programs: server.programs, connections };
}

/** Starts three voters, of which the first is embedded in this process and creates the cluster. */
export async function startEmbedded(): Promise<System> {
  const cluster = `embedded-${process.pid}`;
  const dataDir = join(scratch, cluster, 'n1');
  const node = new FunkNode({ clusterName: cluster, interface: '127.0.3.1', dataDir, bootstrap: true });
  await node.start();
  const programs = [2, 3].map(
    (at) => new Funknode({ id: `n${at}`, cluster, args: ['--interface', `127.0.3.${at}`, '--join', '127.0.3.1:7946'] }),
  );
  const countVoters = async () => (await programs[0]?.ask().catch(() => undefined))?.status.voterCount;
  await until('there are three voters', async () => (await countVoters()) === 3 || 'not yet', WAIT_MS);
  return {
    name: 'embedded',
    programs,
    connections: Array.from({ length: CONNECTIONS }, () => connectRecipes(node)),
    stop: () => node.stop(),
  };
}

function connectRecipes(source: StoreSource): Connection {
  const shared = coordination(source, { namespace: 'bench' });
  const store = connectStore(source);
  const put = { kind: 'put', key: Buffer.from('plain'), value: Buffer.from(PAYLOAD), prevKv: false } as const;
  const plain = { kind: 'txn', compares: [], success: [put], failure: [] } as const;
  return {
    write: () => store.txn(plain),
    lockAndRelease: async (name) => await (await shared.lock(name)).release(),
    increment: () => shared.counter('counter').add(),
    put: (queue) => shared.queue(queue).put(PAYLOAD),
    consume: (queue, concurrency, job) => {
      const worker = shared.queue(queue).work(job, { concurrency });
      return () => worker.close();
    },
    clear: (queue) => {
      const key = Buffer.from(`bench/.queue/${queue}/`);
      const rangeEnd = Buffer.from(`bench/.queue/${queue}0`);
      return store.txn({ ...plain, success: [{ kind: 'delete', key, rangeEnd, prevKv: false }] });
    },
  };
}
