/** Tests that idle clients can neither exhaust a node's file descriptors nor cut it off from its cluster. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { describe, it } from 'node:test';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { freshClusterName, type NodeProcess, E2E_TIMEOUT_MS, Scratch } from '../support/node-process.ts';

const LIMITED: readonly string[] = ['sh', '-c', 'ulimit -n 256 && exec "$@"', 'sh'];
/** The number of connections, which exceeds the node's file descriptor limit. */
const FLOOD = 300;
/** The HTTP/2 preface and an empty SETTINGS frame, which is all that an idle gRPC client sends. */
const GRPC_OPENING = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0';

class IdleClients implements Disposable {
  readonly #sockets: Socket[] = [];

  async open(endpoint: string, opening = ''): Promise<void> {
    for (let count = 0; count < FLOOD; count++) {
      const socket = connect(Number(endpoint.split(':')[1]), '127.0.0.1');
      this.#sockets.push(socket);
      await once(socket, 'connect', { signal: AbortSignal.timeout(E2E_TIMEOUT_MS) });
      // The node resets the connections that it rejects.
      socket.on('error', () => socket.destroy()).resume();
      if (opening !== '') socket.write(opening, 'latin1');
    }
  }

  [Symbol.dispose](): void {
    for (const socket of this.#sockets) socket.destroy();
  }
}

/** Writes enough data for the node to open new log segments. */
async function write(node: NodeProcess): Promise<void> {
  const body = JSON.stringify({ key: 'YQ==', value: Buffer.alloc(200_000).toString('base64') });
  const url = `http://${await node.endpoint('ep.client')}/v3/kv/put`;
  const put = async (): Promise<true | string> => {
    assert.ok(node.isRunning, node.output);
    return await fetch(url, { method: 'POST', body, signal: AbortSignal.timeout(10_000) }).then(
      async (reply) => reply.ok || (await reply.text()),
      String,
    );
  };
  for (let count = 0; count < 10; count++) await until('a put succeeds', put, E2E_TIMEOUT_MS);
}

describe('a node with 256 file descriptors', () => {
  it('serves new clients while every port is flooded with idle connections', async () => {
    await using scratch = new Scratch();
    using idle = new IdleClients();
    const rpc = `127.0.0.1:${await freePort()}`;
    const args = ['--bootstrap', '--serf-rpc-addr', rpc];
    const node = scratch.start({ id: 'n1', cluster: freshClusterName(), wrap: LIMITED, args });
    await node.waitForState('Operational');
    for (const tag of ['ep.client', 'ep.clusterfunk.management', 'ep.http', 'ep.serf', 'ep.raft'] as const)
      await idle.open(await node.endpoint(tag));
    await idle.open(rpc);
    await write(node);
    for (const listener of ['etcd', 'management', 'http', 'gossip', 'peer', 'serf_rpc'])
      await node.waitFor(
        listener,
        ({ event, fields }) => event === 'connectionLimit' && fields['listener'] === listener,
      );
    assert.equal((await (await node.client()).status()).status?.leaderId, 'n1');
    const metrics = await (await fetch(`http://${await node.endpoint('ep.http')}/metrics`)).text();
    assert.match(metrics, /^funknode_node_connections_dropped_total\{listener="etcd",reason="evicted"\} [1-9]/m);
  });

  it('lets another node join and write while idle gRPC clients flood its etcd and peer ports', async () => {
    await using scratch = new Scratch();
    using idle = new IdleClients();
    const cluster = freshClusterName();
    const leader = scratch.start({ id: 'n1', cluster, wrap: LIMITED, args: ['--bootstrap'] });
    await leader.waitForState('Operational');
    await idle.open(await leader.endpoint('ep.client'), GRPC_OPENING);
    await idle.open(await leader.endpoint('ep.raft'), GRPC_OPENING);
    const joiner = scratch.start({ id: 'n2', cluster, args: ['--join', await leader.endpoint('ep.serf')] });
    await joiner.waitForState('Operational');
    await write(joiner);
    assert.ok(leader.isRunning, leader.output);
  });
});
