/**
 * Measures event delivery to 1,000 watches on ten connections. The watches either share one key or each have their own.
 * One funknode node and one etcd node are measured alternately, with fsync enabled.
 *
 * - `burst`: 16 clients write as fast as possible, and all events must arrive.
 * - `single`: each write waits until the last watch has received the previous one.
 *
 * Usage: `node dist/bench/watch.js --rounds 3`
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { join } from 'node:path';
import { formatLastStates, whenSettled } from './lib/cluster.ts';
import { useDebianEtcd } from './lib/debian-etcd.ts';
import { Funknode } from './lib/funknode.ts';
import { LeanClient } from './lib/lean-client.ts';
import { LeanWatchClient } from './lib/lean-watch-client.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll, Program, scratch } from './lib/program.ts';
import { ProtobufWriter } from './lib/protobuf.ts';
import { medianOf, print, printHead, computeSpread } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const WATCHES = 1_000;
const CONNECTIONS = 10;
const WRITERS = 16;
const VALUE: Buffer = Buffer.alloc(100, 'v');
const SETTLE_MS = 60_000;
/** The number of writes in a burst, by number of keys. */
const BURST: ReadonlyMap<number, number> = new Map([
  [1, 500],
  [WATCHES, 10_000],
]);
const SINGLE = 200;

const flags = parseOptions({ rounds: { fallback: 3, least: 1, most: 20 } });

interface Server {
  readonly name: string;
  readonly program: Program;
  readonly port: number;
}

interface Figures {
  readonly eventsPerSecond: number;
  /** The server's CPU time per event in the burst, in microseconds. */
  readonly serverUs: number;
  readonly p50: number;
  readonly p99: number;
}

async function startFunknode(): Promise<Server> {
  const args = ['--bootstrap', '--client-endpoint', '127.0.0.1:3379'];
  const node = new Funknode({ id: 'n1', cluster: `watch-${process.pid}`, args });
  if ((await whenSettled([node], { owners: [node], voters: 1, ms: SETTLE_MS })) === undefined)
    throw new Error(`funknode has not settled\n${formatLastStates([node])}`);
  return { name: 'funknode', program: node, port: 3379 };
}

async function startEtcd(): Promise<Server> {
  const url = 'http://127.0.0.1:2379';
  const args = ['--data-dir', join(scratch, 'etcd'), '--listen-client-urls', url, '--advertise-client-urls', url];
  const program = new Program(['etcd', ...args, '--logger', 'zap', '--log-level', 'error'], () => undefined);
  await sleep(3_000);
  return { name: 'etcd', program, port: 2379 };
}

class Fan {
  readonly #clients: readonly LeanWatchClient[];
  readonly #writer: LeanClient;
  readonly #keys: readonly Buffer[];
  readonly #puts: readonly Buffer[];
  #missing = 0;
  #onAll: () => void = () => undefined;
  #next = 0;
  #isClosed = false;

  constructor({ port }: Server, keyCount: number, round: number) {
    this.#keys = Array.from({ length: keyCount }, (_, at) => Buffer.from(`fan/${keyCount}/${round}/${at}`));
    this.#puts = this.#keys.map((key) => new ProtobufWriter().bytes(1, key).bytes(2, VALUE).finish());
    this.#writer = new LeanClient('127.0.0.1', port, '/etcdserverpb.KV/Put');
    this.#clients = Array.from({ length: CONNECTIONS }, () => {
      return new LeanWatchClient('127.0.0.1', port, (count) => {
        this.#missing -= count;
        if (this.#missing === 0) this.#onAll();
      });
    });
  }

  async open(): Promise<void> {
    for (let i = 0; i < WATCHES; i++)
      (this.#clients[i % CONNECTIONS] as LeanWatchClient).watch(this.#keys[i % this.#keys.length] as Buffer);
    while (this.#clients.some(({ answered }) => answered < WATCHES / CONNECTIONS)) await sleep(10);
  }

  /**
   * Performs `count` writes with `writers` in flight at a time. Resolves with the time it took for all events to
   * arrive.
   */
  write(count: number, writers: number): Promise<number> {
    const from = performance.now();
    this.#missing += (count * WATCHES) / this.#keys.length;
    let left = count;
    const put = (): void => {
      if (left === 0) return;
      left -= 1;
      this.#next = (this.#next + 1) % this.#puts.length;
      this.#writer.call(this.#puts[this.#next] as Buffer, (isOk) => {
        // The events of the last write may arrive before its response.
        if (!isOk && !this.#isClosed) throw new Error('a write failed');
        put();
      });
    };
    return new Promise((resolve) => {
      this.#onAll = () => resolve(performance.now() - from);
      for (let i = 0; i < writers; i++) put();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#writer.close();
    for (const client of this.#clients) client.close();
  }
}

async function measure(server: Server, keyCount: number, round: number): Promise<Figures> {
  const fan = new Fan(server, keyCount, round);
  await fan.open();
  const count = BURST.get(keyCount) as number;
  // The first burst warms up the V8 compiler.
  await fan.write(count, WRITERS);
  const cpu = server.program.use().cpuMs;
  const tookMs = await fan.write(count, WRITERS);
  const events = (count * WATCHES) / keyCount;
  const serverUs = ((server.program.use().cpuMs - cpu) * 1_000) / events;
  const singles: number[] = [];
  for (let i = 0; i < SINGLE; i++) singles.push(await fan.write(1, 1));
  fan.close();
  singles.sort((a, b) => a - b);
  const p99 = singles[Math.floor(SINGLE * 0.99)] as number;
  return { eventsPerSecond: (events * 1_000) / tookMs, serverUs, p50: computeSpread(singles).median, p99 };
}

useDebianEtcd();
await inOwnNetwork(async () => {
  printHead(`events to ${WATCHES} watches, median of ${flags.rounds} rounds`);
  const servers = [await startEtcd(), await startFunknode()];
  for (const keyCount of BURST.keys()) {
    const figures = servers.map((): Figures[] => []);
    for (let round = 0; round < flags.rounds; round++)
      for (const [at, server] of servers.entries()) figures[at]?.push(await measure(server, keyCount, round));
    const than = median(figures[0] ?? [], (one) => one.eventsPerSecond);
    for (const [at, { name }] of servers.entries()) {
      const all = figures[at] as Figures[];
      const perSecond = median(all, (one) => one.eventsPerSecond);
      const burst = `burst ${perSecond.toFixed(0).padStart(8)}/s  cpu ${median(all, (one) => one.serverUs).toFixed(2)} us`;
      const single = `single p50 ${median(all, (one) => one.p50).toFixed(2)} p99 ${median(all, (one) => one.p99).toFixed(2)} ms`;
      print(
        `${String(keyCount).padStart(5)} keys  ${name.padEnd(9)} ${burst}  ${single}  x ${(perSecond / than).toFixed(2)}`,
      );
    }
  }
  await killAll();
});

function median(all: readonly Figures[], pick: (one: Figures) => number): number {
  return medianOf(all.map(pick).sort((a, b) => a - b));
}
