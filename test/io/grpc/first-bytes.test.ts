/** Tests a connection whose first bytes arrive while the server is stalled. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { it } from 'node:test';
import { readFirstBytes } from '../../../src/io/grpc/grpc-server.ts';

const LIMIT_MS = 50;

it('a client does not time out because the server was stalled', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [Socket];
  const outcome = new Promise<string>((resolve) => {
    readFirstBytes(socket, LIMIT_MS, { onHttp2: () => resolve('HTTP/2'), onOther: () => resolve('another') });
    socket.once('close', () => resolve('closed'));
  });
  // From here, the event loop runs timers before it reads incoming data.
  await new Promise(setImmediate);
  client.write('GET');
  const end = performance.now() + 2 * LIMIT_MS;
  while (performance.now() < end);
  const came = await outcome;
  client.destroy();
  server.close();
  assert.equal(came, 'another');
});
