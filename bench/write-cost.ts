/**
 * Accounts for one put at light load on each node of a new cluster, beside etcd: the wake-ups, system calls, syncs and
 * CPU time of all threads. It measures seconds with writes and idle seconds, and divides the difference of their
 * medians by the number of writes. The medians leave out occasional work, such as garbage collection. It needs root and
 * `perf`. Set `BESIDE` to add a cluster of another build.
 *
 * Usage: `node dist/bench/write-cost.js`
 */
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { ETCD_VERSION, useDebianEtcd } from './lib/debian-etcd.ts';
import { type KvServer, startEtcd, startFunknodes } from './lib/kv-servers.ts';
import { type Caller, connectPut } from './lib/light-calls.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll, type Program } from './lib/program.ts';
import { computeSpread, print, printHead } from './lib/report.ts';

const WRITES_PER_SECOND = 20;
const INTERVAL_MS: number = 1_000 / WRITES_PER_SECOND;
/** They end before funknode halves its heartbeats. */
const IDLE_SECONDS = 7;
const EVENTS = 'raw_syscalls:sys_enter,syscalls:sys_enter_fdatasync';

const flags = parseOptions({
  /** The writes before the measurement, which include the ones that enable the store and compile its code. */
  skip: { fallback: 200, least: 1, most: 100_000 },
  seconds: { fallback: 21, least: 1, most: 1_000 },
});

type Counts = Readonly<Record<string, number>>;

/** Counts what a process does during the next second. */
async function count(program: Program): Promise<Counts> {
  const before = { wakeUps: wakeUpsOf(program), cpuMs: program.use().cpuMs };
  const words = ['stat', '-x,', '-e', EVENTS, '-p', `${program.pid}`, '--', 'sleep', '1'];
  const { stderr } = await promisify(execFile)('perf', words);
  const [calls = Number.NaN, syncs = Number.NaN] = stderr.split('\n').map((line) => Number.parseInt(line, 10));
  return {
    'wake-ups': wakeUpsOf(program) - before.wakeUps,
    'system calls': calls,
    syncs,
    'ms of CPU': program.use().cpuMs - before.cpuMs,
  };
}

function wakeUpsOf({ pid }: Program): number {
  return readdirSync(`/proc/${pid}/task`)
    .map((thread) => readFileSync(`/proc/${pid}/task/${thread}/status`, 'latin1'))
    .reduce((sum, status) => sum + Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(status)?.[1]), 0);
}

async function write(caller: Caller, writes: number): Promise<void> {
  const start = performance.now();
  for (let i = 0; i < writes; i++) {
    await sleep(Math.max(0, start + (i + 0.5) * INTERVAL_MS - performance.now()));
    await caller.call();
  }
}

async function account(server: KvServer): Promise<string[]> {
  const caller = await connectPut(server, server.leader);
  const countAll = (): Promise<Counts[]> => Promise.all(server.programs.map(count));
  await write(caller, flags.skip);
  const busy: Counts[][] = [];
  const idle: Counts[][] = [];
  for (let i = 0; i < flags.seconds; i++)
    busy.push((await Promise.all([countAll(), write(caller, WRITES_PER_SECOND)]))[0]);
  for (let i = 0; i < IDLE_SECONDS; i++) idle.push(await countAll());
  caller.close();
  return server.programs.map((_, at) => {
    const figures = Object.keys(busy[0]?.[at] ?? {}).map((name) => {
      const median = (seconds: Counts[][]): number => computeSpread(seconds.map((one) => one[at]?.[name] ?? 0)).median;
      return `${((median(busy) - median(idle)) / WRITES_PER_SECOND).toFixed(1)} ${name}`;
    });
    return `${server.name.padEnd(9)} ${(at === server.leader ? 'leader' : 'follower').padEnd(9)} ${figures.join(', ')}`;
  });
}

useDebianEtcd();
await inOwnNetwork(async () => {
  printHead(`one put beside etcd ${ETCD_VERSION}: ${flags.seconds} s of writes, after ${flags.skip} writes`);
  const main = process.env['BESIDE'];
  const servers = await Promise.all([startEtcd(), startFunknodes(), ...(main ? [startFunknodes({ main })] : [])]);
  const accounts = servers.map(async (server, at) => {
    await sleep((at * INTERVAL_MS) / servers.length);
    return account(server);
  });
  for (const line of (await Promise.all(accounts)).flat()) print(line);
  await killAll();
});
