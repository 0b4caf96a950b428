/** Implements funk.v1 GetShardMap and LocateKey, which read the active map that this node has applied. */
import { InvalidRequestError, NotOperationalError } from '../../../../api/management/errors.ts';
import type { GetShardMapRequest__Output } from '../../../../gen/funk/v1/GetShardMapRequest.ts';
import type { GetShardMapResponse } from '../../../../gen/funk/v1/GetShardMapResponse.ts';
import type { LocateKeyRequest__Output } from '../../../../gen/funk/v1/LocateKeyRequest.ts';
import type { LocateKeyResponse } from '../../../../gen/funk/v1/LocateKeyResponse.ts';
import { shardOfBytes, shardOfInteger, shardOfString } from '../../../../model/shard-functions.ts';
import { slotOf } from '../../../../model/shard-map.ts';
import { explainNoMap } from '../../../../model/text/no-map-text.ts';
import { shardMapMessage } from '../../node-messages.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';
import { settingsMessage } from '../../shard-messages.ts';

export function getShardMap(context: HandlerContext, call: UnaryCall<GetShardMapRequest__Output>): GetShardMapResponse {
  const { id, shardMap, pendingVersion, shardSettings } = context.handle.view();
  const { ownersOnly, packed } = call.request;
  const parts = ownersOnly ? 'owners' : packed ? 'packed' : 'all';
  return {
    nodeId: id,
    map: shardMap === undefined ? null : shardMapMessage(shardMap, { parts }),
    pendingVersion: pendingVersion ?? 0,
    settings: shardSettings === undefined ? null : settingsMessage(shardSettings),
  };
}

export function locateKey(
  context: HandlerContext,
  { request }: UnaryCall<LocateKeyRequest__Output>,
): LocateKeyResponse {
  const view = context.handle.view();
  const map = view.shardMap;
  if (map === undefined) throw new NotOperationalError(explainNoMap(view));
  const shardCount = request.shardCount === 0 ? map.shardCount : request.shardCount;
  if (shardCount !== map.shardCount && shardCount !== map.nextShardCount)
    throw new InvalidRequestError(`shard_count is ${shardCount}, but the cluster has ${map.shardCount} shards`);
  const shard = shardOfKey(request, shardCount);
  const slot = slotOf(map, shard, shardCount) as number;
  const owner = map.owners[map.ownerOf[slot] as number]?.node ?? '';
  return { shard, shardCount, owner, epoch: map.epochs[slot] as number, mapVersion: map.version };
}

function shardOfKey({ text, data, integer }: LocateKeyRequest__Output, shardCount: number): number {
  if (text !== undefined) return shardOfString(text, shardCount);
  if (data !== undefined) return shardOfBytes(data, shardCount);
  if (integer === undefined) throw new InvalidRequestError('the request has no key: set text, data or integer');
  if (!/^\d{1,20}$/.test(integer) || BigInt(integer) >= 2n ** 64n)
    throw new InvalidRequestError('integer must be a decimal number from 0 to 2^64 - 1');
  return shardOfInteger(BigInt(integer), shardCount);
}
