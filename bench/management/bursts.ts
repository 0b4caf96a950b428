/** Loads each of the leader's ports with as many clients as it accepts, and reports whether the cluster notices. */
import { execFile, execFileSync } from 'node:child_process';
import { connect as connectTcp, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { promisify } from 'node:util';
import { type LeanClient, OPENING } from '../lib/lean-client.ts';
import { LeanWatchClient } from '../lib/lean-watch-client.ts';
import { ProtobufWriter } from '../lib/protobuf.ts';
import { print } from '../lib/report.ts';
import { type Cluster, PORTS } from './cluster.ts';
import {
  type Call,
  call,
  closeAll,
  connect,
  ETCD_CALLS,
  ETCD_RANGE,
  GET_SHARD_MAP,
  HEALTH_CHECK,
  READ_CALLS,
  repeat,
  type Target,
} from './read-calls.ts';

/** The number of connections that are opened together, where opening them is not the load. */
const CONNECT_BATCH = 500;
const HANDSHAKES = 2_000;
const ETCD_LIMIT = 10_000;
const MANAGEMENT_LIMIT = 6_144;
const WAIT_MS = 30_000;

type Burst = (cluster: Cluster, ms: number) => Promise<string>;

function leaderPort(cluster: Cluster, port: number): Target {
  return { host: cluster.leaderHost, port, tls: cluster.tls };
}

/** Uses another process, because the load can stall this one for longer than a node waits for a handshake. */
async function timeHttpProbe({ leaderHost, tls }: Cluster): Promise<number> {
  const url = `${tls === undefined ? 'http' : 'https'}://${leaderHost}:${PORTS.http}/healthz`;
  const options = `-sSk --noproxy * -m ${WAIT_MS / 1_000} -o /dev/null -w %{time_total}`.split(' ');
  const { stdout } = await promisify(execFile)('curl', [...options, url]);
  return Number(stdout) * 1_000;
}

/** Sends gRPC and HTTP health probes until `load` has finished, and returns the longest time that each kind took. */
async function probeDuring(cluster: Cluster, prober: LeanClient, load: Promise<unknown>): Promise<string> {
  const finished = load.then(() => true);
  let grpcMs = 0;
  let httpMs = 0;
  while (!(await Promise.race([finished, sleep(200, false)]))) {
    grpcMs = Math.max(grpcMs, (await repeat([prober], HEALTH_CHECK, 0)).slowestMs);
    httpMs = Math.max(httpMs, await timeHttpProbe(cluster));
  }
  return `probes ${grpcMs.toFixed(0)} and ${httpMs.toFixed(0)} ms`;
}

/** Opens connections, starts calling on all of them at once, and finally closes all of them at once. */
function callers(port: number, method: Call, connections: number, depth = 1): Burst {
  return async (cluster, ms) => {
    const prober = connect(leaderPort(cluster, PORTS.management), HEALTH_CHECK);
    await repeat([prober], HEALTH_CHECK, 0);
    const clients: LeanClient[] = [];
    while (clients.length < connections) {
      const length = Math.min(CONNECT_BATCH, connections - clients.length);
      const batch = Array.from({ length }, () => connect(leaderPort(cluster, port), method));
      await repeat(batch, method, 0);
      clients.push(...batch);
    }
    const load = repeat(clients, method, ms, depth);
    const probes = await probeDuring(cluster, prober, load);
    const { calls, errors, slowestMs } = await load;
    closeAll([prober, ...clients]);
    return `${calls} calls, ${errors} errors, slowest ${slowestMs.toFixed(0)} ms, ${probes}`;
  };
}

/** Resolves with true after `event`, or with false if the socket closes first. */
function reaches(socket: Socket, event: string): Promise<boolean> {
  socket.on('error', () => undefined).setTimeout(WAIT_MS, () => socket.destroy());
  return new Promise((resolve) => socket.once(event, () => resolve(true)).once('close', () => resolve(false)));
}

/** Opens TCP connections, and then starts the TLS and HTTP/2 handshakes on all of them at once. */
function handshakes(port: number, count: number): Burst {
  return async ({ leaderHost: host, tls }) => {
    const opened: Socket[] = [];
    while (opened.length < count) {
      const length = Math.min(CONNECT_BATCH, count - opened.length);
      const batch = Array.from({ length }, () => connectTcp({ host, port }));
      await Promise.all(batch.map((socket) => reaches(socket, 'connect')));
      opened.push(...batch);
    }
    await sleep(500);
    const from = performance.now();
    const sockets = opened
      .filter(({ destroyed }) => !destroyed)
      .map((socket) => (tls === undefined ? socket : connectTls({ ...tls, socket, ALPNProtocols: ['h2'] })));
    for (const socket of sockets) socket.write(OPENING);
    const answered = await Promise.all(sockets.map((socket) => reaches(socket, 'data')));
    const tookMs = performance.now() - from;
    for (const socket of sockets) socket.destroy();
    return `${answered.filter(Boolean).length} answered in ${tookMs.toFixed(0)} ms`;
  };
}

/** Sends `request` on each connection, and again whenever data arrives that contains `marker`. */
function rawCallers(port: number, count: number, request: string, marker: string, opening = ''): Burst {
  return async ({ leaderHost: host, tls }, ms) => {
    const sockets: Socket[] = [];
    let responses = 0;
    while (sockets.length < count) {
      const socket = tls === undefined ? connectTcp({ host, port }) : connectTls({ ...tls, host, port });
      socket.write(opening + request, 'latin1');
      await reaches(socket, 'data');
      sockets.push(socket);
    }
    for (const socket of sockets) {
      socket.on('data', (bytes: Buffer) => {
        if (!bytes.includes(marker)) return;
        responses += 1;
        socket.write(request, 'latin1');
      });
      socket.write(request, 'latin1');
    }
    await sleep(ms);
    for (const socket of sockets) socket.destroy();
    return `${responses} responses`;
  };
}

function httpCallers(port: number, count: number, line: string, body = ''): Burst {
  const request = `${line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
  return rawCallers(port, count, request, 'HTTP/1.1 200');
}

function put(key: string): Call {
  const request = new ProtobufWriter().bytes(1, Buffer.from(key)).bytes(2, Buffer.alloc(100)).finish();
  return call('etcdserverpb.KV/Put', request);
}

/** Has every connection watch one key, which 16 callers keep writing. */
async function etcdWatchers(cluster: Cluster, ms: number): Promise<string> {
  const write = put('watched');
  const writer = connect(leaderPort(cluster, PORTS.etcd), write);
  const tls = cluster.tls && { ...cluster.tls, ALPNProtocols: ['h2'] };
  const watchers: LeanWatchClient[] = [];
  let events = 0;
  const count = (more: number): void => {
    events += more;
  };
  const until = performance.now() + 4 * WAIT_MS;
  while (watchers.length < ETCD_LIMIT - 1) {
    const watcher = new LeanWatchClient(cluster.leaderHost, PORTS.etcd, count, tls);
    watcher.watch(Buffer.from('watched'));
    watchers.push(watcher);
    if (watchers.length % CONNECT_BATCH < CONNECT_BATCH - 1) continue;
    while (watcher.answered === 0 && performance.now() < until) await sleep(10);
  }
  const { calls } = await repeat([writer], write, ms, 16);
  closeAll([writer, ...watchers]);
  return `${calls} writes, ${events} events`;
}

/** Stores 100 keys, and has every caller read all of them. */
function rangeReaders(port: number, method: string, count: number): Burst {
  const range = new ProtobufWriter().bytes(1, Buffer.from('item/')).bytes(2, Buffer.from('item0')).finish();
  return async (cluster, ms) => {
    const writer = connect(leaderPort(cluster, PORTS.etcd), put(''));
    await Promise.all(Array.from({ length: 100 }, (_, at) => repeat([writer], put(`item/${at}`), 0)));
    writer.close();
    return await callers(port, call(method, range), count)(cluster, ms);
  };
}

function listBursts(count: number, isSecured: boolean): Map<string, Burst> {
  const { management, etcd, http, peer, gossip, serfRpc } = PORTS;
  const bursts = new Map(READ_CALLS.map((method) => [method.name, callers(management, method, count)]));
  for (const method of ETCD_CALLS) bursts.set(method.name, callers(etcd, method, count));
  bursts.set('ranges on the management port', rangeReaders(management, 'funk.v1.Kv/Range', count));
  bursts.set('ranges on the etcd port', rangeReaders(etcd, 'etcdserverpb.KV/Range', count));
  bursts.set('pipelines on the management port, 200 x 100', callers(management, GET_SHARD_MAP, 200, 100));
  bursts.set('pipelines on the etcd port, 50 x 1,000', callers(etcd, ETCD_RANGE, 50, 1_000));
  bursts.set('handshakes on the management port', handshakes(management, HANDSHAKES));
  bursts.set('handshakes on the etcd port', handshakes(etcd, HANDSHAKES));
  bursts.set('full peer port', handshakes(peer, 4_096));
  bursts.set('full gossip port', handshakes(gossip, 120));
  bursts.set('full management port', callers(management, GET_SHARD_MAP, MANAGEMENT_LIMIT));
  bursts.set('full etcd port, reads', callers(etcd, ETCD_RANGE, ETCD_LIMIT));
  bursts.set('full etcd port, writes', callers(etcd, put('written'), ETCD_LIMIT));
  bursts.set('full etcd port, watches', etcdWatchers);
  bursts.set('full etcd port, JSON', httpCallers(etcd, ETCD_LIMIT, 'POST /v3/kv/range', '{"key":"YQ=="}'));
  bursts.set('scrapes on the etcd port', httpCallers(etcd, count, 'GET /metrics'));
  bursts.set('full HTTP port', httpCallers(http, 128, 'GET /metrics'));
  if (isSecured) return bursts;
  // Serf's RPC is MessagePack, and has no TLS.
  const handshake = '\x82\xa7Command\xa9handshake\xa3Seq\x01\x81\xa7Version\x01';
  const members = '\x82\xa7Command\xa7members\xa3Seq\x02';
  return bursts.set('full Serf RPC port', rawCallers(serfRpc, 128, members.repeat(20), 'Members', handshake));
}

function setScheduling(policy: '--idle' | '--other'): void {
  execFileSync('chrt', ['--all-tasks', policy, '--pid', '0', String(process.pid)]);
}

export async function measureBursts(
  cluster: Cluster,
  { cases, callers: count, ms }: { cases: RegExp; callers: number; ms: number },
): Promise<void> {
  print(`# bursts on the leader: ${count} callers of each call, and then each port's limit`);
  // Real clients run on other machines. A lower priority alone would let this process delay the nodes' GC threads.
  setScheduling('--idle');
  for (const [name, burst] of listBursts(count, cluster.tls !== undefined))
    if (cases.test(name)) await cluster.report(name, () => burst(cluster, ms));
  setScheduling('--other');
}
