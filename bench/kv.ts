/**
 * Measures writes and linearizable reads of the key-value store on three nodes with fsync enabled, alternating with
 * etcd on the same machine. In the output, `unary` means one call per request, with the same client for both servers,
 * and `stream` means `Exchange`, which has no etcd equivalent. `1` means one connection to the leader, and `many` means
 * one connection per client, spread over all three nodes.
 *
 * Usage: `node dist/bench/kv.js --seconds 2 --rounds 3`
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { useDebianEtcd } from './lib/debian-etcd.ts';
import { ExchangeClient, UnaryClient } from './lib/grpc-client.ts';
import {
  getMessages,
  KEYS,
  type KvServer,
  putMessages,
  startEtcd,
  startFunknodes,
  VALUE_BYTES,
} from './lib/kv-servers.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll } from './lib/program.ts';
import { medianOf, print, printHead } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const WARM_MS = 500;
const CLIENTS: readonly number[] = [1, 16, 64, 256];

const flags = parseOptions({
  seconds: { fallback: 2, least: 1, most: 60 },
  rounds: { fallback: 3, least: 1, most: 20 },
  only: { choices: ['both', 'funknode', 'etcd'] },
  ops: { choices: ['both', 'put', 'get'] },
  ways: { choices: ['all', 'unary', 'stream'] },
  least: { fallback: 1, least: 1, most: 256 },
});

type Op = 'put' | 'get';
type Spread = '1' | 'many';

interface Cell {
  readonly server: KvServer;
  readonly way: 'unary' | 'stream';
  readonly op: Op;
  readonly clients: number;
  readonly spread: Spread;
}

interface Figures {
  readonly perSecond: number;
  readonly p50: number;
  readonly p99: number;
  readonly errors: number;
  /** The CPU time per operation, in microseconds, of the leader, the two followers and this load generator. */
  readonly leaderUs: number;
  readonly followersUs: number;
  readonly ownUs: number;
}

/** Sends request number `i`. */
type SendRequest = (i: number) => Promise<unknown>;

function openClients({ server, way, op, clients, spread }: Cell): {
  readonly asks: readonly SendRequest[];
  close(): void;
} {
  const connections = spread === '1' ? 1 : clients;
  const messages = op === 'put' ? putMessages : getMessages;
  const opened = Array.from({ length: connections }, (_, at) => {
    const address = server.managementAddress(spread === '1' ? server.leader : at % server.programs.length);
    if (way === 'stream') {
      const client = new ExchangeClient(address);
      const field = op === 'put' ? 2 : 3;
      return { ask: (i: number) => client.ask(field, messages[i] as Buffer), close: () => client.close() };
    }
    const client = new UnaryClient(address);
    const path =
      server.name === 'etcd'
        ? `/etcdserverpb.KV/${op === 'put' ? 'Put' : 'Range'}`
        : `/funk.v1.Kv/${op === 'put' ? 'Put' : 'Range'}`;
    return { ask: (i: number) => client.call(path, messages[i] as Buffer), close: () => client.close() };
  });
  const asks = Array.from({ length: clients }, (_, at) => (opened[at % connections] as (typeof opened)[number]).ask);
  return {
    asks,
    close: () => {
      for (const one of opened) one.close();
    },
  };
}

async function measure(cell: Cell): Promise<Figures> {
  const { server } = cell;
  const { asks, close } = openClients(cell);
  const latencies: number[] = [];
  let errors = 0;
  let isMeasured = false;
  let isOver = false;
  let next = 0;
  const loops = asks.map(async (ask) => {
    while (!isOver) {
      const i = next++ % KEYS;
      const at = performance.now();
      try {
        await ask(i);
        if (isMeasured && !isOver) latencies.push(performance.now() - at);
      } catch {
        errors += 1;
        await sleep(5);
      }
    }
  });
  await sleep(WARM_MS);
  const cpu = server.programs.map((program) => program.use().cpuMs);
  const own = process.cpuUsage();
  const from = performance.now();
  isMeasured = true;
  await sleep(flags.seconds * 1_000);
  isOver = true;
  const seconds = (performance.now() - from) / 1_000;
  const ownUsed = process.cpuUsage(own);
  const used = server.programs.map((program, at) => program.use().cpuMs - (cpu[at] as number));
  await Promise.all(loops);
  close();
  latencies.sort((a, b) => a - b);
  const count = Math.max(1, latencies.length);
  const leaderMs = used[server.leader] as number;
  const allMs = used.reduce((sum, ms) => sum + ms, 0);
  return {
    perSecond: latencies.length / seconds,
    p50: latencies[count >> 1] ?? Number.NaN,
    p99: latencies[Math.floor(count * 0.99)] ?? Number.NaN,
    errors,
    leaderUs: (leaderMs * 1_000) / count,
    followersUs: ((allMs - leaderMs) * 1_000) / count,
    ownUs: (ownUsed.user + ownUsed.system) / count,
  };
}

function median(all: readonly Figures[]): Figures {
  const of = (pick: (one: Figures) => number): number => medianOf(all.map(pick).sort((a, b) => a - b));
  return {
    perSecond: of((one) => one.perSecond),
    p50: of((one) => one.p50),
    p99: of((one) => one.p99),
    errors: all.reduce((sum, { errors }) => sum + errors, 0),
    leaderUs: of((one) => one.leaderUs),
    followersUs: of((one) => one.followersUs),
    ownUs: of((one) => one.ownUs),
  };
}

function printFigures({ server, way, op, clients, spread }: Cell, figures: Figures, than: Figures | undefined): void {
  const { perSecond, p50, p99, errors, leaderUs, followersUs, ownUs } = figures;
  const name = `${op} ${String(clients).padStart(3)}/${spread}`.padEnd(14) + `${server.name} ${way}`.padEnd(18);
  const ratio = than === undefined ? '' : `  x ${(perSecond / than.perSecond).toFixed(2)}`;
  const cpu = `${leaderUs.toFixed(0)}/${followersUs.toFixed(0)}/${ownUs.toFixed(0)} us`;
  print(
    `${name}${perSecond.toFixed(0).padStart(8)}/s  p50 ${p50.toFixed(2)} p99 ${p99.toFixed(2)} ms  cpu ${cpu}  errors ${errors}${ratio}`,
  );
}

if (flags.only !== 'funknode') useDebianEtcd();
await inOwnNetwork(async () => {
  printHead(
    `keys: ${VALUE_BYTES} bytes, ${KEYS} keys, ${flags.seconds} s per cell, ${flags.rounds} rounds, cpu is leader/followers/generator per operation`,
  );
  const funknode = flags.only === 'etcd' ? undefined : await startFunknodes();
  const etcd = flags.only === 'funknode' ? undefined : await startEtcd();
  const ways = (['unary', 'stream'] as const).filter((way) => flags.ways === 'all' || flags.ways === way);
  for (const op of (['put', 'get'] as const).filter((one) => flags.ops === 'both' || flags.ops === one))
    for (const clients of CLIENTS.filter((count) => count >= flags.least))
      for (const spread of ['1', 'many'] as const) {
        const shape = { op, clients, spread };
        const cells: Cell[] = etcd === undefined ? [] : [{ ...shape, server: etcd, way: 'unary' }];
        if (funknode !== undefined) for (const way of ways) cells.push({ ...shape, server: funknode, way });
        const figures = cells.map((): Figures[] => []);
        for (let round = 0; round < flags.rounds; round++)
          for (const [at, cell] of cells.entries()) figures[at]?.push(await measure(cell));
        const than = etcd === undefined ? undefined : median(figures[0] as Figures[]);
        for (const [at, cell] of cells.entries())
          printFigures(cell, median(figures[at] as Figures[]), cell.server === etcd ? undefined : than);
      }
  await killAll();
});
