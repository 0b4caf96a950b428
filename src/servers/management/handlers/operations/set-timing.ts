/** Implements funk.v1 SetTiming, which changes the lease, the heartbeat interval and the election timeout. */
import type { SetTimingRequest__Output } from '../../../../gen/funk/v1/SetTimingRequest.ts';
import type { SetTimingResponse } from '../../../../gen/funk/v1/SetTimingResponse.ts';
import { atLeader } from '../../leader-forwarder.ts';
import { timingMessage } from '../../node-messages.ts';
import type { UnaryHandler } from '../../rpc.ts';

export const setTiming: UnaryHandler<SetTimingRequest__Output, SetTimingResponse> = (context, call) => {
  const { handle, protos } = context;
  return atLeader(context, call, protos.operations.SetTiming, async (): Promise<SetTimingResponse> => {
    const { leaseMs, heartbeatMs, electionMs, isAdaptive } = call.request;
    const change = {
      ...(leaseMs > 0 && { leaseMs }),
      ...(heartbeatMs > 0 && { heartbeatMs }),
      ...(electionMs > 0 && { electionMs }),
      isAdaptive,
    };
    await handle.ask('setTiming', { change }, call);
    const view = handle.view();
    return { leaderId: view.id, timing: timingMessage(view.timing) };
  });
};
