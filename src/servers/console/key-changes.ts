/** Tells the page when keys have changed, so that it need not ask again and again. */
import { utf8 } from '../../base/bytes.ts';
import type { StoreAccess, StoreWatch } from '../../api/store-access.ts';
import { prefixRange } from '../../model/prefix-range.ts';

/** The page asks again then: proxies end requests that take a minute. */
const WAIT_MS = 25_000;

export interface KeysWatched {
  readonly prefix: string;
  /** What the page has seen. */
  readonly after: number;
}

/** Resolves with whether a key with the prefix has changed since; false: time is up, or the signal has fired. Rejects when the caller may not read them. */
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
    // Whatever ends the watch, the page learns of it when it reads the keys again.
    const watch: StoreWatch = store.watch(watched, (outcome) => {
      if (outcome.kind !== 'events' || outcome.events.length > 0) end(true);
    });
    ended.addEventListener('abort', onEnd);
    if (ended.aborted) onEnd();
  });
}
