/** Implements funk.v1 Pause and Resume, which suspend and resume voluntary shard moves and voter changes. */
import type { PauseRequest__Output } from '../../../../gen/funk/v1/PauseRequest.ts';
import type { PauseResponse } from '../../../../gen/funk/v1/PauseResponse.ts';
import type { ResumeRequest__Output } from '../../../../gen/funk/v1/ResumeRequest.ts';
import type { ResumeResponse } from '../../../../gen/funk/v1/ResumeResponse.ts';
import { atLeader } from '../../leader-forwarder.ts';
import type { UnaryHandler } from '../../rpc.ts';

export const pause: UnaryHandler<PauseRequest__Output, PauseResponse> = (context, call) => {
  const { handle, protos } = context;
  return atLeader(context, call, protos.operations.Pause, async (): Promise<PauseResponse> => {
    const { holder, reason, forMs } = call.request;
    await handle.ask('pause', { holder, reason, forMs }, call);
    return { leaderId: handle.view().id };
  });
};

export const resume: UnaryHandler<ResumeRequest__Output, ResumeResponse> = (context, call) => {
  const { handle, protos } = context;
  return atLeader(context, call, protos.operations.Resume, async (): Promise<ResumeResponse> => {
    await handle.ask('resume', { holder: call.request.holder }, call);
    return { leaderId: handle.view().id };
  });
};
