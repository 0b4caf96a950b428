/** Ensures that a node's copy of the replicated state is current, so that a backup of it lacks no acknowledged write. */
import type { NodeId } from '../model/ids.ts';
import { CATCH_UP_QUERY } from '../model/kv/catch-up-query.ts';
import type { KvRequest } from '../model/kv/kv.ts';
import { NoLeaderError } from './kv/kv-errors.ts';
import { staleBackupText } from '../model/text/recovery-advice.ts';

interface CatchingUpNode {
  kv(request: Extract<KvRequest, { kind: 'read' }>, options?: { readonly signal: AbortSignal }): Promise<object>;
  view(): { readonly id: NodeId };
}

/** Resolves when the node has applied every entry that was committed before the call. */
export async function catchUp(handle: CatchingUpNode, options?: { readonly signal?: AbortSignal }): Promise<void> {
  try {
    const read = { kind: 'read', query: CATCH_UP_QUERY, consistency: 'linearizable' } as const;
    await handle.kv(read, options?.signal && { signal: options.signal });
  } catch (cause) {
    if (!(cause instanceof NoLeaderError)) throw cause;
    throw new NoLeaderError(staleBackupText(handle.view().id, cause.message), { cause });
  }
}
