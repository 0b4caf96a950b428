/**
 * Serf's three broadcast queues. Intents are sent first, then queries, and then user events (serf-wire.md 10.2, 14.6).
 */
import type { SerfConfig } from './config.ts';
import { type BroadcastOptions, BroadcastQueue } from '../swim/swim.ts';

export type BroadcastKind = 'intent' | 'query' | 'event';

/**
 * The size of the type bytes and headers around a message in a packet. A message that is too large to leave room for
 * them would never fit in a packet, and would stay queued forever.
 */
const PACKET_OVERHEAD = 64;

export class Broadcasts {
  readonly #messageBytesMax: number;
  readonly #queues: Readonly<Record<BroadcastKind, BroadcastQueue>>;

  constructor(config: SerfConfig, onAdded: (bytes: Uint8Array, options: BroadcastOptions) => void) {
    // `QueueWatch` prunes the queues only periodically, whereas this limit always applies.
    const entriesMax = Math.max(config.queueEntriesMax, 2 * config.membersMax, config.queueEntriesMin);
    const limits = {
      onAdded,
      retransmitMult: config.swim.retransmitMult,
      entriesMax: config.queueEntriesMin === 0 ? config.queueEntriesMax : entriesMax,
    };
    this.#messageBytesMax = config.swim.packetBytesMax - PACKET_OVERHEAD;
    this.#queues = {
      intent: new BroadcastQueue(limits),
      query: new BroadcastQueue(limits),
      event: new BroadcastQueue(limits),
    };
  }

  get size(): number {
    return this.#queues.intent.size + this.#queues.query.size + this.#queues.event.size;
  }

  get queued(): { readonly intentsQueued: number; readonly eventsQueued: number; readonly queriesQueued: number } {
    const { intent, event, query } = this.#queues;
    return { intentsQueued: intent.size, eventsQueued: event.size, queriesQueued: query.size };
  }

  depth(kind: BroadcastKind): number {
    return this.#queues[kind].size;
  }

  /** The number of entries that were dropped because their queue was too long. */
  get pruned(): number {
    return Object.values(this.#queues).reduce((sum, queue) => sum + queue.pruned, 0);
  }

  /**
   * Drops entries until `entriesMax` are left, starting with the most transmitted, then the shortest, and then the
   * oldest. Returns the number dropped.
   */
  prune(kind: BroadcastKind, entriesMax: number): number {
    const before = this.#queues[kind].pruned;
    this.#queues[kind].prune(entriesMax);
    return this.#queues[kind].pruned - before;
  }

  /** Queues a copy of `message`, unless it is too large for any packet. */
  add(kind: BroadcastKind, message: Uint8Array, options?: BroadcastOptions): void {
    if (message.length <= this.#messageBytesMax) this.#queues[kind].add(message.slice(), options);
  }

  /** Returns messages to fill a packet. `memberCount` includes members of every status. */
  take(overheadBytes: number, bytesMax: number, memberCount: number): Uint8Array[] {
    const taken: Uint8Array[] = [];
    let free = bytesMax;
    for (const kind of ['intent', 'query', 'event'] as const) {
      for (const message of this.#queues[kind].take(overheadBytes, free, memberCount)) {
        taken.push(message);
        free -= message.length + overheadBytes;
      }
    }
    return taken;
  }

  check(): void {
    for (const queue of Object.values(this.#queues)) queue.check();
  }
}
