/**
 * Sends random valid and invalid frames, split at arbitrary points. Nothing may throw, memory must stay bounded, and no
 * method may see a partial request.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Http2Call } from '../../../src/io/grpc/call.ts';
import type { GrpcCall } from '../../../src/io/grpc/grpc-call.ts';
import { FLAG, FRAME, PREFACE, SETTING } from '../../../src/io/grpc/http2/protocol.ts';
import { budget } from '../../budget.ts';
import {
  call,
  CHAT,
  frame,
  FrameClient,
  headers,
  message,
  numbers,
  SAY,
  setting,
  splitMessages,
} from './frame-client.ts';

const RUNS: number = budget({ quick: 1_000, full: 5_000, long: 1_000_000 });
const COUNT = '/test.Test/Count';
/** A method that consumes one message per step. */
const STEPWISE = '/test.Test/Stepwise';
const LIMITS = {
  calls: 5,
  unreadBytes: 20_000,
  unreadBytesMax: 20_000,
  requestBytes: 30_000,
  largeRequestBytes: 40_000,
} as const;
const TYPES: readonly (keyof typeof FRAME)[] = Object.keys(FRAME) as (keyof typeof FRAME)[];

/** A client action. `at` selects a stream by counting back from the newest one. */
interface Act {
  readonly what: 'call' | 'open' | 'data' | 'half' | 'window' | 'reset' | 'setting' | 'garbage' | 'wait';
  readonly path: string;
  readonly at: number;
  readonly size: number;
  readonly isEnd: boolean;
}

const act: fc.Arbitrary<Act> = fc.record({
  what: fc.oneof(
    { weight: 30, arbitrary: fc.constantFrom('call', 'open', 'data', 'half', 'window', 'reset', 'setting', 'wait') },
    { weight: 1, arbitrary: fc.constant('garbage' as const) },
  ) as fc.Arbitrary<Act['what']>,
  path: fc.constantFrom(SAY, COUNT, COUNT, CHAT, STEPWISE, '/none'),
  at: fc.nat(4),
  size: fc.constantFrom(0, 1, 100, 5_000, 16_000),
  isEnd: fc.boolean(),
});
const garbage: fc.Arbitrary<Buffer> = fc
  .tuple(
    fc.constantFrom(...TYPES),
    fc.constantFrom(0, 1, 4, 5, 8, 9, 0x2d),
    fc.nat(10),
    fc.uint8Array({ maxLength: 20 }),
  )
  .map(([type, flags, id, bytes]) => frame(type, flags, id, bytes));

/** Encodes an action as frames. `newest` is the highest stream ID that the client has opened. */
function encodeAction({ what, path, at, size, isEnd }: Act, newest: number, broken: Buffer): Buffer {
  const id = Math.max(1, newest - at * 2);
  const text = message('x'.repeat(size));
  switch (what) {
    case 'call':
      return call(newest + 2, path, 'x'.repeat(size));
    case 'open':
      return headers(newest + 2, path, isEnd ? { 'grpc-timeout': '50m' } : {});
    case 'data':
      return frame('data', isEnd ? FLAG.endStream : 0, id, text);
    case 'half':
      return frame('data', 0, id, text.subarray(0, size));
    case 'window':
      return frame('windowUpdate', 0, isEnd ? 0 : id, numbers(size + 1));
    case 'reset':
      return frame('rstStream', 0, id, numbers(8));
    case 'setting':
      return setting(SETTING.initialWindowSize, size * 4);
    case 'garbage':
      return broken;
    case 'wait':
      return Buffer.alloc(0);
  }
}

describe('random frames', () => {
  it('end each started call exactly once, and never deliver a partial request', async () => {
    const seen = { replies: 0, messages: 0, cancels: 0, faults: 0 };
    await fc.assert(
      fc.property(
        fc.array(act, { minLength: 10, maxLength: 60 }),
        garbage,
        fc.integer({ min: 1, max: 30_000 }),
        (acts, broken, cut) => {
          let newest = 1;
          /** The bytes sent in DATA frames, by stream ID. */
          const sent = new Map<number, Buffer>();
          const received = new Map<GrpcCall, number>();
          /** Checks that each call receives the messages of its stream, complete and in order. */
          const check = (one: GrpcCall, text: Uint8Array): void => {
            const count = received.get(one) ?? 0;
            received.set(one, count + 1);
            const expected = splitMessages(sent.get((one as Http2Call).id) ?? Buffer.alloc(0))[count];
            if (!acts.some(({ what }) => what === 'garbage'))
              assert.equal(Buffer.from(text).toString('latin1'), expected);
          };
          const open = new Set<GrpcCall>();
          const paused = new Set<GrpcCall>();
          const client = FrameClient.open(LIMITS, [
            [
              STEPWISE,
              {
                kind: 'stream',
                open: (one) => {
                  paused.add(one);
                  one.onMessage = (text) => {
                    check(one, text);
                    one.pause();
                    seen.messages += 1;
                  };
                  one.onEnd = () => one.end();
                },
              },
            ],
            [
              COUNT,
              {
                kind: 'unary',
                handle: (one, request) => {
                  check(one, request);
                  open.add(one);
                  one.onCancel = () => {
                    seen.cancels += 1;
                    assert.ok(open.delete(one), 'a call is cancelled once');
                  };
                },
              },
            ],
          ]);
          client.send(headers(newest, CHAT));
          for (const one of acts) {
            const bytes = encodeAction(one, newest, broken);
            if (one.what === 'call' || one.what === 'open') newest += 2;
            if (one.what === 'wait') client.wait(one.size);
            const id = one.what === 'call' ? newest : Math.max(1, newest - one.at * 2);
            const payload = one.what === 'call' ? message('x'.repeat(one.size)) : bytes.subarray(9);
            if (['call', 'data', 'half'].includes(one.what))
              sent.set(id, Buffer.concat([sent.get(id) ?? Buffer.alloc(0), payload]));
            for (let at = 0; at < bytes.length; at += cut) client.send(bytes.subarray(at, at + cut));
            for (const stream of paused) stream.resume();
            const { callCount, sender } = client.connection;
            assert.ok(callCount <= LIMITS.calls && open.size <= callCount);
            assert.ok(
              sender.unsentBytes <= LIMITS.calls * (LIMITS.unreadBytesMax + 17_000),
              `${sender.unsentBytes} bytes unread`,
            );
            const [first] = open;
            if (first === undefined || one.isEnd) continue;
            open.delete(first);
            first.reply(Buffer.from('done'));
            seen.replies += 1;
          }
          if (client.fault !== undefined) seen.faults += 1;
          client.connection.cancelCalls();
          assert.equal(open.size, 0);
          assert.equal(client.connection.sender.unsentBytes, 0);
        },
      ),
      { numRuns: RUNS },
    );
    assert.ok(Math.min(...Object.values(seen)) > RUNS / 100, JSON.stringify(seen));
  });

  it('can consist of arbitrary bytes without causing an exception', async () => {
    const bytes = fc.uint8Array({ maxLength: 200 });
    await fc.assert(
      fc.property(fc.array(bytes, { maxLength: 10 }), fc.boolean(), (pieces, isOpen) => {
        const client = isOpen ? FrameClient.open() : new FrameClient();
        if (!isOpen) client.send(PREFACE);
        client.send(...pieces.map((piece) => Buffer.from(piece)), frame('ping', FLAG.ack, 0));
      }),
      { numRuns: RUNS },
    );
  });
});
