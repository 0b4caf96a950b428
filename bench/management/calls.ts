/** Measures the server's CPU time and the rate of each read call, beside an empty grpc-js handler and etcd. */
import { fileURLToPath } from 'node:url';
import { startEtcd } from '../lib/kv-servers.ts';
import { Program } from '../lib/program.ts';
import { print } from '../lib/report.ts';
import { type Cluster, PORTS } from './cluster.ts';
import { type Call, call, closeAll, connect, ETCD_CALLS, READ_CALLS, repeat, type Target } from './read-calls.ts';

const EMPTY_SERVER = fileURLToPath(new URL('./empty-server.js', import.meta.url));
const EMPTY_PORT = 7000;
const CALLERS = 64;
const PREFIX_BYTES = 5;

interface Cost {
  readonly cpuUs: number;
  readonly perSecond: number;
  readonly bytes: number;
  readonly errors: number;
}

async function measure(server: Program, target: Target, method: Call, ms: number): Promise<Cost> {
  const clients = Array.from({ length: CALLERS }, () => connect(target, method));
  await repeat(clients, method, ms / 2);
  let bytes = 0;
  for (const client of clients)
    client.onData = ({ length }) => {
      bytes += length;
    };
  const cpuMs = server.use().cpuMs;
  const from = performance.now();
  const { calls, errors } = await repeat(clients, method, ms);
  const cpuUs = ((server.use().cpuMs - cpuMs) * 1_000) / calls;
  const perSecond = (calls * 1_000) / (performance.now() - from);
  closeAll(clients);
  return { cpuUs, perSecond, errors, bytes: calls === 0 ? 0 : Math.round(bytes / calls) - PREFIX_BYTES };
}

function format({ cpuUs, perSecond, errors }: Cost): string {
  const failed = errors === 0 ? '' : ` (${errors} errors)`;
  return `${cpuUs.toFixed(0).padStart(5)} µs ${perSecond.toFixed(0).padStart(6)}/s${failed}`;
}

function printPair(name: string, ours: Cost, peerName: string, peer: Cost): void {
  const ratio = (ours.cpuUs / peer.cpuUs).toFixed(2);
  const size = `${String(ours.bytes).padStart(7)} B`;
  print(`${name.padEnd(42)}${size} ${format(ours)}   ${peerName} ${format(peer)}   CPU ratio ${ratio}`);
}

function startEmptyServer({ authority }: Cluster): Promise<Program> {
  const material = authority?.node('empty', 'voter').material;
  const tls = material === undefined ? [] : [material.key, material.certificate];
  return new Promise((resolve) => {
    const server: Program = new Program([process.execPath, EMPTY_SERVER, String(EMPTY_PORT), ...tls], () =>
      resolve(server),
    );
  });
}

export async function measureCalls(cluster: Cluster, { cases, ms }: { cases: RegExp; ms: number }): Promise<void> {
  const { tls, authority } = cluster;
  const atLeader = async (port: number, method: Call): Promise<Cost> => {
    await cluster.settle();
    return await measure(cluster.node(cluster.leader), { host: cluster.leaderHost, port, tls }, method, ms);
  };
  print(`# ${CALLERS} callers: response size, the server's CPU time per call, and the rate`);
  const empty = await startEmptyServer(cluster);
  const measureEmpty = (bytes: number): Promise<Cost> => {
    const size = Buffer.alloc(4);
    size.writeUInt32BE(bytes);
    return measure(empty, { host: '127.0.0.1', port: EMPTY_PORT, tls }, call('bench.Empty/Call', size), ms);
  };
  // Warm up both servers.
  await atLeader(PORTS.management, READ_CALLS[0] as Call);
  await measureEmpty(0);
  for (const method of READ_CALLS.filter(({ name }) => cases.test(name))) {
    const ours = await atLeader(PORTS.management, method);
    printPair(method.name, ours, 'empty', await measureEmpty(ours.bytes));
  }
  await empty.kill();

  const etcdCalls = ETCD_CALLS.filter(({ name }) => cases.test(name));
  if (etcdCalls.length === 0) return;
  const etcd = await startEtcd(authority && { authority });
  const [host = '', port] = etcd.address(etcd.leader).split(':');
  for (const method of etcdCalls) {
    const theirs = await measure(etcd.programs[etcd.leader] as Program, { host, port: Number(port), tls }, method, ms);
    printPair(method.name, await atLeader(PORTS.etcd, method), 'etcd ', theirs);
  }
  await Promise.all(etcd.programs.map((program) => program.kill()));
}
