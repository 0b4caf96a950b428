/** Opens the clients that workloads use, and closes them after the row. */
import type { ClientOptions } from '@grpc/grpc-js';
import { Redis } from 'ioredis';
import type { KvClient } from '../../src/client.ts';
import type { Coordination } from '../../src/recipes.ts';
import { loadEntry, loadGrpc } from '../compare/library.ts';
import { LeanClient } from '../lib/lean-client.ts';
import { unchanged } from './application.ts';
import { CLIENTS, type Context, times } from './trial.ts';

/** With the default of 64 KiB, the client would limit the rate of large responses. */
const LARGE_WINDOW: ClientOptions = { 'grpc-node.flow_control_window': 16 * 1_024 * 1_024 };

/** Opens one connection for the calls of a gRPC method. Responses are not decoded. */
export type Transport = (
  context: Context,
  address: string,
  path: string,
  options?: ClientOptions,
) => (request: Buffer) => Promise<unknown>;

/** Costs a few microseconds per call, so it shows the speed of the server. Requests must fit into one frame. */
export const lean: Transport = ({ defer }, address, path) => {
  const [host = '', port] = address.split(':');
  const client = new LeanClient(host, Number(port), path);
  defer(() => client.close());
  return (request) =>
    new Promise<void>((resolve, reject) =>
      client.call(request, (isOk) => (isOk ? resolve() : reject(new Error(`${path} failed at ${address}`)))),
    );
};

/** The client that an application would use. */
export const grpcJs: Transport = ({ build, defer }, address, path, options) => {
  const { Client, credentials } = loadGrpc(build);
  const client = new Client(address, credentials.createInsecure(), { ...LARGE_WINDOW, ...options });
  defer(() => client.close());
  return (request) =>
    new Promise((resolve, reject) =>
      client.makeUnaryRequest(path, unchanged, unchanged, request, (error, response) =>
        error ? reject(error) : resolve(response),
      ),
    );
};

export async function openKv({ application, build, management, defer }: Context): Promise<KvClient> {
  if (application) return application.node.kv;
  const kv = (await loadEntry(build, './client')).connectKv(management);
  defer(() => kv.close());
  return kv;
}

export async function openRecipes({ application, build, etcd, namespace, defer }: Context): Promise<Coordination[]> {
  const { coordination } = await loadEntry(build, './recipes');
  const clients = times(CLIENTS, () => coordination(application?.node ?? etcd, { namespace }));
  defer(() => Promise.all(clients.map((client) => client.close())));
  return clients;
}

export function openRedis({ redisPort, defer }: Context, port: number = redisPort): Redis[] {
  const clients = times(CLIENTS, () => new Redis({ host: '127.0.0.1', port, maxRetriesPerRequest: null }));
  defer(async () => {
    await clients[0]?.flushall();
    for (const client of clients) client.disconnect();
  });
  return clients;
}
