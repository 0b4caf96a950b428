/**
 * Watches. Each is given the events of its range from a revision on: all of them, once, in order, and a revision never in two parts.
 *
 * A watch that has everything is live: it is given events as they are applied. One that begins in the past, was paused, or saw the state replaced by a
 * snapshot, is behind: it reads the history in steps of bounded size, which the caller takes between other work, so that live watches never wait for it.
 * One that begins in the future waits.
 */
import type { KeyValue, KvEvent, Revision } from '../../model/kv.ts';
import type { WatchRequest } from '../../model/store-request.ts';
import type { Keyspace, StoredEvent } from './keyspace.ts';
import type { WatchId, WatchOutput } from './messages.ts';
import { type WatchGroup, WatchGroups } from './watch-groups.ts';

interface Watch {
  readonly id: WatchId;
  readonly group: WatchGroup;
  state: 'live' | 'waiting' | 'behind' | 'paused';
  /** The next revision that it needs, unless it is live. */
  next: Revision;
}

/** What a step of those that are behind costs, in events that are looked at: each watch that is given one, and each piece of a value that is copied. */
const COST_OF_GIVING = 0.25;
const BYTES_COPIED_FOR_ONE = 2_048;

/** A reference to an event takes far less memory than the event. */
const REFERENCES_FOR_ONE = 32;
/** A watch that is given no more events than this at once is never ended for their number. */
const FEW_EVENTS = 1_024;

interface Collected {
  readonly collected: ReadonlyMap<WatchGroup, KvEvent[]>;
  /** Groups with too many events, and the last revision that each has missed. */
  readonly overflowed: ReadonlyMap<WatchGroup, Revision>;
  /** The first revision that was left out. */
  readonly next: Revision;
}

export class Watchers {
  /** The most events that are built at once. A revision cannot be split, so watches that would need more are ended as compacted. */
  eventsMax: number = Number.POSITIVE_INFINITY;
  /** The store as it is at the time: a snapshot replaces it. */
  readonly #keys: () => Keyspace;
  readonly #watches: Map<WatchId, Watch> = new Map();
  readonly #groups: WatchGroups = new WatchGroups();
  readonly #behind: Set<Watch> = new Set();
  readonly #waiting: Set<Watch> = new Set();
  #liveCount = 0;
  #output: WatchOutput[] = [];
  /** Live watches have all events up to this revision. */
  #published: Revision;
  /** Where the next step of those that are behind begins. */
  #cursor: Revision = 0;

  constructor(keys: () => Keyspace) {
    this.#keys = keys;
    this.#published = keys().revision;
  }

  get size(): number {
    return this.#watches.size;
  }

  /** Whether {@link catchUp} has something to do. */
  get isBehind(): boolean {
    return this.#behind.size > 0;
  }

  /** Whether {@link take} has something to give. */
  get hasOutput(): boolean {
    return this.#output.length > 0;
  }

  /** The caller chooses an ID that no open watch has. If the watch is to start in the compacted past, its first output is that it has ended. */
  open(id: WatchId, request: WatchRequest): void {
    const next = request.startRevision === 0 ? this.#published + 1 : request.startRevision;
    const watch: Watch = { id, group: this.#groups.join(request), state: 'paused', next };
    this.#watches.set(id, watch);
    this.#goOn(watch);
  }

  close(id: WatchId): void {
    const watch = this.#watches.get(id);
    if (watch === undefined) return;
    this.#halt(watch);
    this.#watches.delete(id);
    this.#groups.leave(watch.group);
  }

  /** Ends these watches, or all. */
  end(reason: string, watches: readonly WatchId[] = [...this.#watches.keys()]): void {
    for (const id of watches) this.close(id);
    if (watches.length > 0) this.#output.push({ watches, outcome: { kind: 'ended', reason } });
  }

  /** For a client that does not read: nothing is collected for it until {@link resume}. */
  pause(id: WatchId): void {
    const watch = this.#watches.get(id);
    if (watch !== undefined) this.#halt(watch);
  }

  resume(id: WatchId): void {
    const watch = this.#watches.get(id);
    if (watch?.state === 'paused') this.#goOn(watch);
  }

  /** The watch has all events up to this revision; undefined if there is no such watch. */
  progressOf(id: WatchId): Revision | undefined {
    const watch = this.#watches.get(id);
    if (watch === undefined) return undefined;
    return watch.state === 'live' ? this.#published : Math.min(this.#published, watch.next - 1);
  }

  /** What happened since the last call, in order. */
  take(): WatchOutput[] {
    const output = this.#output;
    this.#output = [];
    return output;
  }

  /** Entries were applied: live watches are given what they did. */
  publish(): void {
    const { revision } = this.#keys();
    const from = this.#published + 1;
    this.#published = revision;
    if (revision < from) return;
    const begun = [...this.#waiting].filter(({ next }) => next <= revision);
    if (this.#liveCount + begun.length === 0) return;
    const begunGroups = new Set(begun.map(({ group }) => group));
    const isWanted = (group: WatchGroup): boolean => group.live.size > 0 || begunGroups.has(group);
    const { collected, overflowed } = this.#collect(from, Number.POSITIVE_INFINITY, isWanted);
    for (const [{ live }, events] of collected)
      if (live.size > 0) this.#output.push({ watches: [...live], outcome: { kind: 'events', revision, events } });
    this.#giveRest(begun, collected, revision);
    for (const watch of begun) this.#moveTo(watch, revision + 1);
    for (const [group, missed] of overflowed) this.#endAsCompacted([...group.live], missed + 1);
  }

  /** The state was replaced by a snapshot: what lies between is in its history, or compacted. */
  onReplaced(): void {
    const from = this.#published + 1;
    this.#published = this.#keys().revision;
    for (const watch of this.#watches.values())
      if (watch.state === 'live' || watch.state === 'waiting')
        this.#moveTo(watch, watch.state === 'live' ? from : watch.next);
  }

  /** One step for those that are behind: reads and gives about `countMax` events, and whole revisions. */
  catchUp(countMax: number): void {
    const keys = this.#keys();
    const from = this.#startOfStep(keys);
    if (from === undefined) return;
    const due = [...this.#behind].filter((watch) => watch.next >= from);
    const takers = new Map<WatchGroup, number>();
    for (const { group } of due) takers.set(group, (takers.get(group) ?? 0) + 1);
    const costOf = (group: WatchGroup): number => (takers.get(group) ?? 0) * COST_OF_GIVING;
    const { collected, overflowed, next } = this.#collect(from, countMax, (group) => takers.has(group), costOf);
    this.#cursor = next;
    const given = due.filter((watch) => watch.next < next);
    this.#giveRest(given, collected, next - 1);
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

  /** Ends watches whose history is gone. Each of the others gets its turn: a step goes on where the last one ended, and then begins again with the oldest. */
  #startOfStep(keys: Keyspace): Revision | undefined {
    const kept = Math.max(keys.compacted, keys.eventsFrom);
    let [first, further] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY];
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

  /** Events from a revision on, for each group that wants some. */
  #collect(
    from: Revision,
    countMax: number,
    isWanted: (group: WatchGroup) => boolean,
    costOf: (group: WatchGroup) => number = () => 0,
  ): Collected {
    const collected = new Map<WatchGroup, KvEvent[]>();
    const overflowed = new Map<WatchGroup, Revision>();
    const budget = { left: countMax };
    let built = 0;
    const next = this.#keys().visitEvents(from, budget, (event) => {
      const copies = new Copies(event);
      this.#groups.visit(event.key, (group) => {
        if (!isWanted(group) || group.without.includes(event.kind)) return;
        const events = collected.get(group);
        if (overflowed.has(group) || (built >= this.eventsMax && (events?.length ?? 0) >= FEW_EVENTS)) {
          overflowed.set(group, event.revision);
          collected.delete(group);
          return;
        }
        const copy = copies.for(group);
        built += 1 / REFERENCES_FOR_ONE;
        if (events === undefined) collected.set(group, [copy]);
        else events.push(copy);
        budget.left -= costOf(group);
      });
      built += copies.count;
      budget.left -= copies.bytes / BYTES_COPIED_FOR_ONE;
    });
    return { collected, overflowed, next };
  }

  /** Gives each of these watches what it needs of the events that were collected for its group. */
  #giveRest(
    watches: readonly Watch[],
    collected: ReadonlyMap<WatchGroup, readonly KvEvent[]>,
    revision: Revision,
  ): void {
    const sharing = new Map<WatchGroup, Map<Revision, WatchId[]>>();
    for (const { id, group, next } of watches) {
      if (!collected.has(group)) continue;
      const ofGroup = sharing.get(group) ?? new Map<Revision, WatchId[]>();
      sharing.set(group, ofGroup);
      const ids = ofGroup.get(next);
      if (ids === undefined) ofGroup.set(next, [id]);
      else ids.push(id);
    }
    for (const [group, ofGroup] of sharing) {
      const all = collected.get(group) ?? [];
      for (const [next, ids] of ofGroup) {
        const events =
          next <= (all[0] as KvEvent).kv.modRevision ? all : all.filter(({ kv }) => kv.modRevision >= next);
        if (events.length > 0) this.#output.push({ watches: ids, outcome: { kind: 'events', revision, events } });
      }
    }
  }

  #halt(watch: Watch): void {
    if (watch.state === 'live') {
      watch.next = this.#published + 1;
      watch.group.live.delete(watch.id);
      this.#liveCount -= 1;
    }
    this.#behind.delete(watch);
    this.#waiting.delete(watch);
    watch.state = 'paused';
  }

  #moveTo(watch: Watch, next: Revision): void {
    this.#halt(watch);
    watch.next = next;
    this.#goOn(watch);
  }

  #goOn(watch: Watch): void {
    const soonest = this.#published + 1;
    if (watch.next === soonest) {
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

/** One event as the groups want it, copied once for all of them. */
class Copies {
  readonly #event: StoredEvent;
  #plain: KvEvent | undefined;
  #withPrev: KvEvent | undefined;
  bytes = 0;
  /** Key-value pairs that were copied. */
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
