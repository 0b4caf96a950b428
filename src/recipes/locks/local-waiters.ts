/**
 * Decides when it is the turn of each of this process's waiters for one resource. They share one list of the resource's
 * keys and one watch, so passing the resource on takes no request other than the release.
 */
import type { KeyValue, KvEvent, KvResult, Revision, StoreOperation } from '../../model/kv/kv.ts';
import type { Timer } from '../../model/ports/timers.ts';
import type { Context } from '../context.ts';
import { LostError, StoreRefusedError } from '../errors.ts';
import { decodeText, reading, type StoreWatchOutcome } from '../store/store.ts';

/**
 * A process whose first waiter is further back than this watches only one key shortly ahead of that waiter. This limits
 * the number of processes that a release notifies.
 */
const NEAR = 8;
/** The watch outlasts the last waiter by this long, because a process that has had to wait often waits again soon. */
const LINGER_MS = 100;
/** A longer list is not fetched with each new waiter, but once for all that have joined in the meantime. */
const JOIN_KEYS_MAX = 2 * NEAR;

export interface LocalWaiter {
  readonly key: string;
  readonly token: Revision;
  /** The prefix of the keys to wait for. */
  readonly before: string;
  readonly permits: number;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
  readonly onOutage: ((error: unknown) => void) | undefined;
}

export class LocalWaiters {
  readonly #context: Context;
  readonly #prefix: string;
  readonly #onEmpty: () => void;
  /** The waiters, oldest first. */
  readonly #waiters: LocalWaiter[] = [];
  /** The create revisions of the keys that were listed and are not known to be deleted, oldest first. */
  #keys: Map<string, Revision> = new Map();
  #listedAt: Revision = 0;
  /** The revision up to which all deletions have been applied to `#keys`. */
  #revision: Revision = 0;
  /** The deletions that have arrived while the keys are being listed. */
  #deletedMeanwhile: KvEvent[] | undefined;
  #watch: { readonly key: string | undefined; readonly cancel: () => void } | undefined;
  #linger: Timer | undefined;

  /** The instance must not be used after it has called `onEmpty`. */
  constructor(context: Context, prefix: string, onEmpty: () => void) {
    this.#context = context;
    this.#prefix = prefix;
    this.#onEmpty = onEmpty;
  }

  /** Returns a read for the transaction that creates a waiter's key, if that is likely to save a request. */
  listingForJoin(): StoreOperation | undefined {
    if (this.#keys.size >= JOIN_KEYS_MAX) return undefined;
    return { kind: 'range', ...reading({ prefix: this.#prefix }, { keysOnly: true, limit: JOIN_KEYS_MAX }) };
  }

  /** Takes the result of {@link listingForJoin}, unless it is incomplete or later deletions have been reported. */
  onJoined(listing: KvResult | undefined, revision: Revision): void {
    if (listing?.kind !== 'range' || listing.count > listing.kvs.length) return;
    if (revision < this.#revision || this.#deletedMeanwhile !== undefined) return;
    this.#onListed(
      listing.kvs.toSorted((a, b) => a.createRevision - b.createRevision),
      revision,
    );
    this.#advance();
  }

  /** Returns a function that removes the waiter. The waiter is never settled synchronously. */
  add(waiter: LocalWaiter): () => void {
    this.#linger?.cancel();
    this.#waiters.splice(this.#waiters.findLastIndex(({ token }) => token < waiter.token) + 1, 0, waiter);
    if (this.#waiters[0] === waiter) queueMicrotask(() => this.#advance());
    return () => {
      if (this.#remove(waiter)) queueMicrotask(() => this.#advance());
    };
  }

  #remove(waiter: LocalWaiter): boolean {
    const at = this.#waiters.indexOf(waiter);
    if (at === -1) return false;
    this.#waiters.splice(at, 1);
    if (this.#waiters.length > 0) return true;
    if (this.#watch === undefined || this.#watch.key !== undefined) this.#end();
    else {
      this.#linger = this.#context.timers.after(LINGER_MS, () => this.#end());
      this.#linger.keepAlive(false);
    }
    return true;
  }

  #end(): void {
    this.#stopWatching();
    this.#onEmpty();
  }

  #advance(): void {
    let scan: KeyScan | undefined;
    for (let first = this.#waiters[0]; first !== undefined; first = this.#waiters[0]) {
      if (first.token > this.#listedAt) return void this.#list();
      const exists = this.#keys.get(first.key) === first.token;
      if (scan?.prefix !== first.before) scan = new KeyScan(this.#keys, first.before);
      const ahead = scan.olderThan(first.token);
      // With several permits, any of the keys ahead may be the next to go.
      if (exists && ahead.length >= first.permits)
        return this.#watchFor(first.permits === 1 && ahead.length > NEAR ? ahead.at(-NEAR / 2) : undefined);
      this.#remove(first);
      if (exists) first.resolve();
      else first.reject(new LostError('its key was deleted'));
    }
  }

  async #list(): Promise<void> {
    if (this.#deletedMeanwhile !== undefined) return;
    this.#deletedMeanwhile = [];
    const newest = this.#waiters.at(-1)?.token ?? 0;
    try {
      const oldestFirst = { keysOnly: true, target: 'createRevision', order: 'ascend' } as const;
      const { kvs, revision } = await this.#context.store.read(reading({ prefix: this.#prefix }, oldestFirst));
      if (revision < newest) throw new LostError('the store was restored from a backup');
      this.#onListed(kvs, revision);
      this.#apply(this.#deletedMeanwhile);
    } catch (error) {
      this.#rejectAll(error);
    }
    this.#deletedMeanwhile = undefined;
    this.#advance();
  }

  #onListed(oldestFirst: readonly KeyValue[], revision: Revision): void {
    this.#keys = new Map(oldestFirst.map(({ key, createRevision }) => [decodeText(key), createRevision]));
    this.#listedAt = revision;
    this.#revision = revision;
  }

  /** Watches for the deletion of one key, or of any key. */
  #watchFor(only: string | undefined): void {
    if (this.#watch !== undefined && this.#watch.key === only) return;
    this.#stopWatching();
    const { key, rangeEnd } = reading(only ?? { prefix: this.#prefix });
    const request = { key, rangeEnd, startRevision: this.#revision + 1, prevKv: false, without: ['put' as const] };
    const onOutage = (error: unknown): void => {
      for (const waiter of this.#waiters) waiter.onOutage?.(error);
    };
    const cancel = this.#context.store.watch(request, (outcome) => this.#onOutcome(outcome, only), {
      onOutage,
      prefersLeader: true,
    });
    this.#watch = { key: only, cancel };
  }

  #onOutcome(outcome: StoreWatchOutcome, only: string | undefined): void {
    if (outcome.kind === 'events' && only === undefined) {
      for (const event of outcome.events) this.#deletedMeanwhile?.push(event);
      this.#apply(outcome.events);
    } else {
      this.#stopWatching();
      this.#listedAt = 0;
      if (outcome.kind === 'ended') this.#rejectAll(new StoreRefusedError(outcome.reason));
    }
    this.#advance();
  }

  #apply(deletions: readonly KvEvent[]): void {
    for (const { kv } of deletions) {
      // Keys are reused, so an earlier deletion does not refer to the key that was listed.
      if (kv.modRevision <= this.#listedAt) continue;
      this.#keys.delete(decodeText(kv.key));
      this.#revision = kv.modRevision;
    }
  }

  #rejectAll(error: unknown): void {
    for (const waiter of [...this.#waiters]) if (this.#remove(waiter)) waiter.reject(error);
  }

  #stopWatching(): void {
    this.#watch?.cancel();
    this.#watch = undefined;
  }
}

/** Collects the keys with a prefix, oldest first. Thousands of waiters that proceed together need only one pass. */
class KeyScan {
  readonly prefix: string;
  readonly #entries: Iterator<[string, Revision], undefined>;
  readonly #found: string[] = [];
  #next: [string, Revision] | undefined;

  constructor(keys: ReadonlyMap<string, Revision>, prefix: string) {
    this.prefix = prefix;
    this.#entries = keys.entries();
    this.#next = this.#entries.next().value;
  }

  /** The token must not be lower than in the previous call. */
  olderThan(token: Revision): readonly string[] {
    for (; this.#next !== undefined && this.#next[1] < token; this.#next = this.#entries.next().value)
      if (this.#next[0].startsWith(this.prefix)) this.#found.push(this.#next[0]);
    return this.#found;
  }
}
