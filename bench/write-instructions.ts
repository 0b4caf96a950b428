/**
 * Counts the instructions that one put costs each node of a new cluster outside the kernel, beside etcd. The nodes run
 * under Valgrind's callgrind, which is about 50 times slower, so the clusters run one after the other, with long
 * timeouts. The result is the mean over all puts, less what the node executes in the same time when it is idle. Set
 * `BESIDE` to add a cluster of another build.
 *
 * Usage: `node dist/bench/write-instructions.js [--systems funknode]`
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { ETCD_VERSION, useDebianEtcd } from './lib/debian-etcd.ts';
import { findLeader } from './lib/etcd.ts';
import { type KvServer, startEtcd, startFunknodes } from './lib/kv-servers.ts';
import { connectPut } from './lib/light-calls.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll, type Program, scratch } from './lib/program.ts';
import { computeSpread, print, printHead } from './lib/report.ts';

const run = promisify(execFile);
/** Long enough for all nodes to finish a put, including funknode's seal. */
const PAUSE_MS = 150;
/** The median period gives the idle rate, because V8 collects garbage once a process has become idle. */
const IDLE_PERIODS = 7;
const IDLE_PERIOD_MS = 4_000;
const MONITOR_TIMEOUT_MS = 120_000;
const WARM_UP_ATTEMPTS = 8;
const WARM_UP_BACKOFF_MS = 2_000;
const FUNKCTL: string = fileURLToPath(new URL('../cmd/funkctl/start.js', import.meta.url));
/** Little periodic work leaves little to subtract. */
const SLOW_FLAGS: readonly string[] = ['--raft-profile=steady', '--liveness-interval=30s', '--probe-interval=30s'];
const SLOW_TIMING: readonly string[] = ['timing', '--heartbeat=2s', '--election-timeout=10s', '--lease=60s'];
const CALLGRIND: readonly string[] = [
  // Callgrind cannot follow the signals with which Go preempts goroutines.
  ...['env', 'GODEBUG=asyncpreemptoff=1', 'valgrind', '--tool=callgrind', '--quiet', '--instr-atstart=no'],
  ...['--fair-sched=yes', '--separate-threads=yes', `--callgrind-out-file=${join(scratch, 'callgrind-%p')}`],
];
/**
 * Valgrind's numbers for the four threads in which V8 compiles and collects garbage. Node.js starts them after the main
 * thread and a scheduler. They work in long bursts, so their count is reported separately.
 */
const V8_THREADS: readonly number[] = [3, 4, 5, 6];

const flags = parseOptions({
  /** The writes before the measurement, which include the ones that enable the store and compile its code. */
  skip: { fallback: 200, least: 1, most: 100_000 },
  writes: { fallback: 300, least: 1, most: 100_000 },
  systems: { choices: ['all', 'funknode', 'etcd'] },
});

interface Reading {
  readonly at: number;
  readonly own: number;
  readonly v8: number;
}

async function monitor({ pid }: Program, ...command: string[]): Promise<string> {
  const words = [`--pid=${pid}`, '--max-invoke-ms=1', ...command];
  return (await run('vgdb', words, { timeout: MONITOR_TIMEOUT_MS })).stdout;
}

async function read(server: KvServer, program: Program): Promise<Reading> {
  const status = await monitor(program, 'status', 'internal');
  const reading = { at: performance.now(), own: 0, v8: 0 };
  for (const [, thread, count] of status.matchAll(/^events-(\d+): (\d+)/gm))
    reading[server.name !== 'etcd' && V8_THREADS.includes(Number(thread)) ? 'v8' : 'own'] += Number(count);
  return reading;
}

function leaderOf(server: KvServer): Promise<number> {
  return findLeader(server.programs.map((_, at) => server.address(at)));
}

/** Writes at the current leader, and returns its index. */
async function write(server: KvServer, writes: number): Promise<number> {
  const leader = await leaderOf(server);
  const caller = await connectPut(server, leader);
  try {
    for (let i = 0; i < writes; i++) await caller.call().then(() => sleep(PAUSE_MS));
    return leader;
  } finally {
    caller.close();
  }
}

/** Valgrind translates all code again when it starts counting, so writes may time out and the leader may change. */
async function warmUp(server: KvServer): Promise<void> {
  for (const program of server.programs) await monitor(program, 'instrumentation', 'on');
  for (let attempt = 1; attempt < WARM_UP_ATTEMPTS; attempt++) {
    const leader = await write(server, flags.skip).catch(() => undefined);
    if (leader !== undefined) return;
    await sleep(attempt * WARM_UP_BACKOFF_MS);
  }
  await write(server, flags.skip);
}

async function account(server: KvServer): Promise<void> {
  const readAll = (): Promise<Reading[]> => Promise.all(server.programs.map((one) => read(server, one)));
  await warmUp(server);
  const readings = [await readAll()];
  const leader = await write(server, flags.writes);
  readings.push(await readAll());
  for (let i = 0; i < IDLE_PERIODS; i++) readings.push(await sleep(IDLE_PERIOD_MS).then(readAll));
  if ((await leaderOf(server)) !== leader) throw new Error(`the leader of ${server.name} changed during the count`);
  for (const at of server.programs.keys()) {
    const [start, written, ...later] = readings.map((all) => all[at]) as [Reading, Reading, ...Reading[]];
    const rates = later.map((end, period) => {
      const begin = later[period - 1] ?? written;
      return (end.own - begin.own) / (end.at - begin.at);
    });
    const idle = computeSpread(rates).median * (written.at - start.at);
    const perPut = (count: number): string => (count / flags.writes / 1e6).toFixed(2);
    const figures = [
      `${perPut(written.own - start.own - idle)} million instructions, after subtracting ${perPut(idle)}`,
    ];
    if (server.name !== 'etcd') figures.push(`${perPut(written.v8 - start.v8)} more in V8's background threads`);
    print(`${server.name.padEnd(9)} ${(at === leader ? 'leader' : 'follower').padEnd(9)} ${figures.join('; ')}`);
  }
  await killAll();
}

async function startSlowFunknodes(main?: string): Promise<KvServer> {
  const server = await startFunknodes({ main, launcher: CALLGRIND, args: SLOW_FLAGS });
  await run(process.execPath, [FUNKCTL, '-e', server.managementAddress(0), ...SLOW_TIMING]);
  return server;
}

if (flags.systems !== 'funknode') useDebianEtcd();
await inOwnNetwork(async () => {
  printHead(`one put beside etcd ${ETCD_VERSION}: the mean of ${flags.writes} writes, after ${flags.skip} writes`);
  if (flags.systems !== 'funknode')
    await account(await startEtcd({ launcher: CALLGRIND, args: ['--election-timeout=5000'] }));
  if (flags.systems === 'etcd') return;
  await account(await startSlowFunknodes());
  if (process.env['BESIDE']) await account(await startSlowFunknodes(process.env['BESIDE']));
});
