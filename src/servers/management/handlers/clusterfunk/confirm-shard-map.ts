/**
 * Implements clusterpb ConfirmShardMap, which acknowledges a proposed shard map. The request is never forwarded,
 * because the sender knows which node is the leader.
 */
import type { ConfirmShardMapRequest__Output } from '../../../../gen/clusterpb/ConfirmShardMapRequest.ts';
import type { ConfirmShardMapResponse } from '../../../../gen/clusterpb/ConfirmShardMapResponse.ts';
import { RefusedError } from '../../../../api/handle-errors.ts';
import { requireNodeId } from '../../arguments.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

export function confirmShardMap(
  context: HandlerContext,
  call: UnaryCall<ConfirmShardMapRequest__Output>,
): ConfirmShardMapResponse {
  const view = context.handle.view();
  // Both error messages match clusterfunk's.
  if (view.role !== 'Leader') throw new RefusedError('not a leader');
  if (view.pendingVersion === undefined) throw new RefusedError('not in resharding mode');
  return context.handle.confirmShardMap(requireNodeId(call.request.nodeId), call.request.logIndex);
}
