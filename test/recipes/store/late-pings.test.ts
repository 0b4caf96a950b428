/** Tests that the recipes tell a connection whose pings are late from one that has gone silent. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http2 from 'node:http2';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { it, type TestContext } from 'node:test';
import { FunkNode } from '../../../src/index.ts';
import { coordination } from '../../../src/recipes.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';

/** Starts a node, and returns its client port. */
async function startStore(t: TestContext): Promise<number> {
  const port = await freePort();
  const clientEndpoint = `127.0.0.1:${port}`;
  const node = new FunkNode({ interface: '127.0.0.1', inMemory: true, bootstrap: true, clientEndpoint });
  t.after(() => node.stop());
  await node.start();
  await node.ready();
  return port;
}

it('keeps its connection if a busy process handles a ping response 4 s late', { timeout: 120_000 }, async (t) => {
  const port = await startStore(t);
  const openSession = http2.connect;
  let hasPinged = false;
  const { mock } = t.mock.method(http2, 'connect', (url: string, options: http2.ClientSessionOptions) => {
    const ping = (onResponse: (error: null) => void): boolean => {
      setTimeout(() => {
        hasPinged = true;
        onResponse(null);
      }, 4_000);
      return true;
    };
    return Object.assign(openSession(url, options), { ping });
  });
  await using shared = coordination([`127.0.0.1:${port}`], { namespace: 'shop' });

  await until(
    'a ping has been answered',
    async () => (await shared.counter('orders').get()) === 0 && hasPinged,
    60_000,
  );
  assert.equal(mock.callCount(), 1);
});

it('connects again if the connections to all its endpoints go silent', { timeout: 120_000 }, async (t) => {
  const port = await startStore(t);
  const sockets: Socket[] = [];
  const startProxy = async (): Promise<string> => {
    const server = createServer((near) => {
      const far = connect(port, '127.0.0.1');
      for (const socket of [near, far]) {
        sockets.push(socket.on('error', () => undefined));
        t.after(() => void socket.destroy());
      }
      near.pipe(far).pipe(near);
    }).listen(0, '127.0.0.1');
    t.after(() => void server.close());
    await once(server, 'listening');
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  };
  await using shared = coordination([await startProxy(), await startProxy()], { namespace: 'shop' });
  await shared.counter('orders').add();

  // The first round makes the client use the other endpoint too.
  for (let round = 0; round < 3; round++) {
    for (const socket of sockets) socket.unpipe().resume();
    assert.equal(await shared.counter('orders').get(), 1);
  }
});
