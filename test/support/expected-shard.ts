/** Computes a key's shard from the definitions in docs/guides/other-languages.md, without any of the product's code. */

type Key = string | Uint8Array | number | bigint;

export const SAMPLE_KEYS: readonly Key[] = [
  '',
  '12345',
  12_345,
  'cart-17',
  '日本',
  Uint8Array.of(0, 255, 7),
  2n ** 64n - 1n,
];

export function expectedShard(hash: 'crc64' | 'murmur3', key: Key, shardCount: number): number {
  const isInteger = typeof key === 'number' || typeof key === 'bigint';
  const bytes = isInteger ? Buffer.from(key.toString(16).padStart(16, '0'), 'hex').reverse() : Buffer.from(key);
  if (hash === 'murmur3') return Number((murmur3(bytes) * BigInt(shardCount)) >> 32n);
  return Number((isInteger ? BigInt(key) : crc64(bytes)) % BigInt(shardCount));
}

function crc64(bytes: Buffer): bigint {
  let crc = 2n ** 64n - 1n;
  for (const byte of bytes) {
    crc ^= BigInt(byte);
    for (let bit = 0; bit < 8; bit++) crc = (crc >> 1n) ^ ((crc & 1n) * 0xd800_0000_0000_0000n);
  }
  return BigInt.asUintN(64, ~crc);
}

function murmur3(bytes: Buffer): bigint {
  const u32 = (value: bigint): bigint => BigInt.asUintN(32, value);
  const rotate = (value: bigint, by: bigint): bigint => u32((value << by) | (value >> (32n - by)));
  let state = 0n;
  for (let at = 0; at < bytes.length; at += 4) {
    const size = Math.min(4, bytes.length - at);
    state ^= u32(rotate(u32(BigInt(bytes.readUIntLE(at, size)) * 0xcc9e_2d51n), 15n) * 0x1b87_3593n);
    if (size === 4) state = u32(rotate(state, 13n) * 5n + 0xe654_6b64n);
  }
  state ^= BigInt(bytes.length);
  state = u32((state ^ (state >> 16n)) * 0x85eb_ca6bn);
  state = u32((state ^ (state >> 13n)) * 0xc2b2_ae35n);
  return state ^ (state >> 16n);
}
