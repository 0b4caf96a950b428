/**
 * Encodes lease IDs as two 32-bit words, high word first. The IDs are 64-bit integers, which do not fit in a JavaScript
 * number.
 */
import type { ByteReader, ByteWriter } from '../../base/bytes.ts';
import type { LeaseId } from '../../model/kv/kv.ts';

const TWO_32 = 0x1_0000_0000;
/** With a smaller high word, an ID is a safe integer, which is much faster to convert than a BigInt. */
const SAFE_HIGH = 0x20_0000;

export function leaseWords(lease: LeaseId): readonly [number, number] {
  const id = Number(lease);
  if (id >= 0 && Number.isSafeInteger(id)) return [Math.floor(id / TWO_32), id >>> 0];
  const bits = BigInt.asUintN(64, BigInt(lease));
  return [Number(bits >> 32n), Number(bits & 0xffff_ffffn)];
}

export function leaseOfWords(high: number, low: number): LeaseId {
  if (high < SAFE_HIGH) return String(high * TWO_32 + low);
  return String(BigInt.asIntN(64, (BigInt(high) << 32n) + BigInt(low)));
}

export function writeLease(out: ByteWriter, lease: LeaseId): void {
  const [high, low] = leaseWords(lease);
  out.u32(high).u32(low);
}

export function readLease(reader: ByteReader): LeaseId {
  return leaseOfWords(reader.u32(), reader.u32());
}
