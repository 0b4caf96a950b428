/**
 * Follows the changes to a set of keys in order. It reports the current keys first, and then every change after that
 * revision.
 */
import { onAbort } from '../api/abortable.ts';
import { type Check, optional, signal } from '../base/arguments.ts';
import { binaryText, utf8 } from '../base/bytes.ts';
import { toKvEntry, type KvText } from '../api/kv/kv-entries.ts';
import { optionFields } from '../io/option-fields.ts';
import type { KeyValue, KvEvent, Revision, StoreQuery } from '../model/kv.ts';
import type { Context } from './context.ts';
import { StoreRefusedError } from './errors.ts';
import { retryDuringOutage } from './store/outage-retry.ts';
import {
  decodeText,
  entryBytes,
  isMissingRevision,
  type ReadAnswer,
  reading,
  type StoreWatchOutcome,
} from './store/store.ts';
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

/** An `events` batch has all changes of one or more revisions. The area's base is removed from their keys. */
type Batch =
  | Extract<KeyChange, { readonly kind: 'list' | 'compacted' }>
  | { readonly kind: 'events'; readonly events: readonly KvEvent[] };

/** Yields the changes one at a time, until the `Coordination` is closed. */
export async function* follow(
  context: Context,
  area: Area,
  options?: FollowOptions,
): AsyncGenerator<KeyChange, void, undefined> {
  for await (const batch of followBatches(context, area, options)) {
    if (batch.kind !== 'events') yield batch;
    else
      for (const { kind, kv } of batch.events) {
        const revision = kv.modRevision;
        yield kind === 'put'
          ? { kind, entry: toKvEntry(kv), revision }
          : { kind, keyText: decodeText(kv.key), revision };
      }
  }
}

/** Yields the changes in batches, each of which leads to a state that existed in the store. */
export async function* followBatches(
  context: Context,
  { prefix, base }: Area,
  { signal }: FollowOptions = {},
): AsyncGenerator<Batch, void, undefined> {
  const baseLength = utf8(base).length;
  const withoutBase = (kv: KeyValue): KeyValue => ({ ...kv, key: kv.key.subarray(baseLength) });
  const isWholeNamespace = prefix === context.key('');
  const isVisible = (kv: KeyValue): boolean => !isWholeNamespace || !RECIPE_KEY.test(nameOf(kv));
  const what = `watching ${prefix}`;
  const onOutage = stallReporter(context, what);
  const waiting = new Waiting(context, signal && { signal });
  const read = (query: StoreQuery) => retryDuringOutage(context, () => waiting.read(what, query), signal, onOutage);
  let compacted: Revision | 'unknown' | undefined;
  for (;;) {
    const now = await read(reading({ prefix }));
    if (now === undefined) return;
    if (compacted !== undefined)
      yield { kind: 'compacted', revision: compacted === 'unknown' ? now.revision : compacted };
    yield { kind: 'list', entries: now.kvs.map(withoutBase).filter(isVisible).map(toKvEntry), revision: now.revision };
    const reportedState = new ReportedState(now.kvs);
    const position = { prefix, revision: now.revision };
    for (compacted = undefined; compacted === undefined; ) {
      for await (const outcome of outcomes(context, position, signal, onOutage)) {
        if (outcome.kind === 'ended') throw new StoreRefusedError(outcome.reason);
        if (outcome.kind === 'compacted') compacted = outcome.compacted;
        if (outcome.kind !== 'events') break;
        position.revision = outcome.revision;
        for (const event of outcome.events) reportedState.apply(event);
        const events = outcome.events
          .map((event) => ({ ...event, kv: withoutBase(event.kv) }))
          .filter(({ kv }) => isVisible(kv));
        if (events.length > 0) yield { kind: 'events', events };
      }
      if (context.closed.aborted) return;
      if (compacted === undefined && !(await isHistoryIntact(read, position, reportedState))) compacted = 'unknown';
    }
  }
}

interface Position {
  readonly prefix: string;
  /** The revision up to which the consumer has received all changes. */
  readonly revision: Revision;
}

/**
 * Checks that the store's history still matches what was reported. A watch cannot detect that etcd was restored from a
 * backup. It would wait for revision numbers that have already been used, or continue with changes from a different
 * history.
 */
async function isHistoryIntact(
  read: (query: StoreQuery) => Promise<ReadAnswer | undefined>,
  { prefix, revision }: Position,
  reportedState: ReportedState,
): Promise<boolean> {
  try {
    const stored = await read(reading({ prefix }, { revision }));
    return stored !== undefined && reportedState.matches(stored.kvs);
  } catch (error) {
    if (isMissingRevision(error)) return false;
    throw error;
  }
}

/**
 * Yields the outcomes of one watch. The iteration also ends if the watch was closed for a slow consumer that has since
 * caught up.
 */
async function* outcomes(
  { store, closed }: Context,
  { prefix, revision }: Position,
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
  const unwatch = store.watch({ key, rangeEnd, startRevision: revision + 1, prevKv: false }, onOutcome, onOutage);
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
  readonly #digests: Map<string, string>;

  constructor(kvs: readonly KeyValue[]) {
    this.#digests = new Map(kvs.map((kv) => [binaryText(kv.key), digest(kv)]));
  }

  apply({ kind, kv }: KvEvent): void {
    if (kind === 'put') this.#digests.set(binaryText(kv.key), digest(kv));
    else this.#digests.delete(binaryText(kv.key));
  }

  matches(kvs: readonly KeyValue[]): boolean {
    return kvs.length === this.#digests.size && kvs.every((kv) => this.#digests.get(binaryText(kv.key)) === digest(kv));
  }
}

/** Computes a key's digest. It includes the value, because etcd reuses revisions after a restore. */
function digest({ modRevision, value }: KeyValue): string {
  return createHash('sha256').update(`${modRevision} `).update(value).digest('base64');
}
