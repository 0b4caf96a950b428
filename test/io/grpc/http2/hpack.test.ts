/** Tests header block decoding with the examples from RFC 7541, Huffman codes of every length, and invalid blocks. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { HpackDecoder } from '../../../../src/io/grpc/http2/hpack-decoder.ts';
import { decodeHuffman } from '../../../../src/io/grpc/http2/huffman.ts';
import { Http2Fault } from '../../../../src/io/grpc/http2/protocol.ts';

const LIMIT = 16_384;

function decode(decoder: HpackDecoder, hex: string): string[] {
  const bytes = Buffer.from(hex.replaceAll(' ', ''), 'hex');
  return decoder.decode(bytes, 0, bytes.length).map(({ name, value }) => `${name}: ${value}`);
}

function refused(hex: string): string {
  try {
    decode(new HpackDecoder(LIMIT), hex);
  } catch (error) {
    if (error instanceof Http2Fault) return `${error.errorCode} ${error.message}`;
    throw error;
  }
  return 'accepted';
}

describe('header blocks', () => {
  for (const [name, blocks] of [
    [
      'plain texts, C.3',
      [
        '8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d',
        '8286 84be 5808 6e6f 2d63 6163 6865',
        '8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65',
      ],
    ],
    [
      'coded texts, C.4',
      [
        '8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff',
        '8286 84be 5886 a8eb 1064 9cbf',
        '8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf',
      ],
    ],
  ] as const)
    it(`from the RFC's examples are decoded: ${name}`, () => {
      const decoder = new HpackDecoder(LIMIT);
      const rest = [':authority: www.example.com'];
      assert.deepEqual(decode(decoder, blocks[0]), [':method: GET', ':scheme: http', ':path: /', ...rest]);
      const second = [':method: GET', ':scheme: http', ':path: /', ...rest, 'cache-control: no-cache'];
      assert.deepEqual(decode(decoder, blocks[1]), second);
      const third = [':method: GET', ':scheme: https', ':path: /index.html', ...rest, 'custom-key: custom-value'];
      assert.deepEqual(decode(decoder, blocks[2]), third);
    });

  it('evict the oldest table entries when the table is full or shrinks', () => {
    const decoder = new HpackDecoder(LIMIT);
    decode(decoder, '4001 6101 31'); // Adds `a: 1` to the table.
    decode(decoder, '4001 6201 32'); // Adds `b: 2` to the table.
    assert.deepEqual(decode(decoder, 'be bf'), ['b: 2', 'a: 1']);
    assert.deepEqual(decode(decoder, '3f09 be'), ['b: 2']); // A 40-byte table holds one field.
    assert.throws(() => decode(decoder, 'bf'), /out of range/);
    decode(decoder, '3f25 4001 6401 34 4001 6501 35'); // Adds `d: 4` and `e: 5` to a 68-byte table, which holds two.
    assert.deepEqual(decode(decoder, 'be bf'), ['e: 5', 'd: 4']);
    assert.throws(() => decode(decoder, 'c0'), /out of range/);
    const large = `40 01 63 7f a1 1e ${'78'.repeat(4_000)}`; // `c` has 4,000 bytes, more than the table holds.
    decode(decoder, large);
    assert.throws(() => decode(decoder, 'be'), /out of range/);
  });

  it('close the connection if their encoding is invalid', () => {
    assert.match(refused('80'), /^9 .*out of range/);
    assert.match(refused('ffff ffff ffff ff'), /^9 .*integer is truncated or too large/);
    assert.match(refused('ff'), /^9 .*integer is truncated or too large/);
    assert.match(refused('82 3f00'), /^9 .*after the first field/);
    assert.match(refused('3fe2 1f'), /^9 .*exceeds the limit/);
    assert.match(refused('00'), /^9 .*string is missing/);
    assert.match(refused('0005 6161'), /^9 .*truncated/);
    assert.match(refused('0001 6184 ffff ffff'), /^9 .*invalid Huffman encoding/);
    assert.match(refused('0001 6181 00'), /^9 .*invalid Huffman encoding/);
  });

  it('are truncated if they expand to too many bytes, but still update the table', () => {
    const field = `40 01 61 7f a1 1e ${'78'.repeat(4_000)}`; // Adds one 4,000-byte field to the table.
    const decoder = new HpackDecoder(LIMIT);
    const fields = decode(decoder, `${field} ${'be'.repeat(10)} 4001 6201 32`);
    assert.deepEqual([fields.length, decoder.isTruncated], [Math.floor(LIMIT / 4_033), true]);
    assert.deepEqual([decode(decoder, 'be'), decoder.isTruncated], [['b: 2'], false]);
  });

  it('can contain Huffman codes of every length', () => {
    // These codes are from the table in the RFC, each followed by its padding.
    const codes: readonly (readonly [number, string])[] = [
      [0x31, '0f'],
      [0x20, '53'],
      [0x3a, 'b9'],
      [0x26, 'f8'],
      [0x21, 'fe3f'],
      [0x27, 'ff5f'],
      [0x23, 'ffaf'],
      [0x00, 'ffc7'],
      [0x5e, 'fff3'],
      [0x3c, 'fff9'],
      [0x5c, 'fffe1f'],
      [0x80, 'fffe6f'],
      [0x99, 'fffee7'],
      [0x81, 'ffff4b'],
      [0x01, 'ffffb1'],
      [0x09, 'ffffea'],
      [0xc7, 'fffff67f'],
      [0xff, 'fffffbbf'],
      [0xcb, 'fffffbdf'],
      [0xf9, 'ffffffef'],
      [0x0a, 'fffffff3'],
    ];
    for (const [symbol, hex] of codes) {
      const bytes = Buffer.from(hex, 'hex');
      assert.equal(decodeHuffman(bytes, 0, bytes.length), String.fromCharCode(symbol), hex);
    }
  });

  it('of arbitrary bytes are either decoded or rejected', async () => {
    await fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 60 }), { maxLength: 5 }), (blocks) => {
        const decoder = new HpackDecoder(LIMIT);
        try {
          for (const bytes of blocks) decoder.decode(Buffer.from(bytes), 0, bytes.length);
        } catch (error) {
          assert.ok(error instanceof Http2Fault, String(error));
        }
      }),
      { numRuns: 2_000 },
    );
  });
});
