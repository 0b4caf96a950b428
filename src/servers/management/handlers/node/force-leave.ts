/** Implements funk.v1 ForceLeave, which marks a failed member as having left. Any node can serve it, in any state. */
import type { ForceLeaveRequest__Output } from '../../../../gen/funk/v1/ForceLeaveRequest.ts';
import type { ForceLeaveResponse } from '../../../../gen/funk/v1/ForceLeaveResponse.ts';
import { RefusedError } from '../../../../api/handle-errors.ts';
import { InvalidRequestError } from '../../../../api/management/errors.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

export async function forceLeave(
  { handle }: HandlerContext,
  { request, signal }: UnaryCall<ForceLeaveRequest__Output>,
): Promise<ForceLeaveResponse> {
  const { name: node, prune } = request;
  if (!handle.view().members.some(({ name }) => name === node))
    throw new InvalidRequestError(
      node === '' ? 'the request does not specify a member' : `${node} is not a known gossip member`,
    );
  const outcome = await handle.gossip({ kind: 'forceLeave', node, prune }, { signal });
  if (outcome.kind === 'refused') throw new RefusedError(outcome.reason);
  return { nodeId: handle.view().id };
}
