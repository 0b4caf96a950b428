/**
 * Tests clients that violate the protocol, flood or stall. The server must report why it disconnects them, and its
 * memory use must stay bounded.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ERROR, FLAG, PREFACE, SETTING } from '../../../src/io/grpc/http2/protocol.ts';
import type { GrpcLimits } from '../../../src/io/grpc/limits.ts';
import {
  block,
  call,
  CHAT,
  frame,
  FrameClient,
  head,
  headers,
  HOLD,
  message,
  numbers,
  SAY,
  setting,
} from './frame-client.ts';

const END = FLAG.endStream;
const NOTHING: Buffer = Buffer.alloc(0);

function faultOf(frames: readonly Buffer[], limits: Partial<GrpcLimits> = {}): string | undefined {
  const client = FrameClient.open(limits);
  client.send(...frames);
  assert.deepEqual(client.send(frame('ping', 0, 0, Buffer.alloc(8))).length, client.connection.isClosed ? 0 : 1);
  return client.fault;
}

function times(count: number, one: (at: number) => Buffer): Buffer[] {
  return Array.from({ length: count }, (_, at) => one(at));
}

describe('a connection', () => {
  it('is closed if it does not start with the HTTP/2 preface and SETTINGS', () => {
    const client = new FrameClient();
    client.send(Buffer.from('PRI * HTTP/2.0\r\n\r\nXX'));
    assert.equal(client.fault, 'protocol: missing HTTP/2 preface');
    const eager = new FrameClient();
    eager.send(PREFACE, call(1, SAY, ''));
    assert.equal(eager.fault, 'protocol: the first frame is not SETTINGS');
  });

  it('is closed on invalid frames', () => {
    const wrong: readonly (readonly [string, ...Buffer[]])[] = [
      ['protocol: client stream ids must be odd', headers(2, SAY)],
      ['protocol: DATA for a stream that is not open', frame('data', 0, 1)],
      ['protocol: DATA for a stream that is not open', frame('data', 0, 0)],
      ['protocol: RST_STREAM for a stream that is not open', frame('rstStream', 0, 1, numbers(8))],
      ['protocol: WINDOW_UPDATE for a stream that is not open', frame('windowUpdate', 0, 1, numbers(8))],
      ['protocol: WINDOW_UPDATE with an increment of 0', frame('windowUpdate', 0, 0, numbers(0))],
      ['protocol: SETTINGS with a nonzero stream id', frame('settings', 0, 1)],
      ['protocol: PING with a nonzero stream id', frame('ping', 0, 1, Buffer.alloc(8))],
      ['protocol: a client must not send PUSH_PROMISE', frame('pushPromise', 0, 1)],
      ['protocol: ENABLE_PUSH is neither 0 nor 1', setting(SETTING.enablePush, 2)],
      ['protocol: MAX_FRAME_SIZE is out of range', setting(SETTING.maxFrameSize, 16_383)],
      [
        'protocol: the padding is longer than the frame payload',
        frame('headers', FLAG.endHeaders | FLAG.padded, 1, Buffer.from([9, 1])),
      ],
      ['protocol: the padding is longer than the frame payload', frame('headers', FLAG.endHeaders | FLAG.padded, 1)],
      ['protocol: HEADERS frame is too short', frame('headers', FLAG.endHeaders | FLAG.priority, 1, Buffer.alloc(4))],
      ['frameSize: invalid PING frame size', frame('ping', 0, 0, Buffer.alloc(7))],
      ['frameSize: invalid SETTINGS frame size', frame('settings', 0, 0, Buffer.alloc(5))],
      ['frameSize: invalid SETTINGS frame size', frame('settings', FLAG.ack, 0, Buffer.alloc(6))],
      ['frameSize: invalid WINDOW_UPDATE frame size', frame('windowUpdate', 0, 0, Buffer.alloc(5))],
      ['frameSize: invalid RST_STREAM frame size', frame('rstStream', 0, 1, Buffer.alloc(5))],
      ['frameSize: invalid PRIORITY frame size', frame('priority', 0, 1, Buffer.alloc(4))],
    ];
    for (const [expected, ...frames] of wrong) assert.equal(faultOf(frames), expected);
  });

  it('is closed on malformed, oversized or unterminated header blocks', () => {
    const open = frame('headers', 0, 1, head(SAY));
    assert.equal(
      faultOf([open, frame('ping', 0, 0)]),
      'protocol: expected a CONTINUATION frame for the open header block',
    );
    assert.equal(
      faultOf([open, frame('continuation', 0, 3)]),
      'protocol: expected a CONTINUATION frame for the open header block',
    );
    assert.equal(faultOf([frame('continuation', 0, 1)]), 'protocol: unexpected CONTINUATION frame');
    const coded = Buffer.from('8200016184ffffffff', 'hex');
    assert.match(faultOf([frame('headers', FLAG.endHeaders, 1, coded)]) ?? '', /^compression: /);
    const more = frame('continuation', 0, 1, Buffer.alloc(10_000));
    assert.equal(faultOf([open, ...times(105, () => more)]), 'enhanceYourCalm: the header block is too large');
    const empty = times(6_000, () => frame('continuation', 0, 1));
    assert.equal(faultOf([open, ...empty]), 'enhanceYourCalm: too many empty frames');
  });

  it('stays open if the headers of one call are too large', () => {
    // The block repeats a 100-byte field, and each repetition after the first takes only one byte on the wire.
    const kept = block({ x: 'y'.repeat(100) });
    kept[0] = 0x40;
    const expanding = Buffer.concat([kept, Buffer.alloc(200, 0xbe)]);
    const filler = Buffer.concat(times(100, () => block({ x: 'y'.repeat(100) })));
    const client = FrameClient.open();
    client.send(frame('headers', FLAG.endHeaders, 1, expanding), frame('headers', 0, 3, head(SAY)));
    client.send(frame('continuation', 0, 3, filler), frame('continuation', FLAG.endHeaders, 3, filler));
    // This call refers to the table entry that the first call added.
    client.send(frame('headers', FLAG.endHeaders, 5, Buffer.concat([head(SAY), Buffer.of(0xbe)])));
    client.send(frame('data', FLAG.endStream, 5, message('text')));
    assert.equal(client.fault, undefined);
    const ends = [...client.replies().values()].map(({ end, text }) => `${end} ${text}`);
    const refusal = "8 the request's headers are too large: send less metadata";
    assert.deepEqual(ends, [refusal, refusal, '0 ']);
  });

  it('stays open if calls are canceled after their first response or their end', () => {
    const client = FrameClient.open();
    client.send(frame('windowUpdate', 0, 0, numbers(1_000_000)));
    for (let id = 1; id < 24_000; id += 4) {
      client.send(headers(id, CHAT));
      client.held.pop()?.send(Buffer.from('renewed'));
      client.send(frame('rstStream', 0, id, numbers(ERROR.cancel)));
      client.send(call(id + 2, SAY, 'text'), frame('rstStream', 0, id + 2, numbers(ERROR.cancel)));
    }
    assert.deepEqual([client.fault, client.connection.callCount], [undefined, 0]);
  });

  it('is closed on frames for a stream that only the server could open, and on a short GOAWAY', () => {
    for (const type of ['data', 'windowUpdate', 'rstStream'] as const)
      assert.match(faultOf([call(3, HOLD, ''), frame(type, 0, 2, numbers(8))]) ?? '', /^protocol: /, type);
    assert.match(faultOf([frame('goaway', 0, 0, numbers(0))]) ?? '', /^frameSize: /);
  });

  it('never gets a higher stream ID in a later GOAWAY, because it may have retried those calls', () => {
    const client = FrameClient.open();
    client.send(call(1, HOLD, ''));
    client.connection.leave(client.now);
    client.send(frame('ping', FLAG.ack, 0, Buffer.alloc(8)), call(3, SAY, ''), frame('ping', 0, 0));
    const goaways = client.frames.filter(({ type }) => type === 'goaway');
    assert.deepEqual(
      goaways.map(({ payload }) => payload.readUInt32BE(0)),
      [0x7fff_ffff, 1, 1],
    );
  });

  it('is closed on window overflows and other flow control violations', () => {
    const much = numbers(0x7fff_ffff);
    assert.match(faultOf([frame('windowUpdate', 0, 0, much)]) ?? '', /^flowControl: /);
    assert.match(faultOf([setting(SETTING.initialWindowSize, 0x8000_0000)]) ?? '', /^flowControl: /);
    const opened = [call(1, HOLD, ''), frame('windowUpdate', 0, 1, numbers(0x7fff_0000))];
    assert.match(faultOf([...opened, setting(SETTING.initialWindowSize, 0x7fff_ffff)]) ?? '', /^flowControl: /);
    const client = FrameClient.open();
    client.send(call(1, HOLD, ''), frame('windowUpdate', 0, 1, much));
    assert.equal(client.endOf(1), `reset ${ERROR.flowControl}`);
  });

  it('is closed on floods', () => {
    const flood = 'enhanceYourCalm: too many empty frames';
    const ping = frame('ping', 0, 0, Buffer.alloc(8));
    assert.equal(faultOf(times(6_000, () => ping)), flood);
    assert.equal(faultOf(times(6_000, () => frame('settings', 0, 0))), flood);
    assert.equal(faultOf(times(6_000, () => frame('priority', 0, 1, Buffer.alloc(5)))), flood);
    assert.equal(faultOf([headers(1, CHAT), ...times(6_000, () => frame('data', 0, 1))]), flood);
    const resets = times(1_100, (at) =>
      Buffer.concat([headers(at * 2 + 1, HOLD), frame('rstStream', 0, at * 2 + 1, numbers(ERROR.cancel))]),
    );
    assert.equal(faultOf(resets), 'enhanceYourCalm: too many cancelled calls');
    const refused = times(1_100, (at) => headers(at * 2 + 1, HOLD));
    assert.equal(faultOf(refused, { calls: 10 }), 'enhanceYourCalm: too many cancelled calls');
    const byBytes = [setting(SETTING.initialWindowSize, 0), call(1, SAY, 'x'.repeat(10_000))];
    const tiny = times(6_000, () => frame('windowUpdate', 0, 1, numbers(1)));
    assert.equal(faultOf([...byBytes, ...tiny]), flood);
  });

  it('stays open when a client cancels calls after waiting for them', () => {
    const client = FrameClient.open();
    for (let id = 1; id < 10_000; id += 2) {
      client.send(call(id, HOLD, ''));
      if (id > 1_000) client.send(frame('rstStream', 0, id - 1_000, numbers(ERROR.cancel)));
      client.now += 1;
    }
    assert.equal(client.connection.isClosed, false);
  });

  it('stays open when a client pings after each reply or while it waits', () => {
    const client = FrameClient.open();
    for (let id = 1; id < 20_000; id += 2) client.send(call(id, SAY, ''), frame('ping', 0, 0, Buffer.alloc(8)));
    client.send(headers(20_001, CHAT));
    for (let i = 0; i < 20_000; i++) {
      client.send(frame('ping', 0, 0, Buffer.alloc(8)));
      client.wait(100);
    }
    assert.equal(client.connection.isClosed, false);
  });

  it('is closed if the preface or headers time out, or after a long idle period', () => {
    const silent = new FrameClient();
    silent.send(PREFACE.subarray(0, 10));
    silent.wait(4_900);
    assert.equal(silent.fault, undefined);
    silent.wait(1_100);
    assert.equal(silent.fault, 'enhanceYourCalm: headers did not arrive in time');
    const slow = FrameClient.open();
    slow.send(frame('headers', 0, 1, head(SAY)));
    slow.wait(6_000);
    assert.equal(slow.fault, 'enhanceYourCalm: headers did not arrive in time');
    const idle = FrameClient.open({ idleMs: 60_000 });
    idle.send(headers(1, CHAT));
    idle.wait(120_000);
    assert.equal(idle.fault, undefined);
    idle.send(frame('data', END, 1));
    idle.wait(63_000);
    assert.equal(idle.fault, 'none: leaving');
  });
});

describe('a call', () => {
  it('is refused with a retryable error when there are too many calls', () => {
    const client = FrameClient.open({ calls: 2 });
    client.send(call(1, HOLD, ''), call(3, HOLD, ''), call(5, HOLD, ''));
    assert.equal(client.endOf(5), `reset ${ERROR.refusedStream}`);
    client.held[0]?.reply(NOTHING);
    client.send(call(7, SAY, ''));
    assert.equal(client.endOf(7), '0');
  });

  it('fails when it exceeds its window, including padding', () => {
    const client = FrameClient.open();
    client.send(headers(1, CHAT), headers(3, CHAT));
    client.held[0]?.pause();
    client.held[1]?.pause();
    const padded = Buffer.concat([Buffer.from([255]), Buffer.alloc(16_384 - 1)]);
    client.send(...times(3, () => frame('data', FLAG.padded, 1, padded)));
    client.send(frame('data', FLAG.padded, 1, padded.subarray(0, 16_383)));
    assert.equal(client.connection.callCount, 2);
    client.send(frame('data', FLAG.padded, 1, Buffer.from([0])));
    assert.equal(client.endOf(1), `reset ${ERROR.flowControl}`);
  });

  it('fails when frames follow the end of its stream', () => {
    const client = FrameClient.open();
    client.send(call(1, HOLD, ''), frame('data', 0, 1, message('more')));
    assert.equal(client.endOf(1), `reset ${ERROR.streamClosed}`);
    client.send(call(3, HOLD, ''), frame('headers', END | FLAG.endHeaders, 3, block({ trailer: '' })));
    assert.equal(client.endOf(3), `reset ${ERROR.streamClosed}`);
    client.send(headers(5, CHAT), frame('headers', FLAG.endHeaders, 5, block({ trailer: '' })));
    assert.equal(client.endOf(5), `reset ${ERROR.protocol}`);
    assert.deepEqual(client.log, ['hold ', 'cancelled', 'hold ', 'cancelled', 'cancelled']);
    client.send(call(7, HOLD, ''), frame('headers', FLAG.endHeaders, 7, block({ trailer: '' })));
    assert.equal(client.endOf(7), `reset ${ERROR.streamClosed}`);
  });

  it('fails when the rest of its message does not arrive', () => {
    const client = FrameClient.open();
    client.send(
      headers(1, SAY),
      headers(3, CHAT),
      headers(5, CHAT),
      frame('data', 0, 5, message('text').subarray(0, 6)),
    );
    client.wait(9_000);
    client.send(frame('data', 0, 1, message('text').subarray(0, 6)));
    client.wait(2_000);
    const replies = client.replies();
    assert.deepEqual([replies.get(1)?.end, replies.get(3)?.end, replies.get(5)?.end], [undefined, undefined, '4']);
    client.wait(9_000);
    assert.equal(client.endOf(1), '4 the rest of the request did not arrive');
    assert.equal(client.connection.callCount, 1);
  });
});
