/**
 * Follows the changes to a set of keys in order. It reports the current keys first, and then every change after that
 * revision.
 */
import { onAbort } from '../api/abortable.ts';
import { type Check, optional, signal } from '../base/arguments.ts';
import { binaryText, utf8 } from '../base/bytes.ts';
import { toKvEntry, type KvText } from '../api/kv/kv-entries.ts';
import { optionFields } from '../io/option-fields.ts';
import type { KeyValue, KvEvent, Revision, StoreQuery } from '../model/kv/kv.ts';
import type { Context } from './context.ts';
import { StoreRefusedError } from './errors.ts';
import { KeysOutside } from './keys-outside.ts';
import { retryDuringOutage } from './store/outage-retry.ts';
import { entryBytes, isMissingRevision, type ReadResult, reading, type StoreWatchOutcome } from './store/store.ts';
import { stallReporter } from './stall-reports.ts';
import { Waiting } from './waiting.ts';
import { createHash } from 'node:crypto';

/** A key in the store, with the namespace removed. `keyText` and `text` are the key and the value as strings. */
export type KeyEntry = KeyValue & KvText;

export type KeyChange =
  /** The current keys. They are reported at the start, and again after `compacted`. */
  | { readonly kind: 'list'; readonly entries: readonly KeyEntry[]; readonly revision: Revision }
  | { readonly kind: 'put'; readonly entry: KeyEntry; readonly revision: Revision }
  | { readonly kind: 'delete'; readonly keyText: string; readonly revision: Revision }
  /**
   * The store has compacted changes that had not been reported yet, or was restored from a backup. A `list` follows.
   * `revision` is a revision that is still available in the store.
   */
  | { readonly kind: 'compacted'; readonly revision: Revision };

export interface Area {
  readonly prefix: string;
  /** The prefix that is stripped from reported keys. */
  readonly base: string;
}

export interface FollowOptions {
  /** Aborts the iteration, which then throws the signal's abort reason. */
  readonly signal?: AbortSignal;
}

export const FOLLOW_OPTIONS: Check = optional(optionFields({ signal: optional(signal) }));

/**
 * The maximum number and size of the changes that are buffered for a slow consumer. Beyond this, the watch is closed
 * until the consumer has caught up.
 */
const WAITING_MAX = 1_000;
const WAITING_BYTES_MAX = 8 * 1_024 * 1_024;

/** The directories in which the recipes keep their own keys. */
const RECIPE_KEY =
  /^\.(?:barrier|counter(?:-turn)?|election|ephemeral|(?:read-write-)?lock|once|queue|schedule(?:-failed)?|semaphore|service|singleton|writes)\//;

/**
 * An `events` batch has all changes of one or more revisions, and the digest of the keys after each revision. The area's
 * base is removed from their keys.
 */
type Batch =
  | Extract<KeyChange, { readonly kind: 'compacted' }>
  | (Extract<KeyChange, { readonly kind: 'list' }> & { readonly digest: string })
  | { readonly kind: 'events'; readonly events: readonly KvEvent[]; readonly digests: ReadonlyMap<Revision, string> };

/** The point in the store's history that an earlier consumer had reached. */
export interface Start {
  readonly revision: Revision;
  /** The digest of the keys at that revision, if it is known. */
  readonly digest?: string;
  /** How many of the revision's changes the consumer has received, unless it has all. They are all yielded again. */
  readonly reported?: number;
}

type Read = (query: StoreQuery) => Promise<ReadResult | undefined>;

/**
 * Yields the changes in batches, each of which leads to a state that existed in the store, until the `Coordination` is
 * closed. With `start`, the first list is omitted if the store still has the history since then.
 */
export async function* followBatches(
  context: Context,
  { prefix, base }: Area,
  { signal }: FollowOptions = {},
  start?: Start,
): AsyncGenerator<Batch, void, undefined> {
  const baseLength = utf8(base).length;
  const withoutBase = (kv: KeyValue): KeyValue => ({ ...kv, key: kv.key.subarray(baseLength) });
  const isWholeNamespace = prefix === context.key('');
  const isVisible = (kv: KeyValue): boolean => !isWholeNamespace || !RECIPE_KEY.test(nameOf(kv));
  const what = `watching ${prefix}`;
  const onOutage = stallReporter(context, what);
  const waiting = new Waiting(context, signal && { signal });
  const read: Read = (query) => retryDuringOutage(context, () => waiting.read(what, query), signal, onOutage);
  using outside = new KeysOutside(context, prefix.slice(base.length));
  let position = start && (await resume(read, prefix, start));
  let compacted: Revision | 'unknown' | undefined = start && 'unknown';
  for (; ; position = undefined) {
    if (position === undefined) {
      const now = await read(reading({ prefix }));
      if (now === undefined) return;
      const { revision, kvs } = now;
      if (kvs.length === 0) void outside.check();
      else outside[Symbol.dispose]();
      if (compacted !== undefined)
        yield { kind: 'compacted', revision: compacted === 'unknown' ? revision : compacted };
      position = { prefix, revision, next: revision + 1, state: new ReportedState(kvs) };
      const entries = kvs.map(withoutBase).filter(isVisible).map(toKvEntry);
      yield { kind: 'list', entries, revision, digest: position.state.digest };
    }
    for (compacted = undefined; compacted === undefined;) {
      for await (const outcome of outcomes(context, position, signal, onOutage)) {
        if (outcome.kind === 'ended') throw new StoreRefusedError(outcome.reason);
        if (outcome.kind === 'compacted') compacted = outcome.compacted;
        if (outcome.kind !== 'events') break;
        if (outcome.events.length > 0) outside[Symbol.dispose]();
        position.revision = outcome.revision;
        position.next = outcome.revision + 1;
        const digests = position.state.apply(outcome.events);
        const events = outcome.events
          .map((event) => ({ ...event, kv: withoutBase(event.kv) }))
          .filter(({ kv }) => isVisible(kv));
        if (events.length > 0) yield { kind: 'events', events, digests };
      }
      if (context.closed.aborted) return;
      if (compacted === undefined && !(await isHistoryIntact(read, position))) compacted = 'unknown';
    }
  }
}

interface Position {
  readonly prefix: string;
  /** The keys at `revision`. */
  readonly state: ReportedState;
  revision: Revision;
  /** The first revision that has changes that the consumer has not received. */
  next: Revision;
}

/** Returns undefined if the store has compacted the changes since `start`, or has a different history. */
async function resume(read: Read, prefix: string, start: Start): Promise<Position | undefined> {
  const { revision, digest, reported } = start;
  const next = reported === undefined ? revision + 1 : revision;
  // A read at revision 0 would return the current keys.
  if (revision === 0) return undefined;
  // etcd accepts a watch that starts at the revision of its last compaction, but omits that revision's deletions.
  if (next === revision && (await readAt(read, prefix, revision - 1)) === undefined) return undefined;
  const kvs = await readAt(read, { prefix }, revision);
  if (kvs === undefined) return undefined;
  const state = new ReportedState(kvs);
  return digest === undefined || digest === state.digest ? { prefix, state, revision, next } : undefined;
}

/**
 * Checks that the store's history still matches what was reported. A watch cannot detect that etcd was restored from a
 * backup. It would wait for revision numbers that have already been used, or continue with changes from a different
 * history.
 */
async function isHistoryIntact(read: Read, { prefix, revision, state }: Position): Promise<boolean> {
  const kvs = await readAt(read, { prefix }, revision);
  return kvs !== undefined && new ReportedState(kvs).digest === state.digest;
}

/** Returns undefined if the revision has been compacted or is in the future. */
async function readAt(
  read: Read,
  keys: string | { readonly prefix: string },
  revision: Revision,
): Promise<readonly KeyValue[] | undefined> {
  try {
    return (await read(reading(keys, { revision })))?.kvs;
  } catch (error) {
    if (isMissingRevision(error)) return undefined;
    throw error;
  }
}

/**
 * Yields the outcomes of one watch. The iteration also ends if the watch was closed for a slow consumer that has since
 * caught up.
 */
async function* outcomes(
  { store, closed }: Context,
  { prefix, next }: Position,
  signal: AbortSignal | undefined,
  onOutage: (error: unknown) => void,
): AsyncGenerator<StoreWatchOutcome, void, undefined> {
  const waiting: StoreWatchOutcome[] = [];
  const { key, rangeEnd } = reading({ prefix });
  let wake: () => void = () => undefined;
  let isFull = false;
  let bytes = 0;
  if (closed.aborted) return;
  const onOutcome = (outcome: StoreWatchOutcome): void => {
    bytes += sizeOf(outcome);
    waiting.push(outcome);
    isFull = waiting.length >= WAITING_MAX || bytes >= WAITING_BYTES_MAX;
    if (isFull) unwatch();
    wake();
  };
  const unwatch = store.watch({ key, rangeEnd, startRevision: next, prevKv: false }, onOutcome, { onOutage });
  const listeners = [closed, signal].map((one) => onAbort(one, () => wake()));
  try {
    for (;;) {
      signal?.throwIfAborted();
      if (closed.aborted) return;
      const outcome = waiting.shift();
      bytes -= sizeOf(outcome);
      if (outcome !== undefined) yield outcome;
      else if (isFull) return;
      else
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
    }
  } finally {
    unwatch();
    for (const stopListening of listeners) stopListening();
  }
}

function sizeOf(outcome: StoreWatchOutcome | undefined): number {
  return outcome?.kind === 'events' ? entryBytes(outcome.events.map(({ kv }) => kv)) : 0;
}

/** Returns a unique string for any key, including a binary one, for use as a map key. */
export function nameOf({ key }: KeyValue): string {
  return binaryText(key);
}

/**
 * A digest of the keys as they were reported to a consumer. It is used to check whether the store still has the history
 * that the consumer followed.
 */
class ReportedState {
  readonly #digests: Map<string, bigint> = new Map();
  /** The XOR of the keys' digests, which takes constant time to update. */
  #combined = 0n;

  constructor(kvs: readonly KeyValue[]) {
    for (const kv of kvs) this.#applyOne({ kind: 'put', kv });
  }

  /** Programs save this as part of a position, so a change to its computation makes them all start with a new list. */
  get digest(): string {
    return this.#combined.toString(16).padStart(16, '0');
  }

  /** Returns the digest after each revision. */
  apply(events: readonly KvEvent[]): ReadonlyMap<Revision, string> {
    const digests = new Map<Revision, string>();
    for (const event of events) {
      this.#applyOne(event);
      digests.set(event.kv.modRevision, this.digest);
    }
    return digests;
  }

  #applyOne({ kind, kv }: KvEvent): void {
    const name = nameOf(kv);
    const digest = kind === 'put' ? digestOf(kv) : 0n;
    this.#combined ^= (this.#digests.get(name) ?? 0n) ^ digest;
    if (kind === 'put') this.#digests.set(name, digest);
    else this.#digests.delete(name);
  }
}

/** Computes a key's digest. It includes the value, because etcd reuses revisions after a restore. */
function digestOf({ key, modRevision, value }: KeyValue): bigint {
  return createHash('sha256')
    .update(`${modRevision} ${key.length} `)
    .update(key)
    .update(value)
    .digest()
    .readBigUInt64BE();
}
