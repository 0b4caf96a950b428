/** Tests the server with grpc-js, the client that most Node.js programs use. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type CallOptions, Client, credentials, Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { until } from '../../support/until.ts';
import { skipUnderWine } from '../../tools/platform-needs.ts';
import { AUTHORITY } from '../../routing/server/certificates.ts';
import { CHAT, ECHO, HOLD, POUR, SUM, TestServer } from './test-server.ts';

const WAIT_TIMEOUT_MS = 20_000;
/** With hundreds of calls, Node.js's HTTP/2 client issues a single write with as many buffers. */
const MANY_CALLS = { skip: skipUnderWine('socket writes of more than 1,024 buffers') };
const same = (bytes: Buffer): Buffer => bytes;

function unary(client: Client, path: string, request: Buffer, options: CallOptions = {}): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const metadata = new Metadata();
    metadata.set('x-size', String(request.length));
    client.makeUnaryRequest(path, same, same, request, metadata, options, (error, reply) => {
      if (error === null) resolve(reply as Buffer);
      else reject(error);
    });
  });
}

async function refusalOf(call: Promise<unknown>): Promise<string> {
  return await call.then(
    () => 'accepted',
    (error: ServiceError) => `${status[error.code]} ${error.details}`,
  );
}

function open(server: TestServer): Client & Disposable {
  const client = new Client(server.address, credentials.createInsecure(), { 'grpc.max_receive_message_length': -1 });
  return Object.assign(client, { [Symbol.dispose]: () => client.close() });
}

describe('a grpc-js client', () => {
  it('makes unary calls of all sizes, and hundreds concurrently', MANY_CALLS, async () => {
    await using server = await TestServer.start();
    using client = open(server);
    for (const size of [0, 1, 8_192, 16_379, 16_380, 65_530, 65_531, 1_400_000]) {
      const request = Buffer.alloc(size, 'x');
      assert.ok((await unary(client, ECHO, request)).equals(request), `${size} bytes`);
    }
    const texts = Array.from({ length: 600 }, (_, at) => `call ${at} ${'x'.repeat(at)}`);
    const replies = await Promise.all(texts.map((text) => unary(client, ECHO, Buffer.from(text))));
    assert.deepEqual(replies.map(String), texts);
    const large = Buffer.alloc(1_400_000, 'y');
    const many = await Promise.all(Array.from({ length: 20 }, () => unary(client, ECHO, large)));
    assert.ok(many.every((reply) => reply.equals(large)));
  });

  it("receives etcd's error messages for rejected calls", async () => {
    await using server = await TestServer.start();
    using client = open(server);
    const tooLarge = unary(client, ECHO, Buffer.alloc(1_600_000));
    assert.equal(await refusalOf(tooLarge), 'INVALID_ARGUMENT etcdserver: request is too large');
    const unknown = unary(client, '/test.Test/None', Buffer.alloc(1_000_000));
    assert.equal(await refusalOf(unknown), 'UNIMPLEMENTED unknown method None for service test.Test');
    assert.equal(String(await unary(client, ECHO, Buffer.from('goes on'))), 'goes on');
  });

  it('cancels calls and sets deadlines', MANY_CALLS, async () => {
    await using server = await TestServer.start();
    using client = open(server);
    const late = unary(client, HOLD, Buffer.alloc(0), { deadline: Date.now() + 200 });
    assert.match(await refusalOf(late), /^DEADLINE_EXCEEDED/);
    await until(
      'the calls have come that far',
      () => server.log.includes('cancelled') || String(server.log.length),
      WAIT_TIMEOUT_MS,
    );
    server.log.length = 0;
    const calls = Array.from({ length: 500 }, (_, at) => {
      const call = client.makeUnaryRequest(at % 2 === 0 ? HOLD : ECHO, same, same, Buffer.alloc(0), () => undefined);
      return at % 2 === 0 ? call : undefined;
    });
    await until(
      'the calls have come that far',
      () => server.log.length === 250 || String(server.log.length),
      WAIT_TIMEOUT_MS,
    );
    for (const call of calls) call?.cancel();
    await until(
      'the calls have come that far',
      () => server.log.length === 500 || String(server.log.length),
      WAIT_TIMEOUT_MS,
    );
    assert.equal(server.log.filter((line) => line === 'cancelled').length, 250);
    assert.equal(String(await unary(client, ECHO, Buffer.from('goes on'))), 'goes on');
  });

  it('makes client-streaming, server-streaming and bidirectional calls', async () => {
    await using server = await TestServer.start();
    using client = open(server);
    const sum = await new Promise<string>((resolve, reject) => {
      const call = client.makeClientStreamRequest(SUM, same, same, (error, reply) =>
        error === null ? resolve(String(reply)) : reject(error),
      );
      for (let i = 0; i < 50; i++) call.write(Buffer.alloc(10_000));
      call.end();
    });
    assert.equal(sum, '500000');

    let poured = 0;
    for await (const message of client.makeServerStreamRequest(POUR, same, same, Buffer.from('300')))
      poured += (message as Buffer).length;
    assert.equal(poured, 3_000_000);

    const chat = client.makeBidiStreamRequest(CHAT, same, same);
    const texts = Array.from({ length: 200 }, (_, at) => `${at} ${'x'.repeat(at * 20)}`);
    for (const text of texts) chat.write(Buffer.from(text));
    chat.end();
    const heard: string[] = [];
    for await (const message of chat) heard.push(String(message));
    assert.deepEqual(heard, texts);
  });

  it('receives a status for its open calls when the server closes', async () => {
    await using server = await TestServer.start();
    using client = open(server);
    const held = refusalOf(unary(client, HOLD, Buffer.alloc(0)));
    await until(
      'the calls have come that far',
      () => server.log.length === 1 || String(server.log.length),
      WAIT_TIMEOUT_MS,
    );
    const closed = server.grpc.close(100);
    assert.equal(await held, 'UNAVAILABLE etcdserver: server stopped');
    await closed;
    assert.equal(server.grpc.connectionCount, 0);
  });

  it('connects over TLS', async () => {
    await using server = await TestServer.start({ isTls: true });
    const client = new Client(server.address, credentials.createSsl(Buffer.from(AUTHORITY)), {
      'grpc.ssl_target_name_override': 'owner.test',
    });
    assert.equal(String(await unary(client, ECHO, Buffer.from('hidden'))), 'hidden');
    client.close();
  });
});
