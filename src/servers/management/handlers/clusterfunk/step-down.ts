/**
 * Implements managepb StepDown, which makes the leader transfer leadership. The response identifies the former leader.
 */
import type { StepDownRequest__Output } from '../../../../gen/managepb/StepDownRequest.ts';
import type { StepDownResponse } from '../../../../gen/managepb/StepDownResponse.ts';
import { requireOperational } from '../../clusterfunk-messages.ts';
import { atLeader } from '../../leader-forwarder.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';
import { orRefusal } from './refusal.ts';

export function stepDown(context: HandlerContext, call: UnaryCall<StepDownRequest__Output>): Promise<StepDownResponse> {
  return orRefusal(context, call, () => {
    const view = context.handle.view();
    requireOperational(view);
    return atLeader(context, call, context.protos.management.StepDown, async (): Promise<StepDownResponse> => {
      await context.handle.ask('stepDown', {}, call);
      return { nodeId: view.id };
    });
  });
}
