/**
 * The file format of bbolt, the B+tree database in which etcd keeps its data. All numbers are little-endian.
 *
 * ```
 * page            id u64 | flags u16 | count u16 | overflow u32 | elements | keys and values
 * meta (0 and 1)  magic u32 | version u32 | pageSize u32 | flags u32 | root u64 | sequence u64 | freelist u64 |
 *                 pageCount u64 | transaction u64 | FNV-1a of the above u64
 * branch element  offset u32 | keySize u32 | page u64
 * leaf element    flags u32 | offset u32 | keySize u32 | valueSize u32
 * bucket value    root u64 | sequence u64 | the bucket's only page, if root is 0
 * ```
 *
 * An element's offset is relative to the element. A page continues in the following `overflow` pages.
 */

export const BOLT_MAGIC = 0xed0c_daed;
export const BOLT_VERSION = 2;
export const PAGE_HEADER_BYTES = 16;
export const ELEMENT_BYTES = 16;
export const BUCKET_HEADER_BYTES = 16;
export const PAGE_FLAGS = { branch: 0x01, leaf: 0x02, meta: 0x04, freelist: 0x10 } as const;
/** The flag of a leaf element whose value is a bucket. */
export const BUCKET_ELEMENT = 0x01;
/** The offsets of the fields in a meta page. */
export const META = {
  magic: 16,
  version: 20,
  pageSize: 24,
  root: 32,
  freelist: 48,
  pageCount: 56,
  transaction: 64,
  checksum: 72,
  end: 80,
} as const;

export interface BoltEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

export function viewBytes(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

export function metaChecksum(page: Uint8Array): bigint {
  let hash = 0xcbf2_9ce4_8422_2325n;
  for (const byte of page.subarray(META.magic, META.checksum))
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100_0000_01b3n);
  return hash;
}
