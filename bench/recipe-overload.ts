/**
 * Raises the load on one `Coordination` far beyond the capacity of three voters, in one dimension at a time. Each line
 * shows the rate of completed work, its share of the highest rate at this or a lower load, whether the process kept a
 * lease of 5 s, the growth of its live heap and buffers, the longest time that an unrelated lock took, and the cost of
 * an operation.
 *
 * Usage: `node --expose-gc dist/bench/recipe-overload.js [--store secured] [--megabits 10] [--rows queues,backlog]`
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Coordination, coordination, type StoreSource } from '../src/recipes.ts';
import { TestAuthority } from '../test/io/tls/test-authority.ts';
import { connectStore, countStoreRequests } from '../test/recipes/store-probes.ts';
import { until } from '../test/support/until.ts';
import { useDebianEtcd } from './lib/debian-etcd.ts';
import { type KvServer, startEtcd, startFunknodes } from './lib/kv-servers.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork, limitBandwidth } from './lib/own-network.ts';
import { load, print, printHead } from './lib/report.ts';

const flags = parseOptions({
  store: { choices: ['plain', 'secured', 'etcd'] },
  megabits: { fallback: 0, least: 0, most: 10_000 },
  seconds: { fallback: 4, least: 1, most: 60 },
  rows: { text: 'a list of words, one of which must be in the name of a row' },
});

const TTL_MS = 5_000;
/** Warming up and measuring each end after this many times `--seconds`, even if little work has been completed. */
const STRETCH_MAX = 5;
const PAYLOAD = 'x'.repeat(100);
const JOBS_IN_FLIGHT = 32;

/** One measurement, which ends when its `Coordination` is closed. */
class Cell {
  readonly shared: Coordination;
  readonly errors: unknown[] = [];
  /** The queues in which a job has run. */
  readonly served: Set<string> = new Set();
  completed = 0;
  isOver = false;

  constructor(source: StoreSource) {
    this.shared = coordination(source, { namespace: 'bench', ttlMs: TTL_MS });
  }

  readonly onError = (error: unknown): void => {
    if (!this.isOver) this.errors.push(error);
  };

  /** Starts callers that each repeat an operation. */
  repeat(callers: number, operate: (caller: number) => Promise<unknown>): void {
    const run = async (caller: number): Promise<void> => {
      while (!this.isOver)
        await operate(caller).then(
          () => this.completed++,
          (error: unknown) => this.onError(error),
        );
    };
    for (let caller = 0; caller < callers; caller++) void run(caller);
  }

  /** Keeps a fixed number of jobs in a queue, by adding one whenever one has run. Resolves once it is filled. */
  async circulate(name: string, jobs: number, payload: string): Promise<void> {
    const queue = this.shared.queue(name, { onError: this.onError });
    const put = (): Promise<unknown> => queue.put(payload).catch(this.onError);
    const job = (): void => {
      this.completed += 1;
      this.served.add(name);
      if (!this.isOver) void put();
    };
    queue.work(job, { concurrency: jobs });
    await Promise.all(Array.from({ length: jobs }, put));
  }

  /** Waits until `count` more operations have completed, but at least `leastMs` and at most `mostMs`. */
  async waitFor(count: number, leastMs: number, mostMs: number): Promise<void> {
    const target = this.completed + count;
    const startedAt = performance.now();
    while (performance.now() - startedAt < (this.completed < target ? mostMs : leastMs)) await sleep(10);
  }
}

interface Row {
  readonly name: string;
  readonly loads: readonly number[];
  readonly prepare?: (cell: Cell, size: number) => Promise<unknown>;
  /** Starts the load. The rate is measured after the result has resolved. */
  readonly start: (cell: Cell, size: number) => unknown;
  /** The number of operations after which every caller has had a turn. Default: the load. */
  readonly round?: number;
  /** If set, the measurement starts immediately, and ends after this many operations. */
  readonly total?: number;
  /** Whether the load is a size in kB, so that the rate is in kB/s. */
  readonly isSize?: boolean;
}

const ROWS: readonly Row[] = [
  {
    name: 'callers, locks',
    loads: [100, 1_000, 3_000, 10_000],
    start: (cell, callers) => cell.repeat(callers, async (at) => (await cell.shared.lock(`${at}`)).release()),
  },
  {
    name: 'callers, transactions',
    loads: [100, 1_000, 10_000],
    start: (cell, callers) =>
      cell.repeat(callers, (at) =>
        cell.shared.transaction(async (tx) => tx.put(`${at}`, `${(await tx.get(`${at}`))?.version}`)),
      ),
  },
  {
    name: 'queues',
    loads: [50, 200, 500, 2_000],
    start: async (cell, queues) => {
      for (let at = 0; at < queues; at++) void cell.circulate(`${at}`, 1, PAYLOAD);
      await until('a job has run in every queue', () => cell.served.size === queues || `${cell.served.size} have`);
    },
  },
  {
    name: 'job size, kB',
    loads: [10, 100, 300, 1_000],
    start: (cell, size) => cell.circulate('jobs', JOBS_IN_FLIGHT, 'x'.repeat(size * 1_000)),
    round: JOBS_IN_FLIGHT,
    isSize: true,
  },
  {
    name: 'waiters, 20 permits',
    loads: [50, 200, 2_000, 10_000],
    start: (cell, waiters) => cell.repeat(waiters, async () => (await cell.shared.semaphore('busy', 20)).release()),
  },
  {
    name: 'backlog',
    loads: [20_000, 60_000, 200_000],
    prepare: async ({ shared }, items) => {
      const queue = shared.queue('jobs');
      for (let left = items; left > 0; left -= 10_000)
        await Promise.all(Array.from({ length: 10_000 }, () => queue.put(PAYLOAD)));
    },
    start: (cell) =>
      cell.shared
        .queue('jobs', { onError: cell.onError })
        .work(() => cell.completed++, { concurrency: JOBS_IN_FLIGHT }),
    total: 20_000,
  },
];

const requests = countStoreRequests();

/** Starts to count CPU time and requests, and returns a function that describes them per operation. */
function startMeter({ programs }: KvServer): (operations: number) => string {
  const serversMs = (): number => programs.reduce((sum, program) => sum + program.use().cpuMs, 0);
  const before = { servers: serversMs(), own: process.cpuUsage(), requests: requests() };
  return (operations) => {
    const { user, system } = process.cpuUsage(before.own);
    const each = (total: number, digits = 0): string => (total / operations).toFixed(digits).padStart(5);
    const cpu = `cpu here ${each(user + system)} us, servers ${each((serversMs() - before.servers) * 1_000)} us`;
    return `requests ${each(requests() - before.requests, 2)}  ${cpu}`;
  };
}

async function measure(
  server: KvServer,
  source: StoreSource,
  row: Row,
  size: number,
): Promise<{ rate: number; details: string }> {
  const cell = new Cell(source);
  const canary = await cell.shared.lock('canary');
  await row.prepare?.(cell, size);
  const heapBefore = liveMiB();
  const ms = flags.seconds * 1_000;
  const round = row.round ?? size;
  const begunAt = performance.now();
  await row.start(cell, size);
  const start = ((performance.now() - begunAt) / 1_000).toFixed(1).padStart(4);
  if (row.total === undefined) await cell.waitFor(round, ms / 2, STRETCH_MAX * ms);
  const slowestLock = probeLock(cell);
  const before = cell.completed;
  const startedAt = performance.now();
  const stopMeter = startMeter(server);
  await cell.waitFor(row.total ?? 2 * round, row.total === undefined ? ms : 0, STRETCH_MAX * ms);
  const rate = ((cell.completed - before) * (row.isSize === true ? size : 1) * 1_000) / (performance.now() - startedAt);
  const cost = stopMeter(cell.completed - before);
  const lease = canary.held() ? 'kept' : 'LOST';
  const heap = (liveMiB() - heapBefore).toFixed(1).padStart(6);
  cell.isOver = true;
  const lockMs = (await slowestLock).toFixed(0).padStart(5);
  await cell.shared.close();
  const errors = cell.errors.length === 0 ? '' : `  ${cell.errors.length} errors, first: ${cell.errors[0]}`;
  return {
    rate,
    details: `start ${start} s  lease ${lease}  heap ${heap} MiB  other lock ${lockMs} ms  ${cost}  load ${load().split(' ')[0]}${errors}`,
  };
}

/** Takes a free lock a few times per second, and resolves with the longest time that this took. */
async function probeLock(cell: Cell): Promise<number> {
  let slowestMs = 0;
  while (!cell.isOver) {
    const startedAt = performance.now();
    const lock = await cell.shared.writeLock('free').catch(cell.onError);
    if (!cell.isOver || slowestMs === 0) slowestMs = Math.max(slowestMs, performance.now() - startedAt);
    await lock?.release();
    await sleep(250);
  }
  return slowestMs;
}

function liveMiB(): number {
  // The second collection waits until the first has freed its buffers.
  globalThis.gc?.();
  globalThis.gc?.();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return (heapUsed + arrayBuffers) / 2 ** 20;
}

async function sweep(server: KvServer, source: StoreSource, row: Row): Promise<void> {
  const store = connectStore(source);
  const key = Buffer.from('bench/');
  const rangeEnd = Buffer.from('bench0');
  let peak = 0;
  for (const size of row.loads) {
    const { rate, details } = await measure(server, source, row, size);
    peak = Math.max(peak, rate);
    const shown = `${rate.toFixed(0).padStart(6)}${row.isSize === true ? ' kB/s' : '/s   '}`;
    const share = ((100 * rate) / peak).toFixed(0).padStart(3);
    print(`${row.name.padEnd(21)} ${String(size).padStart(6)} ${shown} ${share} %  ${details}`);
    const success = [{ kind: 'delete', key, rangeEnd, prevKv: false } as const];
    await store.txn({ kind: 'txn', compares: [], success, failure: [] }, 60_000);
    // The closed instance's calls must have ended before the next heap measurement.
    await sleep(1_200);
  }
  store.close();
}

if (flags.store === 'etcd') useDebianEtcd();
await inOwnNetwork(async () => {
  printHead(`recipes under overload: ${flags.store}, ${flags.megabits || 'unlimited'} Mbit/s`);
  const authority = flags.store === 'secured' ? new TestAuthority() : undefined;
  const server = await (flags.store === 'etcd' ? startEtcd() : startFunknodes({ authority }));
  const endpoints = server.programs.map((_, at) => server.address(at));
  if (flags.megabits > 0) limitBandwidth(Number(server.address(0).split(':')[1]), flags.megabits);
  const source = { endpoints, ...(authority && { credentials: authority.user('root').material }) };
  for (const row of ROWS)
    if (flags.rows.split(',').some((word) => row.name.includes(word))) await sweep(server, source, row);
  // Exiting kills the servers.
  process.exit(0);
});
