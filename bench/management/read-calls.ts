/** The read calls of the management API, and a closed loop of callers that decode nothing. */
import type { ConnectionOptions } from 'node:tls';
import { LeanClient } from '../lib/lean-client.ts';
import { ProtobufWriter } from '../lib/protobuf.ts';

export interface Call {
  readonly name: string;
  readonly path: string;
  readonly request: Buffer;
}

export interface Target {
  readonly host: string;
  readonly port: number;
  readonly tls: ConnectionOptions | undefined;
}

export interface Outcome {
  calls: number;
  errors: number;
  slowestMs: number;
}

/** The time after the end of a load at which unanswered calls are abandoned. */
const ABANDON_MS = 30_000;
const KEY: Buffer = new ProtobufWriter().bytes(1, Buffer.from('cart-17')).finish();

export function call(method: string, request: Buffer = Buffer.alloc(0), variant = ''): Call {
  return { name: `${method} ${variant}`.trim(), path: `/${method}`, request };
}

export const GET_SHARD_MAP: Call = call('funk.v1.Node/GetShardMap');
export const HEALTH_CHECK: Call = call('grpc.health.v1.Health/Check');
export const ETCD_RANGE: Call = call('etcdserverpb.KV/Range', KEY);
export const ETCD_CALLS: readonly Call[] = [
  call('etcdserverpb.Maintenance/Status'),
  call('etcdserverpb.Cluster/MemberList'),
  ETCD_RANGE,
];

export const READ_CALLS: readonly Call[] = [
  call('funk.v1.Node/LocateKey', KEY),
  GET_SHARD_MAP,
  call('funk.v1.Node/GetShardMap', new ProtobufWriter().varint(2, 1).finish(), 'packed'),
  ...['GetStatus', 'ListMembers', 'ListEndpoints', 'Owns', 'GetShardDistribution', 'GetLoad', 'PlanShards'].map(
    (method) => call(`funk.v1.Node/${method}`),
  ),
  call('funk.v1.Node/RoundTrip', new ProtobufWriter().bytes(1, Buffer.from('n0')).bytes(2, Buffer.from('n1')).finish()),
  call('funk.v1.Operations/ReadEvents'),
  call('funk.v1.Kv/Range', KEY),
  ...['GetStatus', 'ListNodes', 'ListShards', 'ListEndpoints'].map((method) =>
    call(`managepb.ClusterManagement/${method}`),
  ),
  HEALTH_CHECK,
];

export function connect({ host, port, tls }: Target, { path }: Pick<Call, 'path'>): LeanClient {
  return new LeanClient(host, port, path, tls && { ...tls, ALPNProtocols: ['h2'] });
}

/** Repeats a call for `ms`, and at least once, with `depth` calls in flight on each connection. */
export async function repeat(
  clients: readonly LeanClient[],
  { request }: Call,
  ms: number,
  depth = 1,
): Promise<Outcome> {
  const outcome: Outcome = { calls: 0, errors: 0, slowestMs: 0 };
  const until = performance.now() + ms;
  const abandon = setTimeout(() => closeAll(clients), ms + ABANDON_MS);
  const loop = async (client: LeanClient): Promise<void> => {
    do {
      const from = performance.now();
      const isOk = !client.isClosed && (await new Promise<boolean>((resolve) => client.call(request, resolve)));
      outcome[isOk ? 'calls' : 'errors'] += 1;
      outcome.slowestMs = Math.max(outcome.slowestMs, performance.now() - from);
    } while (performance.now() < until && !client.isClosed);
  };
  await Promise.all(clients.flatMap((client) => Array.from({ length: depth }, () => loop(client))));
  clearTimeout(abandon);
  return outcome;
}

export function closeAll(clients: readonly { close(): void }[]): void {
  for (const client of clients) client.close();
}
