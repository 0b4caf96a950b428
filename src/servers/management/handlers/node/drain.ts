/**
 * Implements funk.v1 Drain and Undrain. Drain moves all shards off a node and responds when that is complete. Undrain
 * lets the node own shards again.
 */
import type { DrainRequest__Output } from '../../../../gen/funk/v1/DrainRequest.ts';
import type { DrainResponse } from '../../../../gen/funk/v1/DrainResponse.ts';
import { atNode } from '../../leader-forwarder.ts';
import type { UnaryHandler } from '../../rpc.ts';

export const drain: UnaryHandler<DrainRequest__Output, DrainResponse> = (context, call) => {
  const { handle, protos } = context;
  return atNode(context, call, protos.node.Drain, async () => {
    await handle.ask('drain', {}, call);
    return { nodeId: handle.view().id };
  });
};

export const undrain: UnaryHandler<DrainRequest__Output, DrainResponse> = (context, call) => {
  const { handle, protos } = context;
  return atNode(context, call, protos.node.Undrain, async () => {
    await handle.ask('undrain', {}, call);
    return { nodeId: handle.view().id };
  });
};
