/**
 * Accounts for one put at light load on each node of a new cluster, beside etcd. It measures seconds with writes and
 * idle seconds, and divides the difference of their medians by the number of writes. The medians leave out occasional
 * work, such as garbage collection. Set `BESIDE` to add a cluster of another build.
 *
 * By default, it counts wake-ups, system calls, syncs and CPU time in all threads, which needs root and `perf`. With
 * `--count instructions`, the nodes run under Valgrind's callgrind instead, which counts the instructions outside the
 * kernel. That is about 50 times slower, so the clusters then run one after the other, with a slow fixed timing.
 *
 * Usage: `node dist/bench/write-cost.js [--count instructions]`
 */
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { ETCD_VERSION, useDebianEtcd } from './lib/debian-etcd.ts';
import { findLeader } from './lib/etcd.ts';
import { type KvServer, type ServerOptions, startEtcd, startFunknodes } from './lib/kv-servers.ts';
import { type Caller, connectPut } from './lib/light-calls.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll, type Program, scratch } from './lib/program.ts';
import { computeSpread, print, printHead } from './lib/report.ts';

const run = promisify(execFile);
const PERIOD_MS = 1_000;
/** They end before funknode halves its heartbeats. */
const IDLE_PERIODS = 7;
const FUNKCTL: string = fileURLToPath(new URL('../cmd/funkctl/start.js', import.meta.url));
const SLOW_TIMING: readonly string[] = ['timing', '--heartbeat=500ms', '--election-timeout=10s', '--lease=60s'];
const CALLGRIND: readonly string[] = [
  // Callgrind cannot follow the signals with which Go preempts goroutines.
  ...['env', 'GODEBUG=asyncpreemptoff=1', 'valgrind', '--tool=callgrind', '--quiet', '--instr-atstart=no'],
  ...['--fair-sched=yes', '--dump-line=no', `--callgrind-out-file=${join(scratch, 'callgrind-%p')}`],
];

/** V8's optimizing compiler runs in bursts of millions of instructions, which would drown out the writes. */
const WITHOUT_COMPILER: readonly string[] = [
  '--toggle-collect=v8::internal::OptimizedCompilationJob::ExecuteJob*',
  '--collect-atstart=yes',
];

const flags = parseOptions({
  count: { choices: ['events', 'instructions'] },
  /** The writes before the measurement, which include the ones that enable the store and compile its code. */
  skip: { fallback: 200, least: 1, most: 100_000 },
  periods: { fallback: 21, least: 1, most: 1_000 },
  systems: { choices: ['all', 'funknode', 'etcd'] },
});
const intervalMs: number = flags.count === 'events' ? 50 : 200;
const writesPerPeriod: number = PERIOD_MS / intervalMs;

type Counts = Readonly<Record<string, number>>;
/** Counts what a process does during the next `ms`. */
type Count = (program: Program, ms: number) => Promise<Counts>;

async function countEvents(program: Program, ms: number): Promise<Counts> {
  const before = { wakeUps: wakeUpsOf(program), cpuMs: program.use().cpuMs };
  const events = 'raw_syscalls:sys_enter,syscalls:sys_enter_fdatasync';
  const words = ['stat', '-x,', '-e', events, '-p', `${program.pid}`, '--', 'sleep', `${ms / 1_000}`];
  const [calls, syncs] = (await run('perf', words)).stderr.split('\n').map((line) => Number.parseInt(line, 10));
  return {
    'wake-ups': wakeUpsOf(program) - before.wakeUps,
    'system calls': calls ?? Number.NaN,
    syncs: syncs ?? Number.NaN,
    'ms of CPU': program.use().cpuMs - before.cpuMs,
  };
}

function wakeUpsOf({ pid }: Program): number {
  return readdirSync(`/proc/${pid}/task`)
    .map((thread) =>
      /^voluntary_ctxt_switches:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/task/${thread}/status`, 'latin1')),
    )
    .reduce((sum, match) => sum + Number(match?.[1]), 0);
}

async function countInstructions({ pid }: Program, ms: number): Promise<Counts> {
  const total = async (): Promise<number> => {
    const { stdout } = await run('vgdb', [`--pid=${pid}`, '--max-invoke-ms=0', 'status', 'internal']);
    return [...stdout.matchAll(/^events-\d+: (\d+)/gm)].reduce((sum, match) => sum + Number(match[1]), 0);
  };
  const before = await total();
  await sleep(ms);
  return { 'thousand instructions': ((await total()) - before) / 1_000 };
}

async function write(caller: Caller, writes: number): Promise<void> {
  const start = performance.now();
  for (let i = 0; i < writes; i++) {
    await sleep(Math.max(0, start + (i + 0.5) * intervalMs - performance.now()));
    await caller.call();
  }
}

async function account(server: KvServer, count: Count): Promise<string[]> {
  const addresses = server.programs.map((_, at) => server.address(at));
  const caller = await connectPut(server, server.leader);
  await write(caller, flags.skip);
  caller.close();
  /** Returns the counts of one period, starting with the leader's. Under callgrind, a lagging leader may hand over. */
  const measure = async (writes: number): Promise<Counts[]> => {
    const leader = await findLeader(addresses);
    const programs = [...server.programs.slice(leader), ...server.programs.slice(0, leader)];
    const writer = await connectPut(server, leader);
    await write(writer, Math.min(1, writes));
    await sleep(intervalMs / 2);
    const [counts] = await Promise.all([
      Promise.all(programs.map((one) => count(one, PERIOD_MS))),
      write(writer, writes),
    ]);
    writer.close();
    return counts;
  };
  const [busy, idle]: [Counts[][], Counts[][]] = [[], []];
  for (let i = 0; i < flags.periods; i++) busy.push(await measure(writesPerPeriod));
  for (let i = 0; i < IDLE_PERIODS; i++) idle.push(await measure(0));
  return server.programs.map((_, at) => {
    const figures = Object.keys(busy[0]?.[at] ?? {}).map((name) => {
      const median = (periods: Counts[][]): number => computeSpread(periods.map((one) => one[at]?.[name] ?? 0)).median;
      return `${((median(busy) - median(idle)) / writesPerPeriod).toFixed(1)} ${name}`;
    });
    return `${server.name.padEnd(9)} ${(at === 0 ? 'leader' : 'follower').padEnd(9)} ${figures.join(', ')}`;
  });
}

function starters(): ((options: Record<'etcd' | 'funknode', ServerOptions>) => Promise<KvServer>)[] {
  const main = process.env['BESIDE'];
  const all: ReturnType<typeof starters> = [];
  if (flags.systems !== 'funknode') all.push(({ etcd }) => startEtcd(etcd));
  if (flags.systems !== 'etcd') all.push(({ funknode }) => startFunknodes(funknode));
  if (flags.systems !== 'etcd' && main !== undefined) all.push(({ funknode }) => startFunknodes({ ...funknode, main }));
  return all;
}

async function accountForEvents(): Promise<void> {
  const servers = await Promise.all(starters().map((start) => start({ etcd: {}, funknode: {} })));
  const accounts = servers.map(async (server, at) => {
    await sleep((at * intervalMs) / servers.length);
    return account(server, countEvents);
  });
  for (const line of (await Promise.all(accounts)).flat()) print(line);
}

async function accountForInstructions(): Promise<void> {
  for (const start of starters()) {
    const server = await start({
      etcd: { launcher: CALLGRIND, args: ['--election-timeout=5000'] },
      funknode: { launcher: [...CALLGRIND, ...WITHOUT_COMPILER], args: ['--raft-profile=steady'] },
    });
    if (server.name !== 'etcd')
      await run(process.execPath, [FUNKCTL, '-e', server.managementAddress(0), ...SLOW_TIMING]);
    for (const { pid } of server.programs)
      await run('vgdb', [`--pid=${pid}`, '--max-invoke-ms=0', 'instrumentation', 'on']);
    for (const line of await account(server, countInstructions)) print(line);
    await killAll();
  }
}

if (flags.systems !== 'funknode') useDebianEtcd();
await inOwnNetwork(async () => {
  printHead(
    `one put beside etcd ${ETCD_VERSION}: ${flags.periods} periods after ${flags.skip} writes, ${intervalMs} ms apart`,
  );
  await (flags.count === 'events' ? accountForEvents() : accountForInstructions());
  await killAll();
});
