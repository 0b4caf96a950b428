/** Implements funk.v1 Reload, which makes a node reread its settings, keys and certificates. */
import type { ReloadRequest__Output } from '../../../../gen/funk/v1/ReloadRequest.ts';
import type { ReloadResponse } from '../../../../gen/funk/v1/ReloadResponse.ts';
import { RefusedError } from '../../../../api/handle-errors.ts';
import { atNode } from '../../leader-forwarder.ts';
import type { UnaryHandler } from '../../rpc.ts';

export const reload: UnaryHandler<ReloadRequest__Output, ReloadResponse> = (context, call) =>
  atNode(context, call, context.protos.operations.Reload, async () => {
    if (context.reload === undefined) throw new RefusedError('this node cannot reload its settings: restart it');
    const { changed, needsRestart, refused } = await context.reload();
    return {
      nodeId: context.handle.view().id,
      changed: [...changed],
      needsRestart: [...needsRestart],
      refused: [...refused],
    };
  });
