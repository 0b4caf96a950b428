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
    const tag = reader.uint32();
    const field = type.fieldsById[tag >>> 3]?.resolve();
    const nested = field?.resolvedType instanceof protobuf.Type && !field.map ? field.resolvedType : undefined;
    const isList = field?.repeated === true;
    // The decoder goes by the declared type, whichever wire type the tag has.
    if (nested !== undefined) left = itemsLeft(nested, reader, reader.uint32() + reader.pos, left - 1);
    else if (isList && field.type !== 'string' && field.type !== 'bytes' && (tag & 7) === LENGTH_DELIMITED)
      for (const listEnd = reader.uint32() + reader.pos; reader.pos < listEnd && left >= 0; left--) reader.skip();
    else {
      reader.skipType(field === undefined ? tag & 7 : wireTypeOf(field));
      if (isList || field?.map === true) left -= 1;
    }
  }
  return left;
}

function wireTypeOf({ type, map }: protobuf.Field): number {
  // The table has every type except enums, which are varints.
  return map ? LENGTH_DELIMITED : ((protobuf.types.basic as Readonly<Record<string, number>>)[type] ?? 0);
}
