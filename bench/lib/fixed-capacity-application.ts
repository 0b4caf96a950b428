/**
 * An application for bench/scale-out.ts, whose routed service and entities share a fixed capacity. A request for
 * `/WORKLOAD/KEY` returns the ID of the node that did the work. It prints its addresses as JSON when it is ready.
 *
 * Arguments: the node's options as JSON, and the capacity in calls per second.
 */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Entity, entities } from '../../src/entities.ts';
import { type Endpoint, FunkNode, type NodeOptions } from '../../src/index.ts';
import { HttpRouting, ShardRouter, shardOfInteger, shardOfString } from '../../src/routing.ts';

export type Workload = 'integer' | 'string' | 'entity';

export interface Addresses {
  readonly port: number;
  readonly management: Endpoint;
  readonly gossip: Endpoint;
}

const WORK_MS: number = 1_000 / Number(process.argv[3]);
const node: FunkNode = new FunkNode(JSON.parse(process.argv[2] ?? '{}') as NodeOptions);
const worker: { freeAt: number } = { freeAt: 0 };

/** Waits for the next free time slot to end. A late timer costs no capacity, and idle time is not saved up. */
async function work(): Promise<string> {
  const now = performance.now();
  worker.freeAt = Math.max(worker.freeAt, now) + WORK_MS;
  await sleep(worker.freeAt - now);
  return node.id;
}

/** It saves nothing, because replicating the saves on one machine would make its cores the limit. */
class Task extends Entity {
  state = {};
  run(): Promise<string> {
    return work();
  }
}

const app = entities(node, { Task });
await node.start();
const serveRouted = new HttpRouting(new ShardRouter(node, { service: 'work' })).handler(
  ({ url = '' }, shardCount) => {
    const [, workload, key = ''] = url.split('/');
    return workload === 'integer' ? shardOfInteger(Number(key), shardCount) : shardOfString(key, shardCount);
  },
  async (_request, response) => response.end(await work()),
);
// The benchmark's connections stay open, so that no call is sent on a connection that is being closed.
const server: Server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
  const [, workload, key = ''] = (request.url ?? '').split('/');
  if (workload !== 'entity') return serveRouted(request, response);
  app
    .get(Task, key)
    .run()
    .then(
      (owner) => response.end(owner),
      (error: unknown) => response.writeHead(500).end(String(error)),
    );
});
await once(server.listen(0, '127.0.0.1'), 'listening');
const { port } = server.address() as AddressInfo;
await node.setEndpoint('work', { port });
await node.ready();
process.once('SIGTERM', () => void node.stop().then(() => process.exit(0)));
const { endpoints } = node.view();
const management = endpoints.get('ep.clusterfunk.management');
const gossip = endpoints.get('ep.serf');
process.stdout.write(`${JSON.stringify({ port, management, gossip })}\n`);
