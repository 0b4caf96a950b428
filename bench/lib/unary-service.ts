/**
 * A server process for `unary.ts`. It prints its port and responds to every unary call with 30 bytes. The argument
 * selects the server implementation.
 */
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo, Server } from 'node:net';
import { TestServer } from '../../test/io/grpc/test-server.ts';
import { SAY } from './echo.ts';

const REPLY: Buffer = Buffer.alloc(30, 'r');

async function own(): Promise<string> {
  const server = await TestServer.start({ methods: [[SAY, { kind: 'unary', handle: (call) => call.reply(REPLY) }]] });
  return server.address;
}

/**
 * The fastest known implementation on `node:http2`. It shares objects and listeners between calls, and sends the
 * response as a single buffer.
 */
async function nodeHttp2(): Promise<string> {
  const framed = Buffer.concat([Buffer.from([0, 0, 0, 0, REPLY.length]), REPLY]);
  const head = Object.freeze({ ':status': 200, 'content-type': 'application/grpc' });
  const trailers = Object.freeze({ 'grpc-status': '0' });
  const options = Object.freeze({ waitForTrailers: true });
  function onTrailers(this: ServerHttp2Stream): void {
    this.sendTrailers(trailers);
  }
  function onEnd(this: ServerHttp2Stream): void {
    this.respond(head, options);
    this.end(framed);
  }
  const server = createServer({ settings: { initialWindowSize: 1_048_576 } });
  server.on('session', (session) => session.setLocalWindowSize(16_777_216));
  server.on('stream', (stream) => {
    stream.on('data', ignore).on('end', onEnd).on('wantTrailers', onTrailers).on('error', ignore);
  });
  return await listen(server as unknown as Server);
}

function ignore(): void {
  // All requests are identical.
}

async function listen(server: Server): Promise<string> {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const ways: Readonly<Record<string, () => Promise<string>>> = { own, 'node:http2': nodeHttp2 };
process.stdout.write(`${await ways[process.argv[2] ?? 'own']?.()}\n`);
