/** Fuzzing seeds for the shard maps and key-value data in the log and the management service. */
import { ByteWriter, utf8 } from '../../src/base/bytes.ts';
import { DecodeError } from '../../src/base/errors.ts';
import type { KvMutation, StoreOperation } from '../../src/model/kv/kv.ts';
import type { Term } from '../../src/model/ids.ts';
import type { ShardMap } from '../../src/model/shards/shard-map.ts';
import { encodeKvItem, type KvItem, writeKvBatch } from '../../src/wire/kv/batch.ts';
import { encodeShardCommand } from '../../src/wire/sharding/map-entry.ts';
import { decodeMapImage } from '../../src/wire/sharding/map-image.ts';

/** Returns the active maps in the given images. */
export function mapsIn(images: readonly Uint8Array[]): ShardMap[] {
  return images.flatMap((bytes) => {
    const image = decodeMapImage(bytes);
    return image instanceof DecodeError || image.active === undefined ? [] : [image.active];
  });
}

/**
 * Returns proposals that are encoded as changes to `base`. They move either some shards to another owner, or all of one
 * owner's shards to the last owner.
 */
export function changesOf(base: ShardMap): Uint8Array[] {
  const last = base.owners.length - 1;
  const moved = (isMoved: (shard: number) => boolean): Uint8Array => {
    const ownerOf = Uint16Array.from(base.ownerOf, (owner, shard) => (isMoved(shard) ? last : owner));
    return encodeShardCommand(
      { ...base, kind: 'shardPropose', term: 3 as Term, atMs: 1_750_000_000_000, ownerOf },
      base,
    );
  };
  return [
    moved((shard) => shard === 5),
    moved((shard) => shard % 7 === 0),
    moved((shard) => base.ownerOf[shard] === 0),
  ];
}

const KEY = utf8('config/feature');
const PUT = { kind: 'put', key: KEY, value: utf8('on'), prevKv: true } as const;
const DELETE = { kind: 'delete', key: KEY, rangeEnd: utf8('config0'), prevKv: false } as const;
const RANGE = {
  kind: 'range',
  key: KEY,
  rangeEnd: Uint8Array.of(0),
  limit: 10,
  keysOnly: true,
  countOnly: false,
} as const;
const TXN: KvMutation = {
  kind: 'txn',
  compares: [
    { target: 'version', relation: 'equal', key: KEY, operand: 3 },
    { target: 'value', relation: 'notEqual', key: KEY, operand: utf8('off') },
  ],
  success: [PUT, RANGE],
  failure: [DELETE],
};

const STORE_TXN: StoreOperation = {
  kind: 'txn',
  compares: [{ target: 'lease', relation: 'greater', key: KEY, rangeEnd: Uint8Array.of(0), operand: '7' }],
  success: [
    { ...PUT, lease: '7', ignoreValue: false, ignoreLease: false },
    { ...RANGE, revision: 3, order: 'descend', target: 'modRevision', minModRevision: 2 },
  ],
  failure: [{ kind: 'txn', compares: [], success: [DELETE], failure: [] }],
};

const ITEMS: readonly KvItem[] = [
  { kind: 'mutate', mutation: PUT, session: undefined },
  { kind: 'mutate', mutation: DELETE, session: { session: 7, seq: 3, ackedBelow: 2 } },
  { kind: 'mutate', mutation: TXN, session: undefined },
  { kind: 'openSession' },
  { kind: 'closeSession', session: 7 },
  { kind: 'expireSessions', term: 4, idleMs: 60_000 },
  { kind: 'store', operation: STORE_TXN },
  { kind: 'keepHistory', limits: { revisions: 100_000, ageMs: 3_600_000, bytes: 0 } },
  { kind: 'compact', revision: 12 },
  { kind: 'grantLease', id: '7587862094564562945', ttlSeconds: 60 },
  { kind: 'revokeLease', id: '7587862094564562945', term: 4 },
  { kind: 'checkpointLeases', term: 4, leases: [{ id: '-5', remainingMs: 20_000 }] },
];

export function kvItems(): Uint8Array[] {
  return ITEMS.map((item) => encodeKvItem(item));
}

export function kvBatches(): Uint8Array[] {
  const items = kvItems();
  return [items, items.slice(0, 1), items.slice(3)].map((some) => {
    const writer = new ByteWriter(1_024);
    writeKvBatch(writer, 1_750_000_000_000, some);
    return writer.finish();
  });
}
