/** Tests that frames are reassembled wherever the network splits them. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { FrameReader } from '../../../../src/io/grpc/http2/frame-reader.ts';
import { frame } from '../frame-client.ts';

function readerOf(found: string[]): FrameReader {
  return new FrameReader({
    onFrame: (type, flags, id, bytes, from, to) =>
      void found.push(`${type} ${flags} ${id} ${bytes.toString('hex', from, to)}`),
  });
}

describe('frames', () => {
  it('are reassembled correctly however they are split', async () => {
    const payloads = fc.array(fc.uint8Array({ maxLength: 30 }), { minLength: 1, maxLength: 6 });
    await fc.assert(
      fc.property(payloads, fc.array(fc.nat(40), { maxLength: 30 }), (bodies, cuts) => {
        const bytes = Buffer.concat(bodies.map((body, at) => frame('data', at, at + 1, body)));
        const found: string[] = [];
        const reader = readerOf(found);
        let at = 0;
        for (const size of cuts) {
          reader.read(bytes.subarray(at, at + size));
          at = Math.min(bytes.length, at + size);
        }
        reader.read(bytes.subarray(at));
        const expected = bodies.map((body, index) => `0 ${index} ${index + 1} ${Buffer.from(body).toString('hex')}`);
        assert.deepEqual(found, expected);
      }),
    );
  });

  it('are rejected based on their header if they are too large', () => {
    assert.throws(
      () => readerOf([]).read(Buffer.from('004001000000000001', 'hex')),
      /invalid frame size of 16385 bytes/,
    );
  });
});
