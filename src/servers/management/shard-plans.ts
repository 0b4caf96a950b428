/** Asks the leader's planner what a change would do, for previews and for the calls that take shards from a node. */
import type { PlanShardsRequest__Output } from '../../gen/funk/v1/PlanShardsRequest.ts';
import type { PlanShardsResponse } from '../../gen/funk/v1/PlanShardsResponse.ts';
import { isHealthy } from '../../model/gossip/endpoint-health.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { NO_TAKERS } from '../../model/shards/shard-plan.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { requireNodeId } from './arguments.ts';
import { atLeader } from './leader-forwarder.ts';
import type { HandlerContext } from './rpc.ts';
import { parseSettingsChange, planMessage } from './shard-messages.ts';
import type { UnaryCall } from './unary-call.ts';

export function planAtLeader(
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

/** Returns true if the planner says that no node but those in `without` accepts shards, and false if it cannot tell. */
export async function lacksTakers(
  context: HandlerContext,
  call: UnaryCall<unknown>,
  without: string[],
): Promise<boolean> {
  const view = context.handle.view();
  if (view.leader === undefined || hasOtherOwner(view, without)) return false;
  return await planAtLeader(context, { ...call, hops: 0, request: { without, joined: [], change: null } }).then(
    () => false,
    (error: unknown) => errorMessage(error).includes(NO_TAKERS),
  );
}

/** This is the usual case, in which a plan would only delay the call. */
function hasOtherOwner({ members, shardMap, shardSettings }: NodeView, without: readonly string[]): boolean {
  const others = new Set<string>(shardMap?.owners.map(({ node }) => node));
  for (const node of [...without, ...(shardSettings?.excluded ?? [])]) others.delete(node);
  return members.some(({ name, status, tags }) => others.has(name) && status === 'alive' && isHealthy(tags));
}
