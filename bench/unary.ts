/**
 * Compares the unary calls per second of funknode's gRPC server (`src/servers/grpc`) with a server built on
 * `node:http2`, measured alternately. Requests have 280 bytes, responses have 30 bytes, and the handler does no work.
 * In the output, `1` means one connection, and `many` means one connection per client.
 *
 * Usage: `node dist/bench/unary.js --seconds 1 --rounds 3`
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SAY } from './lib/echo.ts';
import { LeanClient } from './lib/lean-client.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll, Program } from './lib/program.ts';
import { medianOf, print, printHead } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const WARM_MS = 300;
const REQUEST: Buffer = Buffer.alloc(280, 'q');
const NAMES = ['node:http2', 'own'] as const;
const SHAPES: readonly (readonly [clients: number, connections: number])[] = [
  [1, 1],
  [64, 1],
  [64, 64],
  [256, 1],
  [256, 256],
];

const flags = parseOptions({
  seconds: { fallback: 1, least: 1, most: 30 },
  rounds: { fallback: 3, least: 1, most: 20 },
});

interface Service {
  readonly program: Program;
  readonly port: number;
}

interface Figures {
  readonly perSecond: number;
  readonly p50: number;
  readonly p99: number;
  /** The server's CPU time per call, in microseconds. */
  readonly serverUs: number;
  readonly errors: number;
}

async function start(name: string): Promise<Service> {
  return await new Promise((resolve, reject) => {
    const program = new Program([process.execPath, join(import.meta.dirname, 'lib/unary-service.js'), name], (line) => {
      const port = Number(line.split(':')[1]);
      if (port > 0) resolve({ program, port });
      else reject(new Error(line));
    });
  });
}

async function measure({ program, port }: Service, clients: number, connections: number): Promise<Figures> {
  const opened = Array.from({ length: connections }, () => new LeanClient('127.0.0.1', port, SAY));
  const latencies: number[] = [];
  let errors = 0;
  let isMeasured = false;
  let isOver = false;
  const ask = (client: LeanClient): void => {
    const at = performance.now();
    client.call(REQUEST, (isOk) => {
      if (isOver) return;
      if (!isOk) errors += 1;
      else if (isMeasured) latencies.push(performance.now() - at);
      if (isOk) ask(client);
    });
  };
  for (let i = 0; i < clients; i++) ask(opened[i % connections] as LeanClient);
  await sleep(WARM_MS);
  const [from, cpu] = [performance.now(), program.use().cpuMs];
  isMeasured = true;
  await sleep(flags.seconds * 1_000);
  isOver = true;
  const [seconds, used] = [(performance.now() - from) / 1_000, program.use().cpuMs - cpu];
  for (const client of opened) client.close();
  latencies.sort((a, b) => a - b);
  const quantile = (part: number): number => latencies[Math.floor(latencies.length * part)] ?? Number.NaN;
  const serverUs = (used * 1_000) / latencies.length;
  return { perSecond: latencies.length / seconds, p50: quantile(0.5), p99: quantile(0.99), serverUs, errors };
}

function median(all: readonly Figures[], pick: (one: Figures) => number): number {
  return medianOf(all.map(pick).sort((a, b) => a - b));
}

await inOwnNetwork(async () => {
  printHead(`unary calls, ${flags.seconds} s per cell, median of ${flags.rounds} rounds, cpu is the server's per call`);
  const services = await Promise.all(NAMES.map(start));
  for (const [clients, connections] of SHAPES) {
    const figures = NAMES.map((): Figures[] => []);
    for (let round = 0; round < flags.rounds; round++)
      for (const [at, service] of services.entries()) figures[at]?.push(await measure(service, clients, connections));
    const than = median(figures[0] ?? [], (one) => one.perSecond);
    for (const [at, name] of NAMES.entries()) {
      const all = figures[at] as Figures[];
      const perSecond = median(all, (one) => one.perSecond);
      const shape = `${clients}/${connections === 1 ? '1' : 'many'}`.padEnd(10) + name.padEnd(12);
      const delays = `p50 ${median(all, (one) => one.p50).toFixed(2)} p99 ${median(all, (one) => one.p99).toFixed(2)} ms`;
      const cpu = `cpu ${median(all, (one) => one.serverUs).toFixed(1)} us`;
      const errors = all.reduce((sum, one) => sum + one.errors, 0);
      print(
        `${shape}${perSecond.toFixed(0).padStart(8)}/s  ${delays}  ${cpu}  errors ${errors}  x ${(perSecond / than).toFixed(2)}`,
      );
    }
  }
  await killAll();
});
