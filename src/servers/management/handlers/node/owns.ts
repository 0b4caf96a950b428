/**
 * Implements funk.v1 Owns, which returns whether this node holds the lease for a shard at this instant, according to
 * both clocks (ownership.md O-1, O-2).
 */
import type { OwnsRequest__Output } from '../../../../gen/funk/v1/OwnsRequest.ts';
import type { OwnsResponse } from '../../../../gen/funk/v1/OwnsResponse.ts';
import type { ShardId } from '../../../../model/ids.ts';
import { InvalidRequestError } from '../../../../api/management/errors.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

export function owns(context: HandlerContext, call: UnaryCall<OwnsRequest__Output>): OwnsResponse {
  const { handle } = context;
  const { shard } = call.request;
  const count = handle.view().shardMap?.shardCount;
  if (count !== undefined && shard >= count) {
    throw new InvalidRequestError(`shard ${shard} does not exist: there are ${count} shards, numbered from 0`);
  }
  const ownership = count === undefined ? undefined : handle.owns(shard as ShardId);
  // Read the view after calling `owns`, which may have detected that the lease has expired.
  const view = handle.view();
  const owned = ownership !== undefined;
  return { nodeId: view.id, owned, epoch: ownership?.epoch ?? 0, valid: owned || view.holdsLease };
}
