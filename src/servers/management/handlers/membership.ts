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
import { reinstateNodeCertificate, revokeNodeCertificate } from './security/node-revocation.ts';

const REQUESTS = { AddNode: 'addNode', RemoveNode: 'removeNode' } as const;

/**
 * Creates the funk.v1 handler. It works in any state as long as there is a leader, because dead nodes have to be
 * removable while the cluster is degraded.
 */
export function changeMembers(method: keyof typeof REQUESTS): UnaryHandler<AddNodeRequest__Output, AddNodeResponse> {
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
export function changeManagepbMembers(method: keyof typeof REQUESTS): UnaryHandler<ManagepbRequest, ManagepbResponse> {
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

/**
 * Adds or removes a node. Its certificate is reinstated before it is added, and revoked only after it is removed,
 * because a node with a revoked certificate can neither join nor hand over its shards.
 */
async function change(
  method: keyof typeof REQUESTS,
  context: HandlerContext,
  call: UnaryCall<unknown>,
  node: NodeId,
): Promise<void> {
  if (method === 'AddNode') await reinstateNodeCertificate(context, node);
  await context.handle.ask(REQUESTS[method], { node }, call);
  if (method === 'RemoveNode')
    await revokeNodeCertificate(context, { node, by: context.access.userOf(call.caller) ?? '' });
}
