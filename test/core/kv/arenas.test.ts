import assert from 'node:assert/strict';
import { it } from 'node:test';
import { randomBelow, SeededRandom } from '../../../src/base/random.ts';
import { ARENA_BYTES, Arenas } from '../../../src/core/kv/cells.ts';

it('pages from arenas never overlap, reuse freed space, and release every arena in the end', () => {
  const random = new SeededRandom(1);
  const arenas = new Arenas();
  const pages: Uint8Array[] = [];
  const buffers = new Set<ArrayBufferLike>();
  const freeOne = (): void => arenas.free(pages.splice(randomBelow(random, pages.length), 1)[0] as Uint8Array);
  for (let i = 0; i < 2_000; i++) {
    const page = arenas.allocate(8 * (1 + randomBelow(random, 250_000)));
    for (const { buffer, byteOffset, length } of pages)
      assert(
        buffer !== page.buffer || byteOffset + length <= page.byteOffset || byteOffset >= page.byteOffset + page.length,
      );
    pages.push(page);
    buffers.add(page.buffer);
    if (pages.length > 100) freeOne();
  }
  const held = (): number => [...buffers].reduce((sum, { byteLength }) => sum + byteLength, 0);
  assert(held() >= 3 * ARENA_BYTES && held() <= 4 * ARENA_BYTES, `${held()} bytes`);
  while (pages.length > 0) freeOne();
  assert.equal(held(), 0);
});
