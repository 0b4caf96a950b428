/**
 * Implements funk.v1 StepDown, which transfers leadership to another voter. The response identifies both the former and
 * the new leader.
 */
import type { StepDownRequest__Output } from '../../../../gen/funk/v1/StepDownRequest.ts';
import type { StepDownResponse } from '../../../../gen/funk/v1/StepDownResponse.ts';
import { atLeader } from '../../leader-forwarder.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

export function stepDownAsLeader(
  context: HandlerContext,
  call: UnaryCall<StepDownRequest__Output>,
): Promise<StepDownResponse> {
  const { handle, protos } = context;
  return atLeader(context, call, protos.node.StepDown, async (): Promise<StepDownResponse> => {
    const former = handle.view().id;
    await handle.ask('stepDown', {}, call);
    const leader = handle.view().leader;
    return { formerLeaderId: former, leaderId: leader === former ? '' : (leader ?? '') };
  });
}
