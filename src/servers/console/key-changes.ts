/** Notifies the page when keys change, so that it does not have to poll repeatedly. */
import { listBehind } from '../../model/kv/item-list.ts';
import { utf8 } from '../../base/bytes.ts';
import type { StoreAccess, StoreWatch } from '../../api/store-access.ts';
import { prefixRange } from '../../model/kv/prefix-range.ts';

/**
 * The long-poll timeout, after which the page sends a new request. It must stay below one minute, when proxies abort a
 * request.
 */
const WAIT_MS = 25_000;

export interface KeysWatched {
  readonly prefix: string;
  /** The last revision that the page has seen. */
  readonly after: number;
}

/**
 * Resolves with true once a key with the prefix has changed since revision `after`, or with false on timeout or abort.
 * Rejects if the caller is not allowed to read the keys.
 */
export function keysChanged(store: StoreAccess, { prefix, after }: KeysWatched, signal: AbortSignal): Promise<boolean> {
  const ended = AbortSignal.any([signal, AbortSignal.timeout(WAIT_MS)]);
  return new Promise((resolve) => {
    const watched = { ...prefixRange(utf8(prefix)), startRevision: after + 1, prevKv: false };
    const end = (hasChanged: boolean): void => {
      watch.close();
      ended.removeEventListener('abort', onEnd);
      resolve(hasChanged);
    };
    const onEnd = (): void => end(false);
    // If the watch is terminated for any reason, the page finds out when it reads the keys again.
    const watch: StoreWatch = store.watch(watched, (outcome) => {
      if (outcome.kind !== 'events' || (listBehind(outcome) ?? outcome.events).length > 0) end(true);
    });
    ended.addEventListener('abort', onEnd);
    if (ended.aborted) onEnd();
  });
}
