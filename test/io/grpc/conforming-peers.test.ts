/**
 * Tests flow control and settings against random peers that stay within RFC 9113. Every frame must be valid, and every
 * message must arrive whole.
 */
import assert from 'node:assert/strict';
import { Duplex } from 'node:stream';
import { it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type Random, randomBelow, SeededRandom } from '../../../src/base/random.ts';
import { Connection } from '../../../src/io/grpc/connection.ts';
import type { GrpcCall, GrpcMethod } from '../../../src/io/grpc/grpc-call.ts';
import { DEFAULT_LIMITS, type GrpcLimits } from '../../../src/io/grpc/limits.ts';
import { PeerStream } from '../../../src/io/transport/peer-stream.ts';
import { budget, TEST_SEED } from '../../budget.ts';
import { failTest } from '../../fake-failures.ts';
import { ConformingClient, type PlannedCall } from './conforming-client.ts';
import { frame, message, paddedFrame } from './frame-client.ts';
import { PeerModel, pick, WINDOW_MAX } from './peer-model.ts';

const RUNS: number = budget({ quick: 100, full: 2_000, long: 50_000 });
const SIZES = [0, 1, 100, 8_187, 8_193, 16_379, 65_530, 70_000, 300_000];
const CONTENT: Buffer = Buffer.from(Array.from({ length: 400_000 }, (_, at) => (at * 31 + (at >> 8)) % 256));
const NOTHING: Buffer = Buffer.alloc(0);
/** Two of the largest requests fill the budget. RFC 9113 10.5 allows rate limits, and other tests cover them. */
const LIMITS: GrpcLimits = {
  ...DEFAULT_LIMITS,
  calls: 6,
  requestBytes: 300_000,
  largeRequestBytes: 500_000,
  emptyFrames: { burst: 1e9, perSecond: 0 },
};

const METHODS: ReadonlyMap<string, GrpcMethod> = new Map<string, GrpcMethod>([
  ['/t/Echo', { kind: 'unary', handle: (call, request) => call.reply(request) }],
  ['/t/Pour', { kind: 'unary', handle: (call, request) => pour(call, Number(Buffer.from(request).toString())) }],
  ['/t/Chat', { kind: 'stream', open: chat }],
  ['/t/Refuse', { kind: 'stream', open: (call) => call.end({ code: 7, message: 'no' }) }],
]);

/** Sends three messages regardless of back-pressure, followed by an error. */
function pour(call: GrpcCall, size: number): void {
  for (let count = 0; count < 3; count++) call.send(CONTENT.subarray(0, size));
  call.end({ code: 10, message: 'empty' });
}

function chat(call: GrpcCall): void {
  call.onMessage = (received) => void (call.send(received) || call.pause());
  call.onWritable = () => call.resume();
  call.onEnd = () => call.end();
}

function randomContent(random: Random): Buffer {
  return CONTENT.subarray(randomBelow(random, 100_000)).subarray(0, pick(random, SIZES));
}

function planCall(random: Random): PlannedCall {
  const path = pick(random, ['/t/Echo', '/t/Echo', '/t/Pour', '/t/Chat', '/t/Chat', '/t/Refuse', '/t/Unknown']);
  if (path === '/t/Pour') {
    const size = pick(random, SIZES);
    const one = message(CONTENT.subarray(0, size));
    return { path, request: message(String(size)), response: Buffer.concat([one, one, one]), status: '10' };
  }
  const length = path === '/t/Echo' ? 1 : randomBelow(random, 6);
  const request = Buffer.concat(Array.from({ length }, () => message(randomContent(random))));
  if (path === '/t/Echo' || path === '/t/Chat') return { path, request, response: request, status: '0' };
  return { path, request, response: NOTHING, status: path === '/t/Refuse' ? '7' : '12' };
}

async function forEachSeed(run: (random: Random) => Promise<void> | void): Promise<void> {
  for (let seed = TEST_SEED; seed < TEST_SEED + RUNS; seed++) {
    try {
      await run(new SeededRandom(seed));
    } catch (cause) {
      throw new Error(`seed ${seed} failed: ${String(cause)}`, { cause });
    }
  }
}

it('the server sends only valid frames to random clients, and completes all of their calls', async () => {
  let completed = 0;
  await forEachSeed((random) => {
    const peer = { address: '', identity: undefined };
    const options = { methods: METHODS, limits: LIMITS, peer, reportFailure: failTest, now: 0 };
    const server = new Connection({ ...options, onOutput: () => undefined });
    const client = new ConformingClient(random, server, () => planCall(random));
    for (let step = 0; step < 300; step++) client.act();
    client.finish();
    completed += client.completed;
  });
  assert.ok(completed > 5 * RUNS, `only ${completed} calls were completed`);
});

/** Runs a link to another node against a model of its server. */
class ModelServer {
  readonly link: PeerStream;
  readonly socket: Duplex;
  readonly model: PeerModel;
  readonly data: Buffer[] = [];
  readonly answers: (number | undefined)[] = [];
  /** The windows that the link has opened, by stream ID. */
  readonly granted: [number, number] = [0, 0];
  #written: Buffer[] = [];
  #prefaceBytes = 24;

  constructor(random: Random) {
    this.model = new PeerModel(random);
    this.model.credits.set(1, 0);
    this.socket = new Duplex({
      read: () => undefined,
      write: (bytes: Buffer, _encoding, done) => {
        this.#written.push(bytes);
        queueMicrotask(done);
      },
    });
    const events = { responded: (byte: number | undefined) => this.answers.push(byte), ended: () => assert.fail() };
    this.link = new PeerStream(this.socket, { path: '/t/Exchange', authority: 'peer' }, events);
  }

  async read(): Promise<void> {
    await nextTurn();
    const bytes = Buffer.concat(this.#written.splice(0)).subarray(this.#prefaceBytes);
    this.#prefaceBytes = 0;
    for (const { type, id, payload } of this.model.receive(bytes)) {
      if (type === 'data') this.data.push(payload);
      if (type === 'windowUpdate') this.granted[id as 0 | 1] += payload.readUInt32BE(0);
    }
  }
}

it('a link between nodes sends only valid frames to random servers, and delivers all of its messages', async () => {
  await forEachSeed(async (random) => {
    const server = new ModelServer(random);
    const { link, socket, model } = server;
    const sent: Buffer[] = [];
    const answers: number[] = [];
    const send = (): void => {
      const content = randomContent(random);
      sent.push(message(content));
      link.send(content);
    };
    const answer = (): void => {
      const payload = message(Buffer.from([answers.push(answers.length + 1)]));
      socket.push(paddedFrame('data', { flags: 0, id: 1, payload }, pick(random, [0, 1, 256])));
    };
    socket.push(model.randomSettings());
    for (let step = 0; step < 40; step++)
      await pick<() => unknown>(random, [
        send,
        answer,
        () => socket.push(model.randomSettings()),
        () => socket.push(model.windowUpdate(randomBelow(random, 2), pick(random, [1, 20_000, 1_000_000]))),
        () => server.read(),
      ])();
    await server.read();
    socket.push(Buffer.concat([model.windowUpdate(0, WINDOW_MAX), model.windowUpdate(1, WINDOW_MAX)]));
    await server.read();
    assert.ok(Buffer.concat(server.data).equals(Buffer.concat(sent)), 'the messages did not arrive whole');
    assert.ok(model.isSynchronized, 'settings were not acknowledged');
    assert.deepEqual(server.answers, answers);
  });
});

it('a link between nodes reopens its windows before the responses have used them up', async () => {
  const server = new ModelServer(new SeededRandom(TEST_SEED));
  await server.read();
  const [connection] = server.granted;
  const mebibyte = Buffer.concat(Array<Buffer>(64).fill(frame('data', 0, 1, Buffer.alloc(16_384))));
  for (let count = 0; count < 2_047; count++) server.socket.push(mebibyte);
  await server.read();
  assert.equal(server.granted[0] - connection, server.granted[1]);
  assert.ok(server.granted[1] >= 2 ** 30 && server.granted[1] <= 2_047 * 2 ** 20, String(server.granted));
});
