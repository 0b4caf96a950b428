/**
 * Compares latencies with etcd's at the rates of a typical coordination service. Each kind of call gets new three-node
 * clusters, which are not warmed up. The clusters are called in turn, so that they meet the same conditions, and each
 * one's calls alternate between its leader and a follower. Set `BESIDE` to add a cluster of another build.
 *
 * Usage: `node dist/bench/light-load.js [--calls put,lock] [--security plain] [--periods 3]`
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { TestAuthority } from '../test/io/tls/test-authority.ts';
import { ETCD_VERSION, useDebianEtcd } from './lib/debian-etcd.ts';
import { type KvServer, startEtcd, startFunknodes } from './lib/kv-servers.ts';
import {
  type Caller,
  type Connect,
  connectJsonPut,
  connectLock,
  connectPut,
  connectRead,
  connectWatch,
} from './lib/light-calls.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll } from './lib/program.ts';
import { medianOf, print, printHead, record } from './lib/report.ts';

const CALLS: Readonly<Record<string, Connect>> = {
  put: connectPut,
  json: connectJsonPut,
  read: connectRead,
  watch: connectWatch,
  lock: connectLock,
};
const CALL_TIMEOUT_MS = 10_000;
/** The irrational step spreads the calls evenly over the phases of the nodes' periodic work. */
const GOLDEN_RATIO = 0.618_033_988_75;

const flags = parseOptions({
  /** Writes or reads per second and cluster. A lock takes two writes. */
  rate: { fallback: 20, least: 1, most: 100 },
  seconds: { fallback: 30, least: 1, most: 600 },
  /** The number of consecutive periods of `--seconds`, which are reported separately. */
  periods: { fallback: 1, least: 1, most: 20 },
  calls: { text: `a list of ${Object.keys(CALLS).join(', ')}` },
  security: { choices: ['both', 'plain', 'tls'] },
});

interface Target {
  readonly server: KvServer;
  readonly via: 'leader' | 'follower' | 'all';
  readonly caller: Caller;
  latencies: number[];
}

/** Returns the targets in the order in which they are called. */
async function connectAll(servers: readonly KvServer[], connect: Connect): Promise<Target[]> {
  const targets: Target[] = [];
  for (const via of ['leader', 'follower'] as const)
    for (const server of servers) {
      const node = via === 'leader' ? server.leader : (server.leader + 1) % server.programs.length;
      targets.push({ server, via, caller: await connect(server, node), latencies: [] });
    }
  if (connect === connectLock)
    for (const server of servers)
      targets.push({ server, via: 'all', caller: await connectLock(server), latencies: [] });
  return targets;
}

async function callInTurn(targets: readonly Target[], intervalMs: number): Promise<void> {
  const watchdog = setTimeout(() => {
    throw new Error(`a call has not returned within ${CALL_TIMEOUT_MS} ms`);
  }, CALL_TIMEOUT_MS);
  // Every other round is reversed, because a cluster's background work slows down the one that is called next.
  const order = [...targets, ...targets.slice(0, 1), ...targets.slice(1).reverse()];
  const start = performance.now();
  for (let call = 0; call * intervalMs < flags.seconds * 1_000; call++) {
    const jitter = ((call * GOLDEN_RATIO) % 1) / 2;
    await sleep(Math.max(0, start + (call + jitter) * intervalMs - performance.now()));
    const target = order[call % order.length] as Target;
    watchdog.refresh();
    target.latencies.push(await target.caller.call());
  }
  clearTimeout(watchdog);
}

/** Prints the latencies since the last report. Ratios are relative to etcd, which is the first server. */
function report(name: string, targets: readonly Target[]): void {
  let etcd = { median: Number.NaN, p99: Number.NaN };
  for (const target of targets) {
    const sorted = target.latencies.splice(0).sort((a, b) => a - b);
    const median = medianOf(sorted);
    const p99 = sorted[Math.ceil(sorted.length * 0.99) - 1] ?? Number.NaN;
    record(`${name}, ${target.via}, ${target.server.name}`, ...sorted);
    const isEtcd = target.server.name === 'etcd';
    if (isEtcd) etcd = { median, p99 };
    const ratios = isEtcd ? '' : `  x ${(median / etcd.median).toFixed(2)}, x ${(p99 / etcd.p99).toFixed(2)}`;
    const figures = `median ${median.toFixed(2)}  p99 ${p99.toFixed(2).padStart(5)} ms  n ${sorted.length}`;
    print(`${name.padEnd(20)} ${target.via.padEnd(9)} ${target.server.name.padEnd(9)} ${figures}${ratios}`);
  }
}

async function compare(kind: string, security: string): Promise<void> {
  const connect = CALLS[kind];
  if (connect === undefined) throw new Error(`--calls accepts ${Object.keys(CALLS).join(', ')}, not ${kind}`);
  const authority = security === 'tls' ? new TestAuthority() : undefined;
  const beside = process.env['BESIDE'];
  const servers = await Promise.all([
    startEtcd({ authority }),
    startFunknodes({ authority }),
    ...(beside === undefined ? [] : [startFunknodes({ authority, main: beside })]),
  ]);
  const targets = await connectAll(servers, connect);
  const callsPerSecond = (kind === 'lock' ? flags.rate / 2 : flags.rate) * servers.length;
  for (let period = 1; period <= flags.periods; period++) {
    await callInTurn(targets, 1_000 / callsPerSecond);
    report(`${kind}, ${security}${flags.periods > 1 ? `, ${period}.` : ''}`, targets);
  }
  await Promise.all(targets.map(({ caller }) => caller.close()));
  await killAll();
}

useDebianEtcd();
await inOwnNetwork(async () => {
  printHead(`light load beside etcd ${ETCD_VERSION}: ${flags.rate} per second, periods of ${flags.seconds} s`);
  for (const security of flags.security === 'both' ? ['plain', 'tls'] : [flags.security])
    for (const kind of flags.calls === '' ? Object.keys(CALLS) : flags.calls.split(',')) await compare(kind, security);
});
