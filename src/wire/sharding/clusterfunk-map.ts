/**
 * Encodes the shard map as a `shardpb.ShardDistribution` (proto/clusterfunk/shard.proto) for clusterfunk's clients. The
 * encoder is handwritten, because a map holds ten thousand small messages and nothing else in `wire/` uses protobuf.
 */
import { ByteWriter } from '../../base/bytes.ts';
import { numberSize } from '../etcd/message-parts.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';
import type { ShardCost } from '../../model/shards/shard-settings.ts';

const VARINT = 0;
const LENGTH_DELIMITED = 2;
/** The field numbers of `ShardDistribution`, `WireNodes` and `WireShard`. */
const NODES = 1;
const SHARDS = 2;
const NODE = { id: 1, name: 2, workerId: 3 } as const;
const SHARD = { id: 1, weight: 2, nodeId: 3 } as const;

/**
 * Encodes the map. During a resize, only the old shards are included, because clusterfunk supports only one shard count
 * at a time.
 */
export function encodeShardDistribution(
  { owners, ownerOf, shardCount }: Pick<ShardMap, 'owners' | 'ownerOf' | 'shardCount'>,
  costs: readonly ShardCost[],
): Uint8Array {
  const out = new ByteWriter(64 + owners.length * 32 + shardCount * 10);
  for (const [at, { node, workerId }] of owners.entries()) {
    const one = new ByteWriter(64);
    writeNumber(one, NODE.id, at);
    writeKey(one, NODE.name, LENGTH_DELIMITED);
    one.text(node);
    writeNumber(one, NODE.workerId, workerId);
    writeMessage(out, NODES, one.finish());
  }
  const weights = new Uint32Array(shardCount).fill(1);
  for (const { from, to, cost } of costs) weights.fill(cost, from, to + 1);
  for (let shard = 0; shard < shardCount; shard++) {
    const weight = weights[shard] as number;
    const owner = ownerOf[shard] as number;
    writeKey(out, SHARDS, LENGTH_DELIMITED);
    out.varint(numberSize(SHARD.id, shard) + numberSize(SHARD.weight, weight) + numberSize(SHARD.nodeId, owner));
    writeNumber(out, SHARD.id, shard);
    writeNumber(out, SHARD.weight, weight);
    writeNumber(out, SHARD.nodeId, owner);
  }
  return out.finish();
}

/** In proto3, fields with the value zero are not written. */
function writeNumber(writer: ByteWriter, field: number, value: number): void {
  if (value === 0) return;
  writeKey(writer, field, VARINT);
  writer.varint(value);
}

function writeMessage(writer: ByteWriter, field: number, bytes: Uint8Array): void {
  writeKey(writer, field, LENGTH_DELIMITED);
  writer.blob(bytes);
}

function writeKey(writer: ByteWriter, field: number, wireType: number): void {
  writer.varint(field * 8 + wireType);
}
