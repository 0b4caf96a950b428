/** Implements funk.v1 ConfigureShards, which changes the shard placement settings. */
import type { ConfigureShardsRequest__Output } from '../../../../gen/funk/v1/ConfigureShardsRequest.ts';
import type { ConfigureShardsResponse } from '../../../../gen/funk/v1/ConfigureShardsResponse.ts';
import { atLeader } from '../../leader-forwarder.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';
import { parseSettingsChange, settingsMessage } from '../../shard-messages.ts';

export function configureShards(
  context: HandlerContext,
  call: UnaryCall<ConfigureShardsRequest__Output>,
): Promise<ConfigureShardsResponse> {
  const { handle, protos } = context;
  const change = parseSettingsChange(call.request.change);
  return atLeader(context, call, protos.node.ConfigureShards, async (): Promise<ConfigureShardsResponse> => {
    const settings = await handle.ask('configureShards', { change }, call);
    return { leaderId: handle.view().id, settings: settingsMessage(settings) };
  });
}
