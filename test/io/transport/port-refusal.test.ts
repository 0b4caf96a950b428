/** Tests the detection of refused ports on real sockets, at a loopback address that no other test uses. */
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { EventEmitter, once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import test from 'node:test';
import { isPortRefused } from '../../../src/io/transport/port-refusal.ts';
import { TcpStreams } from '../../../src/io/transport/tcp-streams.ts';
import type { StreamId } from '../../../src/model/ids.ts';

/** macOS configures only 127.0.0.1. */
const HOST: string = process.platform === 'darwin' ? '127.0.0.1' : '127.83.12.7';
const bytes = Uint8Array.of(0);

test('a port counts as refused only if it is closed for both UDP and TCP', async () => {
  const server = createServer((socket) => socket.on('error', () => undefined).destroy()).listen(0, HOST);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const udp = createSocket('udp4').bind(port, HOST);
  await once(udp, 'listening');
  const to = { host: HOST, port };
  assert.equal(await isPortRefused({ to, bytes }, '127.0.0.1'), false, 'both are open');
  udp.close();
  await once(udp, 'close');
  assert.equal(await isPortRefused({ to, bytes }, '127.0.0.1'), false, 'TCP is open');
  server.close();
  await once(server, 'close');
  assert.equal(await isPortRefused({ to, bytes }, '127.0.0.1'), true);
});

test('an unusable address does not count as a refusal', async () => {
  assert.equal(await isPortRefused({ to: { host: HOST, port: 9 }, bytes }, '192.0.2.1'), false);
});

test('the close of a held stream is reported without probing the port', async () => {
  let connections = 0;
  const server = createServer((socket) => {
    connections += 1;
    socket.once('data', () => socket.end());
  }).listen(0, HOST);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const stream = 2 as StreamId;
  await new Promise<void>((resolve, reject) => {
    const events = {
      accepted: () => undefined,
      opened: () => {
        streams.hold(stream);
        streams.send(stream, bytes);
      },
      bytes: () => undefined,
      closed: () => resolve(),
    };
    let streams: TcpStreams;
    TcpStreams.listen({ host: HOST, port: 0 }, events).then((listening) => {
      streams = listening;
      streams.open(stream, { host: HOST, port });
      server.once('close', () => void streams[Symbol.asyncDispose]());
    }, reject);
  });
  assert.equal(connections, 1);
  server.close();
  await once(server, 'close');
});

test('a gossip port that closes a connection while its node is starting receives only gossip afterwards', async () => {
  const firstBytes: number[] = [];
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    // The second connection gets an acknowledgement, which has type 2.
    socket.once('data', (data: Buffer) => socket.end(firstBytes.push(data[0] ?? -1) === 1 ? '' : '\x02'));
  }).listen(0, HOST);
  await once(server, 'listening');
  const stream = 2 as StreamId;
  const closed = new EventEmitter();
  await using streams: TcpStreams = await TcpStreams.listen(
    { host: HOST, port: 0 },
    {
      accepted: () => undefined,
      opened: () => streams.send(stream, Uint8Array.of(6)),
      bytes: () => undefined,
      closed: () => closed.emit('closed'),
    },
  );
  streams.open(stream, { host: HOST, port: (server.address() as AddressInfo).port });
  await once(closed, 'closed');
  server.close();
  assert.deepEqual(firstBytes, [6, 0]);
});
