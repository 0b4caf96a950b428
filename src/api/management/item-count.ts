/**
 * Counts the items of a request before it is decoded. An empty item takes two bytes in a message, but a hundred times as
 * much once it is decoded, so the size limit alone would let one request exhaust a small heap.
 */
import protobuf from 'protobufjs/light.js';
import { TooLargeError } from '../kv/kv-errors.ts';

/** This is far more than a transaction, or any list of nodes, tags or roles, can have. */
const ITEMS_MAX = 10_000;
/** A request about shards can have four items for each of 65,535 shards. */
const SHARD_ITEMS_MAX = 262_144;
const LARGER_LIMITS: Readonly<Record<string, number>> = {
  ConfigureShardsRequest: SHARD_ITEMS_MAX,
  OwnRequest: SHARD_ITEMS_MAX,
  PlanShardsRequest: SHARD_ITEMS_MAX,
  ReportLoadRequest: SHARD_ITEMS_MAX,
  // The batches of `KvStream` stay below this, because of their size limit.
  KvExchangeRequest: 65_536,
};
const LENGTH_DELIMITED = 2;

/** Throws a `TooLargeError` if the request has too many nested messages, list elements and map entries. */
export function checkItemCount(type: protobuf.Type, bytes: Uint8Array): void {
  if (bytes.length <= ITEMS_MAX) return;
  const max = LARGER_LIMITS[type.name] ?? ITEMS_MAX;
  if (bytes.length > max && itemsLeft(type, protobuf.Reader.create(bytes), bytes.length, max) < 0)
    throw new TooLargeError(`a request may contain at most ${max} items, such as operations or list elements`);
}

/** Subtracts the items of the message that ends at `end` from `budget`, and stops once the result is negative. */
function itemsLeft(type: protobuf.Type, reader: protobuf.Reader, end: number, budget: number): number {
  let left = budget;
  while (reader.pos < end && left >= 0) {
    const tag = reader.tag();
    const field = type.fieldsById[tag >>> 3]?.resolve();
    const isList = field?.repeated === true;
    // The decoder skips a field whose tag has the wrong wire type.
    const delimited = (tag & 7) === LENGTH_DELIMITED ? field : undefined;
    if (delimited?.resolvedType instanceof protobuf.Type && !delimited.map)
      left = itemsLeft(delimited.resolvedType, reader, reader.size() + reader.pos, left - 1);
    else if (isList && delimited !== undefined && delimited.type !== 'string' && delimited.type !== 'bytes')
      for (const listEnd = reader.size() + reader.pos; reader.pos < listEnd && left >= 0; left--) reader.skip();
    else {
      reader.skipType(tag & 7, 0, tag >>> 3);
      if (isList || field?.map === true) left -= 1;
    }
  }
  return left;
}
