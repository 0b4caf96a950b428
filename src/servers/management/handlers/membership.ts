/**
 * Implements AddNode and RemoveNode for both funk.v1 and managepb. AddNode makes a member a voter. RemoveNode removes a
 * node from the Raft group, even if it is no longer a gossip member.
 */
import type { AddNodeRequest__Output } from '../../../gen/funk/v1/AddNodeRequest.ts';
import type { AddNodeResponse } from '../../../gen/funk/v1/AddNodeResponse.ts';
import type { AddNodeRequest__Output as ManagepbRequest } from '../../../gen/managepb/AddNodeRequest.ts';
import type { AddNodeResponse as ManagepbResponse } from '../../../gen/managepb/AddNodeResponse.ts';
import { requireNodeId } from '../arguments.ts';
import { requireOperational } from '../clusterfunk-messages.ts';
import { atLeader } from '../leader-forwarder.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { HandlerContext, UnaryCall, UnaryHandler } from '../rpc.ts';
import { orRefusal } from './clusterfunk/refusal.ts';

type Method = 'AddNode' | 'RemoveNode';

/**
 * Creates the funk.v1 handler. It works in any state as long as there is a leader, because dead nodes have to be
 * removable while the cluster is degraded.
 */
export function changeMembers(method: Method): UnaryHandler<AddNodeRequest__Output, AddNodeResponse> {
  return (context, call) => {
    const { handle, protos } = context;
    const node = requireNodeId(call.request.nodeId);
    return atLeader(context, call, protos.node[method], async () => {
      await change(method, context, call, node);
      return { leaderId: handle.view().id };
    });
  };
}

/** Creates the managepb handler, which works only in an Operational cluster. */
export function changeManagepbMembers(method: Method): UnaryHandler<ManagepbRequest, ManagepbResponse> {
  return (context, call) =>
    orRefusal(context, call, () => {
      const { handle, protos } = context;
      const view = handle.view();
      requireOperational(view);
      const node = requireNodeId(call.request.nodeId);
      return atLeader(context, call, protos.management[method], async (): Promise<ManagepbResponse> => {
        await change(method, context, call, node);
        return { nodeId: view.id };
      });
    });
}

async function change(method: Method, context: HandlerContext, call: UnaryCall<unknown>, node: NodeId): Promise<void> {
  const by = context.access.userOf(call.caller);
  if (method === 'AddNode') await context.handle.ask('addNode', { node }, call);
  else await context.handle.ask('removeNode', { node, ...(by !== undefined && { by }) }, call);
}
