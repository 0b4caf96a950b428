/** Ensures that a node's copy of the replicated state is current, so that a backup of it lacks no acknowledged write. */
import { CATCH_UP_QUERY } from '../model/kv/catch-up-query.ts';
import { NoLeaderError } from './kv/kv-errors.ts';
import type { CallOptions, NodeHandle } from './node-handle.ts';
import { staleBackupText } from '../model/text/recovery-advice.ts';

/** Resolves when the node has applied every entry that was committed before the call. */
export async function catchUp(handle: Pick<NodeHandle, 'kv' | 'view'>, options?: CallOptions): Promise<void> {
  try {
    const read = { kind: 'read', query: CATCH_UP_QUERY, consistency: 'linearizable' } as const;
    await handle.kv(read, options?.signal && { signal: options.signal });
  } catch (cause) {
    if (!(cause instanceof NoLeaderError)) throw cause;
    throw new NoLeaderError(staleBackupText(handle.view().id, cause.message), { cause });
  }
}
