/**
 * Deletes a prefix that a process has synced, with one request. It measures the time until the process's `changes()`
 * loop sees the empty copy, the process's CPU time and longest stall, and whether it keeps a lease of 2 s.
 *
 * Usage: `node dist/bench/synced-keys.js [--store etcd] [--keys 5000] [--rounds 5]`
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { coordination } from '../src/recipes.ts';
import { connectStore } from '../test/recipes/store-probes.ts';
import { useDebianEtcd } from './lib/debian-etcd.ts';
import { startEtcd, startFunknodes } from './lib/kv-servers.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { print, printHead, printSpread } from './lib/report.ts';

const flags = parseOptions({
  store: { choices: ['funknode', 'etcd'] },
  keys: { fallback: 5_000, least: 100, most: 50_000 },
  rounds: { fallback: 5, least: 1, most: 100 },
});

const KEYS_PER_WRITE = 100;
const TIMEOUT_MS = 120_000;

interface Result {
  readonly time: number;
  readonly cpu: number;
  readonly stall: number;
  readonly hasKeptLease: boolean;
}

async function measure(endpoints: readonly string[], keys: number): Promise<Result> {
  await using shared = coordination(endpoints, { namespace: 'bench', ttlMs: 2_000 });
  for (let from = 0; from < keys; from += KEYS_PER_WRITE)
    await shared.transaction((tx) => {
      for (let at = from; at < Math.min(keys, from + KEYS_PER_WRITE); at++) tx.put(`keys/${at}`, 'x'.repeat(100));
    });
  using mirror = await shared.sync('keys/');
  const lock = await shared.lock('canary');
  const store = connectStore(endpoints);
  await store.txn({ kind: 'txn', compares: [], success: [], failure: [] });
  const stalls = monitorEventLoopDelay({ resolution: 5 });
  stalls.enable();
  await sleep(500);

  const key = Buffer.from('bench/keys/');
  const rangeEnd = Buffer.from('bench/keys0');
  const success = [{ kind: 'delete', key, rangeEnd, prevKv: false } as const];
  const startedAt = performance.now();
  const cpuBefore = process.cpuUsage();
  const deleted = store.txn({ kind: 'txn', compares: [], success, failure: [] }, TIMEOUT_MS);
  for await (const entries of mirror.changes({ signal: AbortSignal.timeout(TIMEOUT_MS) }))
    if (entries.length === 0) break;
  const time = performance.now() - startedAt;
  const { user, system } = process.cpuUsage(cpuBefore);
  await Promise.all([deleted, sleep(50)]);
  stalls.disable();
  store.close();
  return { time, cpu: (user + system) / 1_000, stall: stalls.max / 1e6, hasKeptLease: lock.held() };
}

if (flags.store === 'etcd') useDebianEtcd();
await inOwnNetwork(async () => {
  printHead(`deleting synced keys: ${flags.store}`);
  const server = await (flags.store === 'etcd' ? startEtcd() : startFunknodes({}));
  const endpoints = server.programs.map((_, at) => server.address(at));
  const rows = [flags.keys, 10 * flags.keys].map((keys) => ({ keys, results: [] as Result[] }));
  for (let round = 0; round < flags.rounds; round++)
    for (const { keys, results } of rows) results.push(await measure(endpoints, keys));
  for (const { keys, results } of rows) {
    for (const name of ['time', 'cpu', 'stall'] as const)
      printSpread(
        `${keys} keys, ${name}`,
        results.map((result) => result[name]),
        'ms',
      );
    print(
      `${keys} keys: kept the lease in ${results.filter((one) => one.hasKeptLease).length} of ${flags.rounds} rounds`,
    );
  }
  // Exiting kills the servers.
  process.exit(0);
});
