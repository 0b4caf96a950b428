/** All changes of some keys, in order: the keys as they are, then what happens from that revision on. */
import { type Check, fields, optional, signal } from '../base/arguments.ts';
import { binaryText, utf8 } from '../base/bytes.ts';
import { entryOf, type KvText } from '../api/kv/kv-entries.ts';
import type { KeyValue, Revision } from '../model/kv.ts';
import type { Context } from './context.ts';
import { StoreRefusedError } from './errors.ts';
import { patiently } from './patience.ts';
import { isMissingRevision, reading, type StoreWatchOutcome } from './store.ts';
import { ToldState } from './told-state.ts';

/** A key of the store, without the namespace: `keyText` and `text` are key and value as text. */
export type KeyEntry = KeyValue & KvText;

export type KeyChange =
  /** The keys as they are: at the start, and after `compacted`. */
  | { readonly kind: 'list'; readonly entries: readonly KeyEntry[]; readonly revision: Revision }
  | { readonly kind: 'put'; readonly entry: KeyEntry; readonly revision: Revision }
  | { readonly kind: 'delete'; readonly keyText: string; readonly revision: Revision }
  /** The store has compacted changes that were not reported yet, or was restored from a backup; `list` follows. `revision`: one that it still has. */
  | { readonly kind: 'compacted'; readonly revision: Revision };

export interface Area {
  readonly prefix: string;
  /** What is cut off the keys at their beginning. */
  readonly base: string;
}

export interface FollowOptions {
  /** Ends the iteration, which then throws the reason of the signal. */
  readonly signal?: AbortSignal;
}

export const FOLLOW_OPTIONS: Check = optional(fields({ signal: optional(signal) }));

/** Changes that wait for a slow reader; beyond, the watch is closed until it has read them. */
const WAITING_MAX = 1_000;

/** Ends when the coordination is closed. */
export async function* follow(
  context: Context,
  { prefix, base }: Area,
  { signal }: FollowOptions = {},
): AsyncGenerator<KeyChange, void, undefined> {
  const cut = utf8(base).length;
  const entry = (kv: KeyValue): KeyEntry => entryOf({ ...kv, key: kv.key.subarray(cut) });
  let compacted: Revision | 'unknown' | undefined;
  for (;;) {
    const now = await patiently(context, () => context.store.read(reading({ prefix })), signal);
    if (now === undefined) return;
    if (compacted !== undefined)
      yield { kind: 'compacted', revision: compacted === 'unknown' ? now.revision : compacted };
    yield { kind: 'list', entries: now.kvs.map(entry), revision: now.revision };
    const told = new ToldState(now.kvs);
    const position = { prefix, revision: now.revision };
    for (compacted = undefined; compacted === undefined; ) {
      for await (const outcome of outcomes(context, position, signal)) {
        if (outcome.kind === 'ended') throw new StoreRefusedError(outcome.reason);
        if (outcome.kind === 'compacted') compacted = outcome.compacted;
        if (outcome.kind !== 'events') break;
        position.revision = outcome.revision;
        for (const event of outcome.events) {
          told.apply(event);
          const [changed, revision] = [entry(event.kv), event.kv.modRevision];
          const { kind } = event;
          yield kind === 'put' ? { kind, entry: changed, revision } : { kind, keyText: changed.keyText, revision };
        }
      }
      if (context.closed.aborted) return;
      if (compacted === undefined && !(await patiently(context, () => isStillAt(context, position, told), signal)))
        compacted = 'unknown';
    }
  }
}

interface Position {
  readonly prefix: string;
  /** The reader has all changes up to this one. */
  readonly revision: Revision;
}

/** A restored etcd reports nothing to a watch: it waits for revisions that it has used before, or continues with the changes of another history. */
async function isStillAt({ store }: Context, { prefix, revision }: Position, told: ToldState): Promise<boolean> {
  try {
    return told.matches((await store.read(reading({ prefix }, { revision }))).kvs);
  } catch (error) {
    if (isMissingRevision(error)) return false;
    throw error;
  }
}

/** The outcomes of one watch. It also ends when it was closed for a slow reader, and that has caught up. */
async function* outcomes(
  { store, closed }: Context,
  { prefix, revision }: Position,
  signal: AbortSignal | undefined,
): AsyncGenerator<StoreWatchOutcome, void, undefined> {
  const waiting: StoreWatchOutcome[] = [];
  const { key, rangeEnd } = reading({ prefix });
  let wake: () => void = () => undefined;
  let isFull = false;
  const onAbort = (): void => wake();
  if (closed.aborted) return;
  const unwatch = store.watch({ key, rangeEnd, startRevision: revision + 1, prevKv: false }, (outcome) => {
    waiting.push(outcome);
    isFull = waiting.length >= WAITING_MAX;
    if (isFull) unwatch();
    wake();
  });
  closed.addEventListener('abort', onAbort);
  signal?.addEventListener('abort', onAbort);
  try {
    for (;;) {
      signal?.throwIfAborted();
      if (closed.aborted) return;
      const outcome = waiting.shift();
      if (outcome !== undefined) yield outcome;
      else if (isFull) return;
      else
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
    }
  } finally {
    unwatch();
    closed.removeEventListener('abort', onAbort);
    signal?.removeEventListener('abort', onAbort);
  }
}

/** For maps: one text for each key, whatever its bytes. */
export function nameOf({ key }: KeyValue): string {
  return binaryText(key);
}
