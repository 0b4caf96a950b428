/**
 * Pauses nodes with SIGSTOP while clients send requests to all of them, and reports what each pause costs. The clients
 * write a key and hold locks. Embedded nodes also route HTTP requests, and hold the locks themselves.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connectManagement } from '../../src/client.ts';
import { coordination } from '../../src/recipes.ts';
import { Etcd } from '../lib/etcd.ts';
import { UnaryClient } from '../lib/grpc-client.ts';
import { killAll, type Program } from '../lib/program.ts';
import { ProtobufReader } from '../lib/protobuf.ts';
import { print, record } from '../lib/report.ts';
import { put } from '../lib/wan-clusters.ts';
import { Cluster, type ClusterOptions, HOSTS, PORTS } from '../management/cluster.ts';
import { APPLICATION_PORT } from './application.ts';

const REQUEST_INTERVAL_MS = 50;
const REQUEST_TIMEOUT_MS = 10_000;
/** A new cluster first runs for longer than a lease, because a new leader's shards move later (ownership.md O-15). */
const WARM_UP_MS = 3_000;
/** How long requests continue after a pause. */
const AFTERMATH_MS = 1_500;

export interface Sweep {
  /** Any of `leader`, `follower`, `all` and `lone`. */
  readonly paused: readonly string[];
  readonly pausesMs: readonly number[];
  readonly trials: number;
}

type Counts = Record<string, number>;

interface Target extends Disposable {
  readonly programs: readonly Program[];
  /** Waits until the cluster is stable, and returns the leader's index. */
  leader(): Promise<number>;
  request(at: number): Promise<unknown>;
  /** Returns a function that counts what has happened since. */
  observe(): Promise<() => Promise<Counts>>;
}

export async function sweepPauses(start: (size: number) => Promise<Target>, sweep: Sweep): Promise<void> {
  let target: Target | undefined;
  const discard = async (): Promise<void> => {
    target?.[Symbol.dispose]();
    target = undefined;
    await killAll();
  };
  for (const paused of sweep.paused) {
    const size = paused === 'lone' ? 1 : HOSTS.length;
    if (target?.programs.length !== size) await discard();
    for (const ms of sweep.pausesMs) {
      const totals: Counts = {};
      let slowestMs = 0;
      for (let trial = 0; trial < sweep.trials; trial++) {
        target ??= await start(size);
        const countSince = await target.observe();
        const requests = await pause(target, paused, ms);
        const counts = Object.entries({ ...(await countSince()), 'failed requests': requests.failed });
        for (const [name, count] of counts) totals[name] = (totals[name] ?? 0) + count;
        slowestMs = Math.max(slowestMs, requests.slowestMs);
        // Repeated incidents would slow an adaptive cluster down, and so change what later trials measure.
        if (counts.some(([, count]) => count > 0)) await discard();
      }
      for (const [name, count] of Object.entries(totals)) record(`${paused}, ${ms} ms, ${name}`, count);
      const columns = Object.entries(totals).map(([name, count]) => `${name} ${count}`);
      print([`${paused}, ${ms} ms`.padEnd(18), ...columns, `slowest ${slowestMs.toFixed(0)} ms`].join('  '));
    }
  }
  await discard();
}

async function pause(target: Target, paused: string, ms: number): Promise<{ failed: number; slowestMs: number }> {
  const { programs } = target;
  const index = ((await target.leader()) + (paused === 'follower' ? 1 : 0)) % programs.length;
  const victims = programs.filter((_, at) => paused === 'all' || at === index);
  const result = { failed: 0, slowestMs: 0 };
  const send = async (at: number): Promise<void> => {
    const sentAt = performance.now();
    const response = target.request(at).then(
      () => true,
      () => false,
    );
    if (await Promise.race([response, sleep(ms + REQUEST_TIMEOUT_MS, false, { ref: false })]))
      result.slowestMs = Math.max(result.slowestMs, performance.now() - sentAt);
    else result.failed += 1;
  };
  const requests: Promise<void>[] = [];
  const timer = setInterval(() => requests.push(send(requests.length % programs.length)), REQUEST_INTERVAL_MS);
  await sleep(300 + Math.random() * 200);
  for (const victim of victims) victim.signal('SIGSTOP');
  await sleep(ms);
  for (const victim of victims) victim.signal('SIGCONT');
  await sleep(AFTERMATH_MS);
  clearInterval(timer);
  await Promise.all(requests);
  await target.leader();
  return result;
}

export async function startFunknode(options: ClusterOptions): Promise<Target> {
  const cluster = new Cluster(options);
  await cluster.settle();
  const { nodes, credentials, tls } = cluster;
  const addresses = nodes.map((_, at) => `${HOSTS[at]}:${PORTS.etcd}`);
  const clients = addresses.map((address) => new UnaryClient(address, tls));
  const secured = credentials && { credentials };
  const management = await connectManagement(`${HOSTS[0]}:${PORTS.management}`, { ...secured });
  const holders = (options.isEmbedded ? [] : addresses).map((address) =>
    coordination(address, { ...secured, namespace: 'bench' }),
  );
  const locks = await Promise.all(holders.map((holder, at) => holder.lock(`lock-${at}`)));
  await sleep(WARM_UP_MS);
  const read = async () => ({
    counters: await Promise.all(nodes.map((node) => cluster.counters(node))),
    epochs: (await management.shardMap()).map?.epochs ?? [],
  });
  return {
    programs: nodes,
    leader: () => cluster.settle().then(() => cluster.leader),
    request: (at) =>
      Promise.all([
        write(clients[at]),
        options.isEmbedded && cluster.page(at, `/${Math.random()}`, APPLICATION_PORT).then(checkRouted),
      ]),
    observe: async () => {
      const before = await read();
      return async () => {
        const after = await read();
        const increases = (name: 'term' | 'lostLeases'): number[] =>
          after.counters.map((counters, at) => counters[name] - (before.counters[at]?.[name] ?? 0));
        return {
          elections: Math.max(...increases('term')),
          'lost leases': increases('lostLeases').reduce((sum, count) => sum + count),
          'moved shards': after.epochs.filter((epoch, shard) => epoch !== before.epochs[shard]).length,
          'lost locks': nodes.filter((node, at) => locks[at]?.signal.aborted ?? node.count('lockLost', 0) > 0).length,
        };
      };
    },
    [Symbol.dispose]: () => {
      for (const client of [management, ...clients, ...holders]) void client.close();
    },
  };
}

export async function startEtcd(size: number): Promise<Target> {
  const etcd = new Etcd({ size });
  await etcd.leader();
  const clients = etcd.programs.map((_, at) => new UnaryClient(etcd.address(at)));
  const readTerm = async (): Promise<number> => {
    const status = await (clients[0] as UnaryClient).call('/etcdserverpb.Maintenance/Status', Buffer.alloc(0));
    return Number([...new ProtobufReader(status)].find(({ field }) => field === 6)?.value);
  };
  return {
    programs: etcd.programs,
    leader: () => etcd.leader(),
    request: (at) => write(clients[at]),
    observe: async () => {
      const term = await readTerm();
      return async () => ({ elections: (await readTerm()) - term });
    },
    [Symbol.dispose]: () => {
      for (const client of clients) client.close();
    },
  };
}

function write(client: UnaryClient | undefined): Promise<void> {
  return put(client as UnaryClient, 'key', Buffer.from('value'));
}

function checkRouted(body: string): void {
  if (!/^n\d$/.test(body)) throw new Error(`no owner has responded: ${body}`);
}
