/**
 * Delivers events to watches. Each watch receives every event in its range from its start revision onward, exactly once
 * and in order. A revision is never split.
 *
 * A watch that is up to date is *live*, and receives events as they are applied. A watch is *behind* if it starts in
 * the past or was paused, or if a snapshot has replaced the state. It then reads the history in bounded steps, which
 * the caller runs between other work, so that it never delays live watches. A watch that starts in the future is
 * *waiting*.
 *
 * The events of a large revision are collected over many steps, and delivered together after the last one.
 */
import type { Steps, Work } from '../../base/steps.ts';
import { withLazyArray } from '../../model/kv/item-list.ts';
import type { KeyValue, KvEvent, Revision } from '../../model/kv/kv.ts';
import type { WatchOutcome, WatchRequest } from '../../model/kv/store-request.ts';
import { FIRST_REVISION, isBeforeCreation, type Keyspace } from './keyspace.ts';
import type { WatchId, WatchOutput } from './messages.ts';
import { EVENTS, PackedList } from './packed-list.ts';
import type { StoredEvent } from './stored-event.ts';
import { type WatchGroup, WatchGroups } from './watch-groups.ts';
import { COST } from './work-costs.ts';

interface Watch {
  readonly id: WatchId;
  readonly group: WatchGroup;
  state: 'live' | 'waiting' | 'behind' | 'paused';
  /** The next revision that the watch needs. It is not maintained while the watch is live. */
  next: Revision;
}

/**
 * The costs charged during a catch-up step, where examining one event costs one unit. The first constant is the cost of
 * delivering an event to one watch, and the second is the number of copied bytes per unit.
 */
const DELIVERY_COST = 0.25;
const COPIED_BYTES_PER_UNIT = 2_048;
/** The work for one of those units. */
const EVENT_WORK: number = 2 * COST.copy;

/**
 * The number of references that count as one event, because a reference takes far less memory than the event itself.
 */
const REFERENCES_PER_EVENT = 32;
/** What a packed key-value pair counts toward the event limit, and the cost of packing an event. */
const PACKED_SHARE = 1 / 4;
const PACKING_COST = 0.25;
/** A watch that receives at most this many events at once is never canceled for exceeding the event limit. */
const FEW_EVENTS = 1_024;

/** The events to collect. */
interface Scope {
  readonly from: Revision;
  readonly last: Revision;
  /** The collection ends with the revision in which its cost reaches this number. */
  readonly countMax?: number;
  readonly isWanted: (group: WatchGroup) => boolean;
  readonly costOf?: (group: WatchGroup) => number;
}

interface Collected {
  readonly collected: ReadonlyMap<WatchGroup, PackedList<KvEvent>>;
  /** The groups that exceeded the event limit, each with the last revision that it missed. */
  readonly overflowed: ReadonlyMap<WatchGroup, Revision>;
  /** The first revision that was not collected. */
  readonly next: Revision;
}

export class Watchers {
  /**
   * The maximum number of events that are built at once. A revision cannot be split, so a watch that would need more is
   * canceled as if its revision had been compacted.
   */
  eventsMax: number = Number.POSITIVE_INFINITY;
  /** Returns the current keyspace, which a snapshot can replace. */
  readonly #keys: () => Keyspace;
  readonly #watches: Map<WatchId, Watch> = new Map();
  readonly #groups: WatchGroups = new WatchGroups();
  readonly #behind: Set<Watch> = new Set();
  readonly #waiting: Set<Watch> = new Set();
  /** The live watches that will be paused at their next event. Until then, a compaction cannot cancel them. */
  readonly #pausing: Set<WatchId> = new Set();
  #liveCount = 0;
  #output: WatchOutput[] = [];
  /** The revision up to which live watches have received all events. */
  #published: Revision;
  /** The revision at which the next catch-up step starts. */
  #cursor: Revision = 0;
  /** Whether the events after `#published` are being collected. A watch cannot become live halfway through them. */
  #isPublishing = false;
  /** The catch-up that is in the middle of a large revision. */
  #catchingUp: Steps<void> | undefined;
  readonly #catchUpWork: Work = { left: 0 };
  /** Whether the keyspace is only a placeholder for a snapshot that is being loaded. */
  #isUnloaded = false;

  constructor(keys: () => Keyspace) {
    this.#keys = keys;
    this.#published = keys().revision;
  }

  get size(): number {
    return this.#watches.size;
  }

  /** The store's revision as of its last complete entry. Live watches have received all events up to it. */
  get published(): Revision {
    return this.#published;
  }

  /** Whether {@link catchUp} has work to do. */
  get isBehind(): boolean {
    return !this.#isUnloaded && (this.#behind.size > 0 || this.#catchingUp !== undefined);
  }

  /** Whether {@link take} has output to return. */
  get hasOutput(): boolean {
    return this.#output.length > 0;
  }

  /**
   * Opens a watch. The caller must choose an ID that is not used by another open watch. If the start revision has been
   * compacted, the watch's first output reports that it was canceled.
   */
  open(id: WatchId, request: WatchRequest): void {
    const next = request.startRevision === 0 ? this.#published + 1 : request.startRevision;
    const watch: Watch = { id, group: this.#groups.join(request), state: 'paused', next };
    this.#watches.set(id, watch);
    const { compacted, firstRevision } = this.#keys();
    // A watch from revision 2, which is etcd's first write, cannot have seen any keys either.
    const isResumed = next > FIRST_REVISION + 1 && isBeforeCreation(next, firstRevision);
    if (isResumed) this.#endAsCompacted([id], Math.max(compacted, firstRevision));
    else this.#activate(watch);
  }

  close(id: WatchId): void {
    const watch = this.#watches.get(id);
    if (watch === undefined) return;
    this.#halt(watch);
    this.#watches.delete(id);
    this.#groups.leave(watch.group);
  }

  /** Cancels the given watches, or all watches by default. */
  end(reason: string, watches: readonly WatchId[] = [...this.#watches.keys()]): void {
    for (const id of watches) this.close(id);
    if (watches.length > 0) this.#output.push({ watches, outcome: { kind: 'ended', reason } });
  }

  /** Pauses a watch whose client is not reading. It receives no events until {@link resume}. */
  pause(id: WatchId): void {
    const watch = this.#watches.get(id);
    if (watch?.state === 'live') this.#pausing.add(id);
    else if (watch !== undefined) this.#halt(watch);
  }

  resume(id: WatchId): void {
    this.#pausing.delete(id);
    const watch = this.#watches.get(id);
    if (watch?.state === 'paused') this.#activate(watch);
  }

  /** Returns the revision up to which the watch has received all events, or undefined if the watch does not exist. */
  progressOf(id: WatchId): Revision | undefined {
    const watch = this.#watches.get(id);
    if (watch === undefined) return undefined;
    return watch.state === 'live' ? this.#published : Math.min(this.#published, watch.next - 1);
  }

  /** Returns the output since the last call, in order. */
  take(): WatchOutput[] {
    const output = this.#output;
    this.#output = [];
    return output;
  }

  /** Delivers the events of newly applied entries to the live watches. */
  *publish(work: Work): Steps<void> {
    const { revision } = this.#keys();
    const from = this.#published + 1;
    if (revision < from) return;
    const starting = [...this.#waiting].filter(({ next }) => next <= revision);
    if (this.#liveCount + starting.length === 0) {
      this.#published = revision;
      return;
    }
    const startedGroups = new Set(starting.map(({ group }) => group));
    const isWanted = (group: WatchGroup): boolean => group.live.size > 0 || startedGroups.has(group);
    this.#isPublishing = true;
    const { collected, overflowed } = yield* this.#collect({ from, last: revision, isWanted }, work);
    this.#isPublishing = false;
    this.#published = revision;
    if (this.#pausing.size > 0) {
      for (const [{ live }, events] of collected) this.#pauseAt(live, events.at(0).kv.modRevision);
      for (const { live } of overflowed.keys()) this.#pauseAt(live, from);
    }
    for (const [{ live }, events] of collected)
      if (live.size > 0) this.#output.push({ watches: [...live], outcome: toOutcome(events, 0, revision) });
    const started = starting.filter(({ state }) => state === 'waiting');
    this.#deliverRemaining(started, collected, revision);
    for (const watch of started) this.#moveTo(watch, revision + 1);
    for (const [group, missed] of overflowed) this.#endAsCompacted([...group.live], missed + 1);
    // The watches that were opened or resumed between the steps read these events from the history.
    for (const watch of this.#waiting) if (watch.next <= revision) this.#moveTo(watch, watch.next);
  }

  /** Pauses those of the watches that were waiting for their next event, which is not before revision `next`. */
  #pauseAt(ids: ReadonlySet<WatchId>, next: Revision): void {
    for (const id of ids) {
      const watch = this.#pausing.has(id) ? this.#watches.get(id) : undefined;
      if (watch === undefined) continue;
      this.#halt(watch);
      watch.next = next;
    }
  }

  /** Called when the keys have been discarded. Watches that are behind then wait for {@link onReplaced}. */
  onUnloaded(): void {
    this.#isUnloaded = true;
    this.#abandonCatchUp();
  }

  #abandonCatchUp(): void {
    this.#catchingUp?.return();
    this.#catchingUp = undefined;
  }

  /**
   * Called when a snapshot has replaced the state. The skipped revisions are either in the snapshot's history or have
   * been compacted.
   */
  onReplaced(): void {
    const from = this.#published + 1;
    this.#published = this.#keys().revision;
    this.#isPublishing = false;
    this.#isUnloaded = false;
    this.#abandonCatchUp();
    this.#pauseAt(this.#pausing, from);
    for (const watch of this.#watches.values())
      if (watch.state === 'live' || watch.state === 'waiting')
        this.#moveTo(watch, watch.state === 'live' ? from : watch.next);
  }

  /**
   * Runs one catch-up step for the watches that are behind. It reads about `countMax` events, and delivers the
   * revisions that it has completed.
   */
  catchUp(countMax: number): void {
    // A step may read up to twice as many events to reach the end of a revision.
    this.#catchUpWork.left = 2 * countMax * EVENT_WORK;
    this.#catchingUp ??= this.#catchUpSteps(countMax);
    if (this.#catchingUp.next().done === true) this.#catchingUp = undefined;
  }

  *#catchUpSteps(countMax: number): Steps<void> {
    const keys = this.#keys();
    const from = this.#startOfStep(keys);
    if (from === undefined) return;
    const due = [...this.#behind].filter((watch) => watch.next >= from);
    const watchCounts = new Map<WatchGroup, number>();
    for (const { group } of due) watchCounts.set(group, (watchCounts.get(group) ?? 0) + 1);
    const costOf = (group: WatchGroup): number => (watchCounts.get(group) ?? 0) * DELIVERY_COST;
    const scope = {
      from,
      last: this.#published,
      countMax,
      costOf,
      isWanted: (group: WatchGroup) => watchCounts.has(group),
    };
    const { collected, overflowed, next } = yield* this.#collect(scope, this.#catchUpWork);
    this.#cursor = next;
    const given = due.filter((watch) => watch.state === 'behind' && watch.next < next);
    this.#deliverRemaining(given, collected, next - 1);
    for (const watch of given) this.#moveTo(watch, next);
    for (const [group, missed] of overflowed)
      this.#endAsCompacted(
        given.filter((watch) => watch.group === group).map(({ id }) => id),
        missed + 1,
      );
  }

  #endAsCompacted(watches: readonly WatchId[], compacted: Revision): void {
    for (const id of watches) this.close(id);
    if (watches.length > 0) this.#output.push({ watches, outcome: { kind: 'compacted', compacted } });
  }

  /**
   * Cancels the watches whose history has been compacted, and returns the revision at which the step starts. For
   * fairness, each step continues where the last one ended, and eventually wraps around to the watch that is furthest
   * behind.
   */
  #startOfStep(keys: Keyspace): Revision | undefined {
    const kept = Math.max(keys.compacted, keys.eventsFrom);
    let first = Number.POSITIVE_INFINITY;
    let further = Number.POSITIVE_INFINITY;
    const lost: WatchId[] = [];
    for (const { id, next } of this.#behind) {
      if (next < kept) lost.push(id);
      else {
        first = Math.min(first, next);
        if (next >= this.#cursor) further = Math.min(further, next);
      }
    }
    this.#endAsCompacted(lost, kept);
    if (first === Number.POSITIVE_INFINITY) return undefined;
    return further === Number.POSITIVE_INFINITY ? first : further;
  }

  /** Collects the events from a revision onward for each group that wants them. */
  *#collect({ from, last, countMax, isWanted, costOf }: Scope, work: Work): Steps<Collected> {
    const keys = this.#keys();
    const collected = new Map<WatchGroup, PackedList<KvEvent>>();
    const overflowed = new Map<WatchGroup, Revision>();
    let built = 0;
    let cost = 0;
    let current = from;
    const add = (group: WatchGroup, event: StoredEvent, copies: EventCopies): void => {
      if (!isWanted(group) || group.without.includes(event.kind)) return;
      const events = collected.get(group);
      if (overflowed.has(group) || (built >= this.eventsMax && (events?.length ?? 0) >= FEW_EVENTS)) {
        overflowed.set(group, event.revision);
        collected.delete(group);
        return;
      }
      const list = events ?? new PackedList(EVENTS);
      if (events === undefined) collected.set(group, list);
      if (list.isPacking) {
        const { bytes } = list;
        list.push(event.viewAsEvent(group.prevKv));
        built += group.prevKv ? 2 * PACKED_SHARE : PACKED_SHARE;
        cost += (list.bytes - bytes) / COPIED_BYTES_PER_UNIT + PACKING_COST;
        return;
      }
      list.push(copies.for(group));
      built += 1 / REFERENCES_PER_EVENT;
      cost += costOf?.(group) ?? DELIVERY_COST;
    };
    const release = keys.keepFrom(from);
    try {
      for (const event of keys.eachEvent(from, last)) {
        if (countMax !== undefined && cost >= countMax && event.revision !== current)
          return { collected, overflowed, next: event.revision };
        if (work.left <= 0) yield;
        current = event.revision;
        const before = cost;
        const copies = new EventCopies(event);
        this.#groups.visit(event.key, (group) => add(group, event, copies));
        built += copies.count;
        cost += 1 + copies.bytes / COPIED_BYTES_PER_UNIT;
        work.left -= (cost - before) * EVENT_WORK;
      }
    } finally {
      release();
    }
    return { collected, overflowed, next: last + 1 };
  }

  /** Delivers the events collected for each watch's group, skipping those that precede the watch's next revision. */
  #deliverRemaining(
    watches: readonly Watch[],
    collected: ReadonlyMap<WatchGroup, PackedList<KvEvent>>,
    revision: Revision,
  ): void {
    const sharing = new Map<WatchGroup, Map<Revision, WatchId[]>>();
    for (const { id, group, next } of watches) {
      if (!collected.has(group)) continue;
      const idsByRevision = sharing.getOrInsertComputed(group, () => new Map<Revision, WatchId[]>());
      idsByRevision.getOrInsert(next, []).push(id);
    }
    for (const [group, idsByRevision] of sharing) {
      const all = collected.get(group) as PackedList<KvEvent>;
      for (const [next, ids] of idsByRevision) {
        const first = positionOf(all, next);
        if (first < all.length) this.#output.push({ watches: ids, outcome: toOutcome(all, first, revision) });
      }
    }
  }

  #halt(watch: Watch): void {
    if (watch.state === 'live') {
      watch.group.live.delete(watch.id);
      this.#pausing.delete(watch.id);
      this.#liveCount -= 1;
    }
    this.#behind.delete(watch);
    this.#waiting.delete(watch);
    watch.state = 'paused';
  }

  #moveTo(watch: Watch, next: Revision): void {
    this.#halt(watch);
    watch.next = next;
    this.#activate(watch);
  }

  #activate(watch: Watch): void {
    const soonest = this.#published + 1;
    if (watch.next === soonest && !this.#isPublishing) {
      watch.state = 'live';
      watch.group.live.add(watch.id);
      this.#liveCount += 1;
    } else if (watch.next < soonest) {
      watch.state = 'behind';
      this.#behind.add(watch);
    } else {
      watch.state = 'waiting';
      this.#waiting.add(watch);
    }
  }
}

/** Returns the position of the first event at or after `revision`. */
function positionOf(events: PackedList<KvEvent>, revision: Revision): number {
  if (events.at(0).kv.modRevision >= revision) return 0;
  let low = 1;
  let high = events.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (events.at(middle).kv.modRevision < revision) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Returns the outcome that delivers the events from position `first` onward. */
function toOutcome(events: PackedList<KvEvent>, first: number, revision: Revision): WatchOutcome {
  const { unpacked, length, bytes } = events;
  if (unpacked.length === length)
    return { kind: 'events', revision, events: first === 0 ? unpacked : unpacked.slice(first) };
  return withLazyArray({ kind: 'events', revision } as const, 'events', {
    length: length - first,
    bytes,
    read: (from, countMax, bytesMax) => events.read(first + from, countMax, bytesMax),
  });
}

/**
 * Copies an event with or without its previous value, as each group requires, and shares the copies among the groups.
 */
class EventCopies {
  readonly #event: StoredEvent;
  #plain: KvEvent | undefined;
  #withPrev: KvEvent | undefined;
  bytes = 0;
  /** The number of key-value pairs that were copied. */
  count = 0;

  constructor(event: StoredEvent) {
    this.#event = event;
  }

  for({ prevKv }: WatchGroup): KvEvent {
    if (this.#plain === undefined) {
      this.#plain = { kind: this.#event.kind, kv: this.#event.kv };
      this.bytes += sizeOf(this.#plain.kv);
      this.count += 1;
    }
    if (!prevKv) return this.#plain;
    if (this.#withPrev === undefined) {
      const { prev } = this.#event;
      this.#withPrev = prev === undefined ? this.#plain : { ...this.#plain, prev };
      this.bytes += prev === undefined ? 0 : sizeOf(prev);
      this.count += Number(prev !== undefined);
    }
    return this.#withPrev;
  }
}

function sizeOf({ key, value }: KeyValue): number {
  return key.length + value.length;
}
