/**
 * Compares kube-apiserver on etcd and on funknode, with three members each and default options. The two are measured
 * alternately, with the same ConfigMaps of 1 kB. `--cache off` disables the watch cache, so that the store serves every
 * list. `kube-apiserver` must be on `PATH`.
 *
 * Usage: `node dist/bench/kubernetes.js --creates 500 --rounds 3`
 */
import { readFileSync } from 'node:fs';
import { StoreCluster } from '../test/peers/etcd-stores.ts';
import { CONFIG_MAPS, configMap, inParallel, KubeApiserver } from '../test/peers/kube-apiserver.ts';
import { hasOnlyLoopback } from '../test/peers/third-party.ts';
import { useDebianEtcd } from './lib/debian-etcd.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { computeSpread, print, printHead } from './lib/report.ts';

const OBJECT_BYTES = 1_000;
const CLIENTS = 16;
const LISTS_PER_ROUND = 4;
const MS_PER_CLOCK_TICK = 10;

const flags = parseOptions({
  creates: { fallback: 500, least: 50, most: 10_000 },
  rounds: { fallback: 3, least: 1, most: 20 },
  warm: { fallback: 6_000, least: 0, most: 50_000 },
  cache: { choices: ['on', 'off'] },
});

interface Side {
  readonly store: StoreCluster;
  readonly kube: KubeApiserver;
  objects: number;
}

interface Workload {
  readonly name: string;
  readonly calls: number;
  readonly clients: number;
  readonly call: (side: Side) => Promise<void>;
}

interface Totals {
  readonly latencies: number[];
  readonly rates: number[];
  storeCpuMs: number;
}

async function send({ kube }: Side, ...args: Parameters<KubeApiserver['call']>): Promise<void> {
  const { status, body } = await kube.call(...args);
  if (status >= 300) throw new Error(`${args[0]} ${args[1]}: ${status} ${body.toString()}`);
}

function create(side: Side): Promise<void> {
  side.objects += 1;
  return send(side, 'POST', CONFIG_MAPS, configMap(`object-${side.objects}`, OBJECT_BYTES));
}

/** Returns the user and system time of all members. */
function readCpuMs({ pids }: StoreCluster): number {
  const ticks = pids.flatMap((pid) => readFileSync(`/proc/${pid}/stat`, 'latin1').split(' ').slice(13, 15));
  return ticks.reduce((sum, count) => sum + Number(count) * MS_PER_CLOCK_TICK, 0);
}

async function measureRound(side: Side, { calls, clients, call }: Workload, totals: Totals): Promise<void> {
  const startedAt = performance.now();
  const cpuBefore = readCpuMs(side.store);
  await inParallel(calls, clients, async () => {
    const sentAt = performance.now();
    await call(side);
    totals.latencies.push(performance.now() - sentAt);
  });
  totals.rates.push((1_000 * calls) / (performance.now() - startedAt));
  totals.storeCpuMs += readCpuMs(side.store) - cpuBefore;
}

async function compare(sides: readonly Side[], workload: Workload): Promise<void> {
  const runs = sides.map((side): [Side, Totals] => [side, { latencies: [], rates: [], storeCpuMs: 0 }]);
  for (let round = 0; round < flags.rounds; round++)
    for (const [side, totals] of round % 2 === 0 ? runs : runs.toReversed()) await measureRound(side, workload, totals);
  for (const [{ store }, { latencies, rates, storeCpuMs }] of runs) {
    const { median, p90 } = computeSpread(latencies);
    const rate = `${computeSpread(rates).median.toFixed(1).padStart(7)}/s`;
    const cpu = `store cpu ${(storeCpuMs / latencies.length).toFixed(2)} ms`;
    print(
      `${workload.name.padEnd(32)}${store.kind.padEnd(9)}${rate}  p50 ${median.toFixed(1)} p90 ${p90.toFixed(1)} ms  ${cpu}`,
    );
  }
}

useDebianEtcd();
await inOwnNetwork(async () => {
  if (!hasOnlyLoopback()) throw new Error('this benchmark runs only in its own network namespace, which requires root');
  printHead(`kube-apiserver on three members, watch cache ${flags.cache}`);
  const kubeFlags = [`--watch-cache=${flags.cache === 'on'}`];
  await using etcd = await StoreCluster.start('etcd', { members: 3 });
  await using onEtcd = await KubeApiserver.start(etcd.urls, kubeFlags);
  await using funknode = await StoreCluster.start('funknode', { members: 3 });
  await using onFunknode = await KubeApiserver.start(funknode.urls, kubeFlags);
  const first: Side = { store: etcd, kube: onEtcd, objects: 0 };
  const sides = [first, { store: funknode, kube: onFunknode, objects: 0 }];
  for (const side of sides) await inParallel(flags.warm, CLIENTS, () => create(side));
  await compare(sides, { name: `create, ${CLIENTS} clients`, calls: flags.creates, clients: CLIENTS, call: create });
  await compare(sides, { name: 'create, 1 client', calls: Math.ceil(flags.creates / 5), clients: 1, call: create });
  for (const [name, query] of [
    [`list all ${first.objects}`, ''],
    ['list the first 500', '?limit=500'],
    ['list by label, no match', '?labelSelector=app%3Dnone'],
  ] as const)
    await compare(sides, {
      name,
      calls: LISTS_PER_ROUND,
      clients: 1,
      call: (side) => send(side, 'GET', CONFIG_MAPS + query),
    });
});
