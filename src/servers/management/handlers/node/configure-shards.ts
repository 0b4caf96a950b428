/** Implements funk.v1 ConfigureShards, which changes the shard placement settings. */
import { RefusedError } from '../../../../api/handle-errors.ts';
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
  const { leader = '', features = [] } = handle.view();
  // An older leader would ignore the field, apply the rest of the change, and report success.
  const lagging: readonly string[] = features.find(({ name }) => name === 'load')?.lagging ?? [];
  if (change.balance === 'load' && lagging.includes(leader))
    throw new RefusedError(`placement by load requires version 0.5.0 or newer on every node: upgrade ${leader}`);
  return atLeader(context, call, protos.node.ConfigureShards, async (): Promise<ConfigureShardsResponse> => {
    const settings = await handle.ask('configureShards', { change }, call);
    return { leaderId: handle.view().id, settings: settingsMessage(settings) };
  });
}
