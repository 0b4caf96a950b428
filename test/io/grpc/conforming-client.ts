/**
 * A client that takes random actions within RFC 9113, and checks every frame that the server sends. Both directions of
 * its connection have a delay, so frames cross each other as they do on a network.
 */
import assert from 'node:assert/strict';
import { type Random, randomBelow } from '../../../src/base/random.ts';
import type { Connection } from '../../../src/io/grpc/connection.ts';
import { block, type Frame, frame, head, numbers, paddedFrame } from './frame-client.ts';
import { PeerModel, pick, WINDOW_MAX } from './peer-model.ts';

const END_STREAM = 1;
const ACK = 1;
const END_HEADERS = 4;
const PRIORITY = 0x20;
const INCREMENTS = [1, 300, 16_384, 70_000, 1_000_000, WINDOW_MAX];

export interface PlannedCall {
  readonly path: string;
  readonly request: Buffer;
  readonly response: Buffer;
  readonly status: string;
}

interface Stream extends PlannedCall {
  readonly id: number;
  /** The space in the server's window for this stream. */
  window: number;
  sentBytes: number;
  receivedBytes: number;
  isRequestEnded: boolean;
  state: 'opened' | 'responding' | 'complete' | 'reset' | 'canceled';
}

export class ConformingClient {
  completed = 0;
  readonly #random: Random;
  readonly #server: Connection;
  readonly #plan: () => PlannedCall;
  readonly #model: PeerModel;
  readonly #streams: Map<number, Stream> = new Map();
  readonly #pings: Buffer[] = [];
  /** The share of the DATA frames that are padded, and their maximum size. */
  readonly #style: { readonly padded: number; readonly frameBytes: number };
  #toServer: Buffer[] = [Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')];
  #toClient: Uint8Array[] = [];
  #window = 65_535;
  #streamsMax = 0;
  #lastId = -1;

  constructor(random: Random, server: Connection, plan: () => PlannedCall) {
    this.#random = random;
    this.#server = server;
    this.#plan = plan;
    this.#model = new PeerModel(random);
    this.#style = { padded: pick(random, [0, 0.2, 1]), frameBytes: pick(random, [500, 16_384, 16_384]) };
    this.#toServer.push(this.#model.randomSettings());
  }

  act(): void {
    const random = this.#random;
    const stream = pick(random, [...this.#open(), undefined]);
    const anyId = this.#lastId < 0 ? 0 : pick(random, [...this.#streams.keys()]);
    const actions: readonly (readonly [weight: number, act: () => unknown])[] = [
      [3, () => this.#startCall()],
      [8, () => stream && this.#sendData(stream, pick(random, [1, 1, 100]))],
      [3, () => this.#toServer.push(this.#model.randomSettings())],
      [4, () => this.#toServer.push(this.#model.windowUpdate(stream?.id ?? anyId, pick(random, INCREMENTS)))],
      [2, () => this.#toServer.push(this.#model.windowUpdate(0, pick(random, INCREMENTS)))],
      [1, () => stream && random.next() < 0.3 && this.#cancel(stream)],
      [1, () => this.#ping()],
      [1, () => this.#toServer.push(frame('priority', 0, anyId + (anyId === 0 ? 1 : 2), Buffer.alloc(5)))],
      [1, () => this.#toServer.push(frame('data', 0xff, anyId, Buffer.alloc(9)).fill(0xee, 3, 4))],
      [6, () => this.#deliverToServer(pick(random, [1, 10, 20_000, WINDOW_MAX, WINDOW_MAX]))],
      [6, () => this.#deliverToClient(pick(random, [1, 10, 20_000, WINDOW_MAX]))],
    ];
    pick(
      random,
      actions.flatMap(([weight, act]) => Array<() => unknown>(weight).fill(act)),
    )();
  }

  /** Sends and accepts everything. Fails if the server stops making progress before all calls are complete. */
  finish(): void {
    for (let before = ''; ;) {
      for (const stream of this.#open()) {
        this.#sendData(stream, 1_000);
        this.#toServer.push(this.#model.windowUpdate(stream.id, WINDOW_MAX));
      }
      this.#toServer.push(this.#model.windowUpdate(0, WINDOW_MAX));
      this.#deliverToServer(WINDOW_MAX);
      while (this.#toClient.length > 0) this.#deliverToClient(WINDOW_MAX);
      const open = this.#open();
      if (open.length === 0) break;
      const progress = open.map(
        ({ id, path, sentBytes, request, receivedBytes, response, window }) =>
          `${id} ${path}: sent ${sentBytes}/${request.length}, window ${window}, got ${receivedBytes}/${response.length}`,
      );
      assert.notEqual(progress.join(), before, 'the calls are stuck');
      before = progress.join();
    }
    assert.ok(this.#model.isSynchronized, 'settings were not acknowledged');
    assert.deepEqual([this.#pings.length, this.#server.callCount, this.#server.sender.unsentBytes], [0, 0, 0]);
  }

  #open(): Stream[] {
    const isOpen = ({ state, isRequestEnded }: Stream): boolean =>
      state === 'opened' || state === 'responding' || (state === 'complete' && !isRequestEnded);
    return [...this.#streams.values()].filter(isOpen);
  }

  #startCall(): void {
    if (this.#open().length >= this.#streamsMax) return;
    const random = this.#random;
    const id = this.#lastId + pick(random, [2, 2, 6]);
    const planned = this.#plan();
    const isRequestEnded = planned.request.length === 0 && random.next() < 0.5;
    const progress = { sentBytes: 0, receivedBytes: 0, isRequestEnded };
    this.#lastId = id;
    this.#streams.set(id, { ...planned, ...progress, id, window: 65_535, state: 'opened' });
    this.#model.credits.set(id, 0);
    this.#sendFields(id, isRequestEnded ? END_STREAM : 0, head(planned.path));
  }

  #sendFields(id: number, endFlag: number, fields: Buffer): void {
    const random = this.#random;
    const cut = random.next() < 0.3 ? randomBelow(random, fields.length) : fields.length;
    const priority = Buffer.alloc(pick(random, [0, 0, 5]));
    const flags = endFlag | (cut === fields.length ? END_HEADERS : 0) | (priority.length > 0 ? PRIORITY : 0);
    const payload = Buffer.concat([priority, fields.subarray(0, cut)]);
    this.#toServer.push(paddedFrame('headers', { flags, id, payload }, pick(random, [0, 0, 1, 256])));
    if (cut < fields.length) this.#toServer.push(frame('continuation', END_HEADERS, id, fields.subarray(cut)));
  }

  /** Sends up to `count` frames. They ignore the boundaries between messages, as the frames of most clients do. */
  #sendData(stream: Stream, count: number): void {
    const random = this.#random;
    const { id, request } = stream;
    for (let sent = 0; sent < count && !stream.isRequestEnded; sent++) {
      if (stream.sentBytes === request.length) return this.#endRequest(stream);
      const space = Math.min(stream.window, this.#window, this.#style.frameBytes);
      if (space === 0) return;
      const padding = random.next() < this.#style.padded ? Math.min(pick(random, [1, 256, 256]), space - 1) : 0;
      const payload = request.subarray(stream.sentBytes, stream.sentBytes + space - padding);
      stream.sentBytes += payload.length;
      stream.window -= payload.length + padding;
      this.#window -= payload.length + padding;
      stream.isRequestEnded = stream.sentBytes === request.length && random.next() < 0.6;
      this.#toServer.push(paddedFrame('data', { flags: Number(stream.isRequestEnded), id, payload }, padding));
    }
  }

  #endRequest(stream: Stream): void {
    stream.isRequestEnded = true;
    if (this.#random.next() < 0.5) this.#toServer.push(frame('data', END_STREAM, stream.id));
    else this.#sendFields(stream.id, END_STREAM, block({ trailer: 'value' }));
  }

  #cancel(stream: Stream): void {
    stream.state = 'canceled';
    this.#model.credits.delete(stream.id);
    this.#toServer.push(frame('rstStream', 0, stream.id, numbers(8)));
  }

  #ping(): void {
    const payload = numbers(randomBelow(this.#random, WINDOW_MAX), 0);
    this.#pings.push(payload);
    this.#toServer.push(frame('ping', 0, 0, payload));
  }

  #deliverToServer(count: number): void {
    const bytes = Buffer.concat(this.#toServer);
    this.#toServer = [bytes.subarray(count)];
    this.#server.receive(bytes.subarray(0, count), 0);
    this.#takeOutput();
  }

  #deliverToClient(count: number): void {
    const bytes = Buffer.concat(this.#toClient);
    this.#toClient = count < bytes.length ? [bytes.subarray(count)] : [];
    for (const next of this.#model.receive(bytes.subarray(0, count))) this.#onFrame(next);
    this.#server.onWritten(Math.max(0, bytes.length - count));
    this.#takeOutput();
  }

  /** The bytes that the client has not read yet are the socket's buffer. */
  #takeOutput(): void {
    const { sender } = this.#server;
    for (const piece of sender.output.take()) {
      this.#toClient.push(piece);
      sender.socketBytes += piece.length;
    }
  }

  #onFrame(received: Frame): void {
    const { type, flags, id, payload } = received;
    if (id !== 0) return this.#onStreamFrame(received);
    if (type === 'windowUpdate') this.#window = increased(this.#window, payload);
    else if (type === 'ping') assert.deepEqual([flags, payload], [ACK, this.#pings.shift()]);
    else if (type !== 'settings') assert.fail(`unexpected ${type} frame: ${payload.toString('latin1', 8)}`);
    else if (flags === 0) {
      for (let at = 0; at < payload.length; at += 6) {
        assert.ok([3, 6].includes(payload.readUInt16BE(at)), 'this client does not implement a setting');
        if (payload.readUInt16BE(at) === 3) this.#streamsMax = payload.readUInt32BE(at + 2);
      }
      this.#toServer.push(frame('settings', ACK, 0));
    }
  }

  #onStreamFrame({ type, flags, id, payload }: Frame): void {
    const stream = this.#streams.get(id) ?? assert.fail(`a ${type} frame on the idle stream ${id}`);
    const fields = type === 'headers' ? this.#model.decodeFields(payload) : undefined;
    const what = `a ${type} frame on stream ${id} (${stream.path}, ${stream.state})`;
    if (stream.state === 'canceled') return;
    assert.notEqual(stream.state, 'reset', what);
    if (type === 'windowUpdate') stream.window = increased(stream.window, payload);
    else if (type === 'rstStream') {
      // RFC 9113 8.1 lets a server that has sent its whole response stop the request.
      assert.deepEqual([stream.state, payload], ['complete', numbers(0)], what);
      stream.state = 'reset';
    } else if (type === 'data') {
      assert.deepEqual([stream.state, flags], ['responding', 0], what);
      const expected = stream.response.subarray(stream.receivedBytes, stream.receivedBytes + payload.length);
      assert.ok(payload.equals(expected), `${what} has the wrong content`);
      stream.receivedBytes += payload.length;
    } else this.#onFields(stream, flags, fields ?? assert.fail(what));
  }

  #onFields(stream: Stream, flags: number, fields: ReadonlyMap<string, string>): void {
    if (stream.state === 'opened')
      assert.deepEqual([fields.get(':status'), fields.get('content-type')], ['200', 'application/grpc']);
    else assert.deepEqual([stream.state, flags], ['responding', END_HEADERS | END_STREAM]);
    stream.state = flags === END_HEADERS ? 'responding' : 'complete';
    if (stream.state === 'responding') return;
    assert.deepEqual([fields.get('grpc-status'), stream.receivedBytes], [stream.status, stream.response.length]);
    this.#model.credits.delete(stream.id);
    this.completed += 1;
  }
}

function increased(window: number, payload: Buffer): number {
  const increment = payload.readUInt32BE(0);
  assert.ok(payload.length === 4 && increment > 0 && window + increment <= WINDOW_MAX, 'an invalid WINDOW_UPDATE');
  return window + increment;
}
