/**
 * Compares the recipes on three voters with the Redlock of `redis-semaphore` on three `redis-server` processes, and
 * with `redis-semaphore` and BullMQ on one. All servers sync every write to disk. The clients run in this process, and
 * are spread over four connections. Each row is warmed up, and then measured on one system after the other. Ratios are
 * relative to the row's first system.
 *
 * Usage: `node --expose-gc dist/bench/recipes.js [--systems redlock,redis,remote,embedded,etcd] [--rows lock,drain]`
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { countStoreRequests } from '../test/recipes/store-probes.ts';
import { useDebianEtcd } from './lib/debian-etcd.ts';
import { startEtcd, startFunknodes } from './lib/kv-servers.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import {
  type Connection,
  CONNECTIONS,
  connectRemote,
  startEmbedded,
  startRedis,
  startRedlock,
  type System,
} from './lib/recipe-systems.ts';
import { print, printHead } from './lib/report.ts';

const flags = parseOptions({
  seconds: { fallback: 1, least: 1, most: 30 },
  rounds: { fallback: 3, least: 1, most: 20 },
  warm: { fallback: 6, least: 0, most: 60 },
  backlog: { fallback: 200_000, least: 20_000, most: 2_000_000 },
  systems: { text: 'a list of redlock, redis, remote, embedded, etcd and beside (the build in BESIDE)' },
  rows: { text: 'a list of words, one of which must be in the name of a row' },
});

const STARTERS: Readonly<Record<string, () => Promise<System>>> = {
  redlock: startRedlock,
  redis: startRedis,
  beside: async () => connectRemote('beside', await startFunknodes({ main: process.env['BESIDE'] ?? '' })),
  remote: async () => connectRemote('remote', await startFunknodes()),
  embedded: startEmbedded,
  etcd: async () => connectRemote('etcd', await startEtcd()),
};

interface Figures {
  readonly perSecond: number;
  readonly details: string;
}

interface Row {
  readonly name: string;
  readonly run: (system: System, seconds: number) => Promise<Figures>;
  /** Whether the row is measured only once, relying on earlier rows for its warm-up. */
  readonly isLong?: boolean;
}

const ROWS: readonly Row[] = [
  { name: 'lock, 64 names', run: repeat(64, (one, client) => one.lockAndRelease(`name-${client}`)) },
  { name: 'lock, one name', run: repeat(64, (one) => one.lockAndRelease('name')) },
  { name: 'lock, one client', run: repeat(1, (one) => one.lockAndRelease('alone')) },
  { name: 'write, one client', run: repeat(1, (one) => one.write()) },
  { name: 'counter', run: repeat(64, (one) => one.increment()) },
  { name: 'queue put', run: repeat(64, (one) => one.put('jobs')) },
  { name: 'drain 2,000', run: (system) => drain(system, { waiting: 2_000, taken: 2_000, consumers: 32 }) },
  {
    name: 'jobs of 100 ms',
    run: (system) => drain(system, { waiting: 1_000, taken: 1_000, consumers: 50, jobMs: 100 }),
    isLong: true,
  },
  {
    name: 'backlog',
    run: (system) => drain(system, { waiting: flags.backlog, taken: 20_000, consumers: 32 }),
    isLong: true,
  },
];

const requests = countStoreRequests();

/** Starts a measurement, and returns a function that ends it. CPU time and requests are per operation. */
function startMeter({ name, programs }: System): (operations: number) => Figures {
  const serversMs = (): number => programs.reduce((sum, program) => sum + program.use().cpuMs, 0);
  const before = { servers: serversMs(), own: process.cpuUsage(), requests: requests(), at: performance.now() };
  return (operations) => {
    const perSecond = (operations * 1_000) / (performance.now() - before.at);
    const { user, system } = process.cpuUsage(before.own);
    const each = (total: number, digits = 0): string => (total / operations).toFixed(digits).padStart(5);
    const sent = name.startsWith('red') ? '    -' : each(requests() - before.requests, 2);
    const cpu = `cpu here ${each(user + system)} us, servers ${each((serversMs() - before.servers) * 1_000)} us`;
    return { perSecond, details: `requests ${sent}  ${cpu}` };
  };
}

async function onClients(
  { connections }: System,
  length: number,
  run: (connection: Connection, client: number) => Promise<void>,
): Promise<void> {
  await Promise.all(Array.from({ length }, (_, at) => run(connections[at % CONNECTIONS] as Connection, at)));
}

function repeat(clients: number, operate: (connection: Connection, client: number) => Promise<unknown>): Row['run'] {
  return async (system, seconds) => {
    let operations = 0;
    let slowestMs = 0;
    let isOver = false;
    const running = onClients(system, clients, async (connection, client) => {
      while (!isOver) {
        const at = performance.now();
        await operate(connection, client);
        slowestMs = Math.max(slowestMs, performance.now() - at);
        operations += 1;
      }
    });
    // Skip the first operations, which all start at once.
    while (operations < clients) await Promise.race([running, sleep(10)]);
    operations = 0;
    const stop = startMeter(system);
    await Promise.race([running, sleep(seconds * 1_000)]);
    const { perSecond, details } = stop(operations);
    isOver = true;
    await running;
    await system.connections[0]?.clear('jobs');
    return { perSecond, details: `${details}  slowest ${slowestMs.toFixed(0)} ms` };
  };
}

/** Fills a queue, and measures the time from starting the consumers until `taken` jobs have run. */
async function drain(
  system: System,
  { waiting, taken, consumers, jobMs = 0 }: { waiting: number; taken: number; consumers: number; jobMs?: number },
): Promise<Figures> {
  const queue = `jobs-${Math.round(performance.now())}`;
  let unsent = waiting;
  let finished = 0;
  await onClients(system, 400, async (connection) => {
    while (unsent-- > 0) await connection.put(queue);
  });
  const hasRest = waiting > taken && globalThis.gc !== undefined;
  const heapBefore = hasRest ? liveHeapMiB() : 0;
  const stop = startMeter(system);
  const closers: (() => Promise<void>)[] = [];
  await new Promise<void>((resolve) => {
    const job = async (): Promise<void> => {
      if (jobMs > 0) await sleep(jobMs);
      if (++finished === taken) resolve();
    };
    for (const [at, connection] of system.connections.entries())
      closers.push(connection.consume(queue, Math.ceil((consumers - at) / CONNECTIONS), job));
  });
  const { perSecond, details } = stop(taken);
  const heap = hasRest ? `  heap growth ${(liveHeapMiB() - heapBefore).toFixed(1)} MiB` : '';
  await Promise.all(closers.map((close) => close()));
  await system.connections[0]?.clear(queue);
  return { perSecond, details: `${details}${heap}` };
}

function liveHeapMiB(): number {
  globalThis.gc?.();
  return process.memoryUsage().heapUsed / 2 ** 20;
}

async function compare({ name, run, isLong = false }: Row, all: readonly System[]): Promise<void> {
  const systems = all.filter((system) => system.name !== 'redlock' || name.startsWith('lock'));
  for (const system of isLong ? [] : systems)
    for (const until = performance.now() + flags.warm * 1_000; performance.now() < until; ) await run(system, 1);
  const results = new Map(systems.map((system): [System, Figures[]] => [system, []]));
  for (let round = 0; round < (isLong ? 1 : flags.rounds); round++)
    for (const system of round % 2 === 0 ? systems : systems.toReversed())
      results.get(system)?.push(await run(system, flags.seconds));
  let first: number | undefined;
  for (const [system, rounds] of results) {
    const { perSecond, details } = rounds.sort((a, b) => a.perSecond - b.perSecond)[rounds.length >> 1] as Figures;
    first ??= perSecond;
    const rate = `${perSecond.toFixed(0).padStart(6)}/s  x ${(perSecond / first).toFixed(2)}`;
    print(`${name.padEnd(18)} ${system.name.padEnd(8)} ${rate}  ${details}`);
  }
}

if (flags.systems.includes('etcd')) useDebianEtcd();
await inOwnNetwork(async () => {
  printHead(`recipes: ${flags.seconds} s per cell, median of ${flags.rounds} rounds`);
  const systems: System[] = [];
  for (const name of (flags.systems || 'redlock,redis,remote,embedded').split(',')) {
    const start = STARTERS[name];
    if (start === undefined) throw new Error(`--systems accepts ${Object.keys(STARTERS).join(', ')}, not ${name}`);
    systems.push(await start());
  }
  for (const row of ROWS)
    if (flags.rows.split(',').some((word) => row.name.includes(word))) await compare(row, systems);
  for (const system of systems) await system.stop?.();
  // Exiting kills the servers before the clients can report their loss.
  process.exit(0);
});
