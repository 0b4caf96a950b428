/**
 * A process's copy of the front of a queue, which a watch keeps up to date. It holds the IDs of a limited number of
 * items, so its size does not depend on the backlog.
 */
import { utf8 } from '../../base/bytes.ts';
import type { KeyValue, KvEvent, LeaseId, Revision } from '../../model/kv/kv.ts';
import { LARGE_ITEM_BYTES } from '../../model/workloads/recipe-keys.ts';
import type { Context } from '../context.ts';
import { StoreRefusedError } from '../errors.ts';
import { itemIdFromKey, parseTimerKey, type QueueKeys } from './queue-keys.ts';
import { parseLog, type StoredLog } from './queue-log.ts';
import { decodeText, reading, type StoreWatchOutcome } from '../store/store.ts';

/** The store examines the whole backlog to find a page, so pages are large, except for a one-off `take`. */
const FIRST_PAGE_ITEMS = 512;
const PAGE_ITEMS = 8_192;
/** For this long after another process's last claim, it is expected to claim more. */
const SHARED_MS = 1_000;
/** A process waits for its watch once this many of its claims have not been reported. */
const UNREPORTED_CLAIMS_MAX = 16;
/** A process warns when it has downloaded this much in large values for items that others have claimed. */
const UNUSED_BYTES_MAX: number = 64 * 1024 * 1024;

export interface ListedItem {
  readonly id: string;
  readonly createRevision: Revision;
  /** The size of its value, if the watch has reported it. */
  readonly bytes: number | undefined;
  /** Whether the item probably has an attempt log. */
  hasLog: boolean;
  /** Its attempt log, if that has been read since its last delivery. */
  log: StoredLog | undefined;
  /** The revision of this process's last claim of it, or 0. */
  claimedAt: Revision;
}

/** A process's request for the next items. */
export interface Want {
  readonly count: number;
  /** Its key, whose version increases each time that the process claims its items and requests the next ones. */
  readonly kv: KeyValue;
  /** The monotonic time since which items have been available for it. */
  servableSince: number | undefined;
}

export class QueueView {
  revision: Revision = 0;
  /** The processes that are waiting for items, in order. */
  readonly wants: Map<LeaseId, Want> = new Map();
  /** The IDs of the items that are claimed or backing off. */
  readonly taken: Set<string> = new Set();
  /** No delayed item is due before this time. */
  nextDue: number = Number.POSITIVE_INFINITY;
  /** Set when the watch has ended, after which the view must be replaced. */
  end: { readonly error?: StoreRefusedError } | undefined;
  /** The lease of this process. */
  readonly lease: LeaseId;
  readonly #context: Context;
  readonly #keys: QueueKeys;
  /** All items that were created up to `#listedUpTo`, in delivery order. */
  readonly #items: Map<string, ListedItem> = new Map();
  #listedUpTo: Revision = 0;
  /** The revisions of this process's latest claims, oldest first. */
  readonly #claims: Revision[] = [];
  /** The keys in `wants/` as of the latest claim, if they are known. */
  #wantsAtClaim: readonly KeyValue[] | undefined;
  #unusedBytes = 0;
  #sharedUntil = Number.NEGATIVE_INFINITY;
  /** The events that have arrived while a page is being read. */
  #deferred: (readonly KvEvent[])[] | undefined;
  #unwatch: (() => void) | undefined;

  constructor(context: Context, keys: QueueKeys, lease: LeaseId) {
    this.#context = context;
    this.#keys = keys;
    this.lease = lease;
  }

  /** Whether other processes are consuming the queue. */
  get isShared(): boolean {
    return this.wants.size > Number(this.wants.has(this.lease)) || this.#context.clocks.monotonic() < this.#sharedUntil;
  }

  get hasAllItems(): boolean {
    return this.#listedUpTo === Number.POSITIVE_INFINITY;
  }

  /** The revision of this process's latest claim, or 0. */
  get claimedAt(): Revision {
    return this.#claims.at(-1) ?? 0;
  }

  /** Records a claim of this process, which the watch may report only later. */
  onClaimed(items: readonly ListedItem[], revision: Revision, wants: readonly KeyValue[] | undefined): void {
    for (const item of items) item.claimedAt = revision;
    if (this.#claims.push(revision) > UNREPORTED_CLAIMS_MAX) this.#claims.shift();
    this.#wantsAtClaim = wants;
  }

  /**
   * Returns the number of items that other processes have requested between the view's revision and this process's
   * latest claim. Returns undefined unless the same processes keep requesting the same number of items.
   */
  countUnreportedWants(): number | undefined {
    if (this.revision >= this.claimedAt) return 0;
    const isTooFarBehind = (this.#claims.at(-UNREPORTED_CLAIMS_MAX) ?? 0) > this.revision;
    if (isTooFarBehind || this.#wantsAtClaim?.length !== this.wants.size) return undefined;
    let count = 0;
    for (const kv of this.#wantsAtClaim) {
      const lease = itemIdFromKey(kv, this.#keys.wants);
      const want = this.wants.get(lease);
      if (want?.kv.createRevision !== kv.createRevision || want.count !== countIn(kv)) return undefined;
      if (lease !== this.lease) count += want.count * (kv.version - want.kv.version);
    }
    return count;
  }

  async open(onChange: () => void, onOutage: (error: unknown) => void): Promise<void> {
    const { store, closing } = this.#context;
    const { items, taken, timers, wants } = this.#keys;
    const { kvs, revision } = await store.read(reading({ prefix: wants }, { target: 'modRevision', order: 'ascend' }));
    this.revision = revision;
    const [claims, delayed] = await Promise.all([
      store.read(reading({ prefix: taken }, { revision, keysOnly: true })),
      store.read(reading({ prefix: timers }, { revision, keysOnly: true, limit: 1 })),
      this.#list(FIRST_PAGE_ITEMS),
    ]);
    for (const kv of [...kvs, ...claims.kvs, ...delayed.kvs]) this.#onPut(decodeText(kv.key), kv);
    closing.throwIfAborted();
    const range = { key: utf8(items), rangeEnd: reading({ prefix: wants }).rangeEnd };
    const listener = (outcome: StoreWatchOutcome): void => {
      this.#onOutcome(outcome);
      onChange();
    };
    this.#unwatch = store.watch({ ...range, startRevision: revision + 1, prevKv: false }, listener, { onOutage });
  }

  close(): void {
    this.#unwatch?.();
    this.end ??= {};
  }

  /** Returns up to `count` of the oldest listed items that are not taken, and that `accepts` returns true for. */
  free(count: number, accepts: (item: ListedItem) => boolean): ListedItem[] {
    const free: ListedItem[] = [];
    for (const item of this.#items.values()) {
      if (item.claimedAt > this.revision || this.taken.has(item.id) || !accepts(item)) continue;
      free.push(item);
      if (free.length >= count) break;
    }
    return free;
  }

  async listMore(): Promise<void> {
    this.#deferred = [];
    await this.#list(PAGE_ITEMS);
    for (const events of this.#deferred) this.#apply(events);
    this.#deferred = undefined;
  }

  async #list(limit: number): Promise<void> {
    const prefix = this.#keys.items;
    const page = { revision: this.revision, minCreateRevision: this.#listedUpTo + 1, limit, keysOnly: true };
    const query = reading({ prefix }, { ...page, target: 'createRevision', order: 'ascend' });
    const { kvs } = await this.#context.store.read(query);
    // The limit may have cut off some of the last revision's items.
    const upTo = (kvs[limit - 1]?.createRevision ?? Number.POSITIVE_INFINITY) - 1;
    if (upTo === this.#listedUpTo) return await this.#list(2 * limit);
    const listed = kvs.filter(({ createRevision }) => createRevision <= upTo);
    const ranked = await this.#readRankedLogs(listed);
    const items = listed.map((kv): ListedItem => {
      const id = itemIdFromKey(kv, prefix);
      const log = ranked.get(id);
      return { id, createRevision: kv.createRevision, bytes: undefined, hasLog: log !== undefined, log, claimedAt: 0 };
    });
    const rankOf = ({ log }: ListedItem): number => log?.log.rank ?? 0;
    items.sort((a, b) => a.createRevision - b.createRevision || rankOf(a) - rankOf(b) || (a.id < b.id ? -1 : 1));
    this.#listedUpTo = upTo;
    for (const item of items) this.#items.set(item.id, item);
  }

  /** Returns the logs that have a rank, by ID. They were created together with their items. */
  async #readRankedLogs(items: readonly KeyValue[]): Promise<Map<string, StoredLog>> {
    const prefix = this.#keys.attempts;
    const shared = items.map((kv) => kv.createRevision).filter((revision, at, all) => revision === all[at + 1]);
    if (shared.length === 0) return new Map();
    const created = { minCreateRevision: shared[0] as Revision, maxCreateRevision: shared.at(-1) as Revision };
    const { kvs } = await this.#context.store.read(reading({ prefix }, { ...created, revision: this.revision }));
    const logs = kvs.map((kv) => [itemIdFromKey(kv, prefix), { kv, log: parseLog(kv) }] as const);
    return new Map(logs.filter(([, { log }]) => log.rank !== undefined));
  }

  /** Appends the items of one write, whose events are in the order of its operations. */
  #append(kvs: readonly KeyValue[]): void {
    let hasRank = false;
    let lastId = '';
    for (const kv of kvs) {
      const id = itemIdFromKey(kv, this.#keys.items);
      const bytes = kv.value.length;
      hasRank = hasRank || id < lastId;
      lastId = id;
      const hasLog = hasRank || bytes > LARGE_ITEM_BYTES;
      this.#items.set(id, { id, createRevision: kv.createRevision, bytes, hasLog, log: undefined, claimedAt: 0 });
    }
  }

  #onOutcome(outcome: StoreWatchOutcome): void {
    if (outcome.kind === 'ended') this.end = { error: new StoreRefusedError(outcome.reason) };
    else if (outcome.kind !== 'events') this.end = {};
    else if (this.#deferred === undefined) this.#apply(outcome.events);
    else this.#deferred.push(outcome.events);
  }

  #apply(events: readonly KvEvent[]): void {
    const added: KeyValue[] = [];
    for (let at = 0; at < events.length; at++) {
      const { kind, kv } = events[at] as KvEvent;
      const key = decodeText(kv.key);
      this.revision = kv.modRevision;
      if (kind === 'delete') this.#onDelete(key);
      else if (!key.startsWith(this.#keys.items)) this.#onPut(key, kv);
      else if (this.hasAllItems && kv.version === 1) added.push(kv);
      if (added.length === 0 || events[at + 1]?.kv.modRevision === this.revision) continue;
      this.#append(added.splice(0));
      if (this.#items.size - this.taken.size >= PAGE_ITEMS) this.#listedUpTo = this.revision;
    }
  }

  #onPut(key: string, kv: KeyValue): void {
    const { taken, timers, wants } = this.#keys;
    if (key.startsWith(taken)) {
      this.taken.add(key.slice(taken.length));
      // A later version of the key is a back-off.
      if (kv.lease !== this.lease && kv.version === 1) this.#onClaimedElsewhere(key.slice(taken.length));
    } else if (key.startsWith(wants)) {
      const lease = key.slice(wants.length);
      this.wants.delete(lease);
      this.wants.set(lease, { count: countIn(kv), kv, servableSince: undefined });
    } else if (key.startsWith(timers)) this.nextDue = Math.min(this.nextDue, parseTimerKey(this.#keys, key).due);
  }

  #onClaimedElsewhere(id: string): void {
    this.#sharedUntil = this.#context.clocks.monotonic() + SHARED_MS;
    const bytes = this.#items.get(id)?.bytes ?? 0;
    if (bytes <= LARGE_ITEM_BYTES) return;
    this.#unusedBytes += bytes;
    if (this.#unusedBytes < UNUSED_BYTES_MAX) return;
    this.#context.warnOnce(
      'large items',
      `this process has downloaded ${UNUSED_BYTES_MAX / 2 ** 20} MiB of items in ${this.#keys.all} that other processes have taken, because every consumer receives every new value: store large payloads elsewhere, and put a reference in the item`,
    );
  }

  #onDelete(key: string): void {
    const { items, taken, wants } = this.#keys;
    if (key.startsWith(items)) this.#items.delete(key.slice(items.length));
    else if (key.startsWith(taken)) {
      const id = key.slice(taken.length);
      this.taken.delete(id);
      const item = this.#items.get(id);
      if (item !== undefined) forgetLog(item);
    } else if (key.startsWith(wants)) this.wants.delete(key.slice(wants.length));
  }
}

function countIn(want: KeyValue): number {
  return Math.max(1, Number(decodeText(want.value)) || 1);
}

/** Makes the next claim read the item's attempt log first. */
export function forgetLog(item: ListedItem): void {
  item.hasLog = true;
  item.log = undefined;
}
