/** Tests a connection at the frame level: calls, flow control windows and graceful shutdown. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ERROR, FLAG, PREFACE, SETTING } from '../../../src/io/grpc/http2/protocol.ts';
import {
  call,
  CHAT,
  type Frame,
  frame,
  FrameClient,
  head,
  headers,
  HOLD,
  message,
  numbers,
  paddedFrame,
  SAY,
  setting,
} from './frame-client.ts';

const END = FLAG.endStream;

function typesOf(frames: readonly Frame[]): string[] {
  return frames.map(({ type, id }) => `${type} ${id}`);
}

function dataBytes(frames: readonly Frame[]): number {
  return frames.reduce((sum, { type, payload }) => sum + (type === 'data' ? payload.length : 0), 0);
}

describe('a gRPC connection', () => {
  it('announces its limits first, and acknowledges settings and pings', () => {
    const client = new FrameClient({ calls: 7 });
    const [settings, window] = client.send();
    assert.deepEqual(settings?.payload.subarray(0, 6), Buffer.from([0, SETTING.maxConcurrentStreams, 0, 0, 0, 7]));
    assert.equal(window?.type, 'windowUpdate');
    const answers = client.send(PREFACE, frame('settings', 0, 0), frame('ping', 0, 0, Buffer.from('12345678')));
    assert.deepEqual(typesOf(answers), ['settings 0', 'ping 0']);
    assert.equal(answers[0]?.flags, FLAG.ack);
    assert.deepEqual([answers[1]?.flags, String(answers[1]?.payload)], [FLAG.ack, '12345678']);
  });

  it('responds to unary calls however their bytes are split, with 35 bytes of overhead on later calls', () => {
    const bytes = Buffer.concat([PREFACE, frame('settings', 0, 0), call(1, SAY, 'one'), call(3, SAY, 'two')]);
    for (const size of [1, 2, 7, 40, bytes.length]) {
      const client = new FrameClient();
      for (let at = 0; at < bytes.length; at += size) client.send(bytes.subarray(at, at + size));
      const replies = client.replies();
      assert.deepEqual(replies.get(1), { messages: ['one'], end: '0', text: '' });
      assert.deepEqual(replies.get(3), { messages: ['two'], end: '0', text: '' });
      client.connection.receive(call(5, SAY, 'three'), client.now);
      assert.equal(client.connection.sender.output.size, 35 + 'three'.length);
      assert.deepEqual(client.send() && client.replies().get(5)?.messages, ['three']);
    }
  });

  it('does not reset a stream that both sides have ended', () => {
    const client = FrameClient.open({}, [['/test.Test/End', { kind: 'stream', open: (one) => one.end() }]]);
    const sent = client.send(frame('headers', FLAG.endHeaders | FLAG.endStream, 1, head('/test.Test/End')));
    assert.deepEqual(
      sent.map(({ type }) => type),
      ['headers'],
    );
  });

  it('streams in both directions simultaneously', () => {
    const client = FrameClient.open();
    client.send(headers(1, CHAT), frame('data', 0, 1, Buffer.concat([message('a'), message('b')])));
    client.held[0]?.send(Buffer.from('from the server'));
    client.send(frame('data', END, 1, message('c')));
    assert.deepEqual(client.replies().get(1), { messages: ['a', 'b', 'from the server', 'c'], end: '0', text: '' });
    assert.equal(client.connection.callCount, 0);
  });

  it('sends custom trailers and a non-ASCII status message', () => {
    const client = FrameClient.open();
    client.send(call(1, HOLD, ''));
    client.held[0]?.end({ code: 5, message: '100 % größer', trailers: { 'x-why': 'because' } });
    client.send();
    assert.match(client.frames.at(-1)?.payload.toString('latin1') ?? '', /x-why.because/);
    assert.equal(client.endOf(1), '5 100 %25 gr%C3%B6%C3%9Fer');
  });

  it('acknowledges a smaller header table, and works without one', () => {
    // The next header block starts with the new size, if it is smaller, and then has status 200 (RFC 7541 §4.2).
    for (const [size, start] of [
      [0, '2088'],
      [103, '3f4888'],
      [104, '3f4988'],
      [4_096, '88'],
      [65_536, '88'],
    ] as const) {
      const client = FrameClient.open();
      client.send(call(1, SAY, '1'), setting(SETTING.headerTableSize, size), call(3, SAY, '2'), call(5, SAY, '3'));
      const next = client.frames.find(({ type, id }) => type === 'headers' && id === 3);
      assert.equal(next?.payload.toString('hex').slice(0, start.length), start);
      const replies = client.replies();
      for (const [id, text] of [
        [1, '1'],
        [3, '2'],
        [5, '3'],
      ] as const)
        assert.deepEqual(replies.get(id), { messages: [text], end: '0', text: '' }, `table of ${size} bytes`);
    }
  });

  it('respects the stream and connection windows, even after the initial window size changes', () => {
    const client = FrameClient.open();
    const large = Buffer.alloc(100_000, 'x');
    client.send(call(1, HOLD, ''), setting(SETTING.initialWindowSize, 10));
    const [one] = client.held;
    let isWritable = false;
    assert.ok(one !== undefined);
    one.onWritable = () => {
      isWritable = true;
    };
    assert.equal(one.send(large), false);
    one.end();
    assert.equal(dataBytes(client.send()), 10);
    assert.equal(dataBytes(client.send(frame('windowUpdate', 0, 1, numbers(1_000)))), 1_000);
    // 1,010 bytes have been sent, so an initial window size of 5 makes the window negative.
    assert.equal(dataBytes(client.send(setting(SETTING.initialWindowSize, 5))), 0);
    assert.equal(dataBytes(client.send(frame('windowUpdate', 0, 1, numbers(5)))), 0);
    assert.equal(dataBytes(client.send(frame('windowUpdate', 0, 1, numbers(3)))), 3);
    // The connection window is 65,535 bytes in total.
    assert.equal(dataBytes(client.send(frame('windowUpdate', 0, 1, numbers(1_000_000)))), 65_535 - 1_013);
    assert.equal(dataBytes(client.send(frame('windowUpdate', 0, 0, numbers(1_000_000)))), 100_005 - 65_535);
    assert.equal(isWritable, false);
    assert.deepEqual(client.replies().get(1), { messages: [String(large)], end: '0', text: '' });
  });

  it('interleaves large replies, and sends small ones in between', () => {
    const client = FrameClient.open();
    client.send(setting(SETTING.initialWindowSize, 1_000_000), call(1, HOLD, ''), call(3, HOLD, ''), call(5, HOLD, ''));
    const large = Buffer.alloc(150_000, 'x');
    for (const one of client.held.slice(0, 2)) one.reply(large);
    client.held[2]?.reply(Buffer.from('small'));
    client.send(frame('windowUpdate', 0, 0, numbers(200_000)));
    const order = client.frames.filter(({ type }) => type === 'data').map(({ id }) => id);
    assert.deepEqual(order.slice(0, 8), [1, 1, 1, 1, 1, 3, 5, 1]);
    client.send(frame('windowUpdate', 0, 0, numbers(200_000)));
    const replies = client.replies();
    assert.deepEqual(
      [1, 3, 5].map((id) => [replies.get(id)?.messages[0]?.length, replies.get(id)?.end]),
      [
        [150_000, '0'],
        [150_000, '0'],
        [5, '0'],
      ],
    );
  });

  it('opens the window for a large message when it starts, and for the next one when memory is available', () => {
    const client = FrameClient.open({ largeRequestBytes: 1_000_000 });
    const large = message(Buffer.alloc(900_000, 'x'));
    const granted = (frames: readonly Frame[], id: number): number =>
      frames.reduce(
        (sum, one) => sum + (one.type === 'windowUpdate' && one.id === id ? one.payload.readUInt32BE(0) : 0),
        0,
      );
    const begin = (id: number): Buffer[] => [headers(id, HOLD), frame('data', 0, id, large.subarray(0, 16_384))];
    const first = client.send(...begin(1));
    assert.equal(granted(first, 1), large.length - 65_535);
    assert.equal(granted(client.send(...begin(3)), 3), 0, 'the second waits for the room of the first');
    client.wait(9_000);
    const rest = Array.from({ length: 54 }, (_, at) => large.subarray((at + 1) * 16_384, (at + 2) * 16_384));
    const frames = client.send(...rest.map((piece, at) => frame('data', at === 53 ? END : 0, 1, piece)));
    assert.equal(granted(frames, 3), large.length - 65_535);
    client.wait(9_000);
    assert.equal(client.connection.callCount, 2, 'and is not late: it could not send');
    client.wait(2_000);
    assert.equal(client.connection.callCount, 1);
  });

  it('reopens the window for large messages that share a frame, or whose frames are padded', () => {
    for (const padding of [0, 256]) {
      const client = FrameClient.open({ largeRequestBytes: 300_000 });
      const bytes = Buffer.concat(Array<Buffer>(4).fill(message(Buffer.alloc(300_000))));
      const sizes: number[] = [];
      let window = 65_535;
      client.send(headers(1, CHAT));
      (client.held[0] ?? assert.fail()).onMessage = ({ length }) => void sizes.push(length);
      for (let at = 0; at < bytes.length; at += 400) {
        assert.ok(window >= 400 + padding, `the window is closed at byte ${at}, with ${padding} bytes of padding`);
        window -= 400 + padding;
        const next = paddedFrame('data', { flags: 0, id: 1, payload: bytes.subarray(at, at + 400) }, padding);
        for (const { id, payload } of client.send(next)) if (id === 1) window += payload.readUInt32BE(0);
      }
      assert.deepEqual(sizes, Array(4).fill(300_000));
    }
  });

  it('keeps the window closed while a stream is paused, and delivers everything after it resumes', () => {
    const client = FrameClient.open();
    client.send(headers(1, CHAT));
    client.held[0]?.pause();
    const piece = message('x'.repeat(10_000));
    const frames = client.send(...Array.from({ length: 6 }, () => frame('data', 0, 1, piece)), frame('data', END, 1));
    assert.deepEqual(frames, []);
    client.held[0]?.resume();
    client.send();
    assert.deepEqual(client.replies().get(1)?.messages.length, 6);
  });

  it('shuts down in two steps, and completes the calls in progress', () => {
    const client = FrameClient.open();
    client.send(call(1, HOLD, ''));
    client.connection.leave(client.now);
    const [goaway, ping] = client.read();
    assert.deepEqual([goaway?.type, goaway?.payload.readUInt32BE(0)], ['goaway', 0x7fff_ffff]);
    // The client sent this call before it received the GOAWAY.
    client.send(call(3, SAY, 'late'));
    assert.deepEqual(client.replies().get(3)?.messages, ['late']);
    const [last] = client.send(frame('ping', FLAG.ack, 0, ping?.payload));
    assert.deepEqual([last?.type, last?.payload.readUInt32BE(0)], ['goaway', 3]);
    client.send(call(5, SAY, 'too late'));
    assert.equal(client.endOf(5), `reset ${ERROR.refusedStream}`);
    assert.equal(client.connection.isClosed, false);
    client.held[0]?.reply(Buffer.from('done'));
    client.send();
    assert.deepEqual(client.replies().get(1)?.messages, ['done']);
    assert.equal(client.connection.isClosed, true);
  });

  it('does not wait for a client that fails to acknowledge the final ping', () => {
    const client = FrameClient.open();
    client.connection.leave(client.now);
    client.wait(2_500);
    assert.equal(client.fault, 'none: leaving');
  });
});
