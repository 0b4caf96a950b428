/** Tests gRPC's rules for a single call: the number, size and format of requests, deadlines, and cancellation. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { GrpcMethod } from '../../../src/io/grpc/grpc-call.ts';
import { ERROR, FLAG } from '../../../src/io/grpc/http2/protocol.ts';
import { encodeStatusMessage } from '../../../src/io/grpc/status.ts';
import { whenBudgetAllows } from '../../../src/io/pacing/job-queues.ts';
import { SlowWork } from '../pacing/slow-work.ts';
import { block, call, CHAT, frame, FrameClient, head, headers, HOLD, message, numbers, SAY } from './frame-client.ts';

const END = FLAG.endStream;
const MIB = 1_048_576;

function endOf(...frames: readonly Buffer[]): string {
  const client = FrameClient.open();
  client.send(...frames);
  assert.deepEqual(client.log, [], 'no method has seen the request');
  assert.equal(client.connection.callCount, 0);
  return client.endOf(1);
}

describe('a call', () => {
  it('to a unary method must send exactly one message and then end its stream', () => {
    const two = Buffer.concat([message('a'), message('b')]);
    assert.match(endOf(headers(1, HOLD), frame('data', END, 1, two)), /^13 received more than one message/);
    assert.match(endOf(headers(1, HOLD), frame('data', 0, 1, two)), /^13 received more than one message/);
    assert.match(endOf(headers(1, HOLD), frame('data', END, 1)), /^13 received no message/);
    assert.match(endOf(headers(1, HOLD), frame('data', END, 1, message('abc').subarray(0, 7))), /^13 .*truncated/);
    const client = FrameClient.open();
    client.send(headers(1, HOLD), frame('data', 0, 1, message('a')));
    assert.deepEqual(client.log, []);
    client.send(frame('data', END, 1));
    assert.deepEqual(client.log, ['hold a']);
  });

  it('that fails early tells the client to stop sending', () => {
    const client = FrameClient.open();
    client.send(headers(1, SAY), frame('data', 0, 1, message('', 7)));
    assert.deepEqual(client.frames.at(-1)?.payload, numbers(ERROR.none));
    assert.match(client.endOf(1), /^13 .*payload format 7/);
    client.send(frame('data', END, 1, message('what was on its way')), call(3, SAY, 'next'));
    assert.equal(client.endOf(3), '0');
  });

  it("is rejected based on its length prefix if it exceeds etcd's size limit", () => {
    const prefix = (size: number): Buffer => Buffer.concat([Buffer.alloc(1), numbers(size), Buffer.alloc(100)]);
    const end = (size: number): string => endOf(headers(1, HOLD), frame('data', 0, 1, prefix(size)));
    assert.equal(end(1.5 * MIB + 1), '3 etcdserver: request is too large');
    assert.equal(end(2 * MIB + 1), '8 grpc: received message larger than max (2097153 vs. 2097152)');
    assert.equal(end(0xffff_ffff), '8 grpc: received message larger than max (4294967295 vs. 2097152)');
  });

  it('must not be compressed', () => {
    assert.match(endOf(headers(1, HOLD), frame('data', END, 1, message('', 1))), /^13 grpc: compressed flag set/);
    const compressed = headers(1, HOLD, { 'grpc-encoding': 'gzip' });
    assert.match(endOf(compressed), /^12 grpc: Decompressor is not installed for grpc-encoding "gzip"/);
    assert.equal(endOf(headers(1, SAY, { 'grpc-encoding': 'identity' }), frame('data', END, 1, message(''))), '0');
  });

  it('must have the gRPC content type and name an existing method', () => {
    assert.equal(endOf(headers(1, SAY, { 'content-type': 'application/json' })), 'http 415');
    assert.equal(endOf(headers(1, SAY, { ':method': 'GET' })), 'http 405');
    assert.equal(endOf(call(1, '/test.Test/Sing', '')), '12 unknown method Sing for service test.Test');
    assert.equal(endOf(call(1, '/other.Test/Say', '')), '12 unknown service other.Test');
    assert.equal(endOf(call(1, 'nonsense', '')), '12 malformed method name: "nonsense"');
  });

  it('must have well-formed headers, but may use any :authority', () => {
    for (const bad of [
      { te: 'gzip' },
      { connection: 'close' },
      { 'Upper-Case': '' },
      { 'line-break': 'a\r\nb' },
      { ':status': '200' },
      { ':path': '' },
      { ':scheme': '' },
    ])
      assert.equal(
        endOf(headers(1, SAY, bad as unknown as Record<string, string>)),
        `reset ${ERROR.protocol}`,
        JSON.stringify(bad),
      );
    for (const authority of ['http://127.0.0.1:2379', '#initially=[http://127.0.0.1:2379]', '']) {
      // Pseudo-headers must precede the other fields.
      const fields = Buffer.concat([block({ ':authority': authority }), head(SAY, { te: 'trailers' })]);
      const request = [frame('headers', FLAG.endHeaders, 1, fields), frame('data', END, 1, message(''))];
      assert.equal(endOf(...request), '0', authority);
    }
  });

  it('exposes its metadata', () => {
    const client = FrameClient.open();
    client.send(headers(1, CHAT, { token: 'a.1', hasleader: 'true' }));
    const metadata = client.held[0]?.metadata;
    assert.deepEqual(
      [metadata?.get('token'), metadata?.all('hasleader'), metadata?.get('none')],
      ['a.1', ['true'], undefined],
    );
  });

  it('is not started if it has waited past its deadline or for over 5 s, unless it is long-lived', () => {
    const lock = { kind: 'unary', isLongLived: true, handle: (one) => one.reply(Buffer.alloc(0)) } satisfies GrpcMethod;
    const client = FrameClient.open({}, [['/test.Test/Lock', lock]]);
    client.connection.inputWaitedMs = 1_500;
    client.send(headers(1, SAY, { 'grpc-timeout': '1S' }), frame('data', END, 1, message('')), call(3, SAY, ''));
    client.connection.inputWaitedMs = 5_500;
    client.send(call(5, SAY, ''), call(7, '/test.Test/Lock', ''));
    assert.deepEqual(
      [...client.replies().values()].map(({ end }) => end),
      ['4', '0', '8', '0'],
    );
  });

  it('sends the same bytes when a busy server does not copy a shared message', async () => {
    const work = new SlowWork();
    await Promise.all(Array.from({ length: 8 }, () => whenBudgetAllows().then(() => work.perform())));
    const client = FrameClient.open();
    client.send(headers(1, CHAT));
    const body = 'x'.repeat(1_000);
    for (const front of ['a', '', 'bc']) client.held[0]?.send(Buffer.from(body), Buffer.from(front));
    client.read();
    assert.deepEqual(client.replies().get(1)?.messages, [`a${body}`, body, `bc${body}`]);
  });

  it('expires at its deadline, which the client may specify in any unit', () => {
    for (const [timeout, ms] of [
      ['250m', 250],
      ['2S', 2_000],
      ['1M', 60_000],
      ['90000u', 90],
      ['90000000n', 90],
    ] as const) {
      const client = FrameClient.open();
      client.send(headers(1, HOLD, { 'grpc-timeout': timeout }), frame('data', END, 1, message('')));
      assert.equal(client.held[0]?.deadline, client.now + ms);
      client.wait(ms - 1);
      assert.deepEqual(client.log, ['hold ']);
      client.wait(1);
      assert.deepEqual(client.log, ['hold ', 'cancelled']);
      assert.equal(client.endOf(1), '4 context deadline exceeded');
      client.held[0]?.reply(Buffer.from('late'));
      assert.deepEqual(client.send(), []);
    }
    assert.match(endOf(headers(1, HOLD, { 'grpc-timeout': '1 day' })), /^13 malformed grpc-timeout/);
  });

  it('that the client cancels either notifies its method once or never reaches it', () => {
    const client = FrameClient.open();
    const reset = (id: number): Buffer => frame('rstStream', 0, id, numbers(ERROR.cancel));
    client.send(headers(1, HOLD), frame('data', 0, 1, message('half')), reset(1), frame('data', END, 1));
    assert.deepEqual(client.log, []);
    client.send(call(3, HOLD, 'whole'), reset(3), reset(3));
    assert.deepEqual(client.log, ['hold whole', 'cancelled']);
    client.held[0]?.reply(Buffer.from('late'));
    assert.deepEqual(client.send(), []);
    client.send(headers(5, CHAT));
    client.connection.cancelCalls();
    assert.deepEqual(client.log, ['hold whole', 'cancelled', 'cancelled']);
  });

  it('has a printable ASCII status message that fits in one frame', () => {
    assert.equal(encodeStatusMessage('a\n€ %'), 'a%0A%E2%82%AC %25');
    assert.equal(encodeStatusMessage('\ud800'), '%EF%BF%BD');
    const long = encodeStatusMessage('€'.repeat(10_000));
    assert.equal(long, '%E2%82%AC'.repeat(long.length / 9));
    assert.ok(long.length <= 4_096 && long.length > 4_000);
  });
});
