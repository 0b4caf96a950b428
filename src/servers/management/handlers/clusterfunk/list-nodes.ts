/**
 * Implements managepb ListNodes, which returns the leader's list of nodes. The response identifies the node that
 * received the request.
 */
import type { ListNodesRequest__Output } from '../../../../gen/managepb/ListNodesRequest.ts';
import type { ListNodesResponse } from '../../../../gen/managepb/ListNodesResponse.ts';
import { nodeInfos, requireOperational } from '../../clusterfunk-messages.ts';
import { atLeader } from '../../leader-forwarder.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';
import { orRefusal } from './refusal.ts';

export function listNodes(
  context: HandlerContext,
  call: UnaryCall<ListNodesRequest__Output>,
): Promise<ListNodesResponse> {
  return orRefusal(context, call, async () => {
    const view = context.handle.view();
    requireOperational(view);
    const method = context.protos.management.ListNodes;
    const nodes = await atLeader(
      context,
      call,
      method,
      (): ListNodesResponse => ({
        leaderId: view.leader ?? '',
        nodes: [...nodeInfos(view)],
      }),
    );
    return { ...nodes, nodeId: view.id };
  });
}
