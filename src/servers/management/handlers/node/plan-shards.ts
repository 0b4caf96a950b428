/**
 * Implements funk.v1 PlanShards, a dry run that shows how the leader would assign shards under the given conditions.
 */
import type { PlanShardsRequest__Output } from '../../../../gen/funk/v1/PlanShardsRequest.ts';
import type { PlanShardsResponse } from '../../../../gen/funk/v1/PlanShardsResponse.ts';
import { requireNodeId } from '../../arguments.ts';
import { atLeader } from '../../leader-forwarder.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';
import { parseSettingsChange, planMessage } from '../../shard-messages.ts';

export function planShards(
  context: HandlerContext,
  call: UnaryCall<PlanShardsRequest__Output>,
): Promise<PlanShardsResponse> {
  const { handle, protos } = context;
  const { without, joined, change } = call.request;
  const question = {
    without: without.map(requireNodeId),
    joined: joined.map(requireNodeId),
    change: parseSettingsChange(change),
  };
  return atLeader(
    context,
    call,
    protos.node.PlanShards,
    async (): Promise<PlanShardsResponse> =>
      planMessage(await handle.ask('planShards', { question }, call), handle.view().id),
  );
}
