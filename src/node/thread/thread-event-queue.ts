/**
 * The queue of messages from a node's thread to its application. If a slow application lets the queue reach its limit,
 * the oldest events and log lines are dropped and counted. Other messages, such as responses, are never dropped.
 */
import { compactBytes } from '../../base/bytes.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import { type FromThread, WORD_TAKEN, WORD_WAITS } from './thread-messages.ts';

/** The maximum total weight (see `weightOf`) of messages that have been sent but not received yet. */
const IN_FLIGHT_MAX = 1_000;
/**
 * The maximum total weight of queued messages. It matches the number of events that streams buffer for a slow
 * subscriber.
 */
const WAITING_MAX = 10_000;
/** The weight that remains in the queue after messages have been dropped. */
const WAITING_AFTER_DROP = 9_000;
/** An event's weight increases by one for each group of this many shards that it lists. */
const SHARDS_PER_UNIT = 64;

export class ThreadEventQueue {
  readonly #words: Int32Array;
  readonly #post: (notice: FromThread) => void;
  #waiting: FromThread[] = [];
  #waitingWeight = 0;
  #postedWeight = 0;
  #events = 0;
  #droppedEvents = 0;
  #droppedUpTo = 0;
  #droppedLines = 0;

  constructor(words: SharedArrayBuffer, post: (notice: FromThread) => void) {
    this.#words = new Int32Array(words);
    this.#post = post;
  }

  /** The sequence number of the latest event. */
  get seq(): number {
    return this.#events;
  }

  sendEvent(event: NodeEvent): void {
    this.#events += 1;
    this.send({ kind: 'event', seq: this.#events, event: compacted(event) });
  }

  send(notice: FromThread): void {
    if (this.#waiting.length === 0 && this.#hasCapacity) {
      this.#postNow(notice);
      return;
    }
    this.#waiting.push(notice);
    this.#waitingWeight += weightOf(notice);
    if (this.#waitingWeight > WAITING_MAX) this.#dropOldest();
    Atomics.store(this.#words, WORD_WAITS, 1);
    // The application may have received the last message just before `WORD_WAITS` was set.
    if (this.#hasCapacity) this.flush();
  }

  /** Removes messages that are no longer needed from the queue, and returns them. */
  withdraw(isObsolete: (notice: FromThread) => boolean): FromThread[] {
    const obsolete = this.#waiting.filter(isObsolete);
    if (obsolete.length === 0) return obsolete;
    this.#waiting = this.#waiting.filter((notice) => !obsolete.includes(notice));
    for (const notice of obsolete) this.#waitingWeight -= weightOf(notice);
    return obsolete;
  }

  /** Sends queued messages once the application has caught up. */
  flush(): void {
    this.#reportDropped();
    while (this.#hasCapacity) {
      const notice = this.#waiting.shift();
      if (notice === undefined) return;
      this.#waitingWeight -= weightOf(notice);
      this.#postNow(notice);
    }
    Atomics.store(this.#words, WORD_WAITS, 1);
  }

  get #hasCapacity(): boolean {
    return ((this.#postedWeight - Atomics.load(this.#words, WORD_TAKEN)) | 0) < IN_FLIGHT_MAX;
  }

  #postNow(notice: FromThread): void {
    this.#postedWeight = (this.#postedWeight + weightOf(notice)) | 0;
    this.#post(notice);
  }

  /** Drops the oldest messages in bulk, because each pass scans the whole queue. */
  #dropOldest(): void {
    this.#waiting = this.#waiting.filter((notice) => {
      if (this.#waitingWeight <= WAITING_AFTER_DROP || !isDroppable(notice)) return true;
      this.#waitingWeight -= weightOf(notice);
      if (notice.kind === 'event') {
        this.#droppedEvents += 1;
        this.#droppedUpTo = notice.seq;
      } else this.#droppedLines += 1;
      return false;
    });
  }

  #reportDropped(): void {
    if (this.#droppedEvents > 0) {
      const event: NodeEvent = { kind: 'eventsForgotten', count: this.#droppedEvents };
      this.#postNow({ kind: 'event', seq: this.#droppedUpTo, event });
    }
    if (this.#droppedLines > 0) {
      const fields = { count: this.#droppedLines };
      this.#postNow({ kind: 'log', components: [], level: 'warn', event: 'linesForgotten', fields });
    }
    this.#droppedEvents = 0;
    this.#droppedLines = 0;
  }
}

/**
 * The application's end of the queue. It counts the received messages, and requests more if the sender is waiting for
 * capacity.
 */
export class ThreadEventReader {
  readonly #words: Int32Array;
  readonly #requestMore: () => void;

  constructor(words: SharedArrayBuffer, requestMore: () => void) {
    this.#words = new Int32Array(words);
    this.#requestMore = requestMore;
  }

  taken(notice: FromThread): void {
    Atomics.add(this.#words, WORD_TAKEN, weightOf(notice));
    if (Atomics.load(this.#words, WORD_WAITS) === 0) return;
    Atomics.store(this.#words, WORD_WAITS, 0);
    this.#requestMore();
  }
}

/** The final `stopped` event is never dropped. */
function isDroppable(notice: FromThread): boolean {
  return notice.kind === 'log' || (notice.kind === 'event' && notice.event.kind !== 'stopped');
}

function weightOf(notice: FromThread): number {
  return 1 + Math.floor(shardsIn(notice) / SHARDS_PER_UNIT);
}

function shardsIn(notice: FromThread): number {
  if (notice.kind === 'release' || notice.kind === 'acquire') return notice.call.shards.length;
  if (notice.kind !== 'event') return 0;
  const { event } = notice;
  if (event.kind === 'shardsReleasing' || event.kind === 'shardsStarted') return event.shards.length;
  return event.kind === 'shardMapChanged' ? event.map.shardCount : 0;
}

function compacted(event: NodeEvent): NodeEvent {
  return 'payload' in event ? { ...event, payload: compactBytes(event.payload) } : event;
}
