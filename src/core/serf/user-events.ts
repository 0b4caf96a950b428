/** Deduplicates user events from all nodes, so that each is handled and rebroadcast once (serf-wire.md 15). */
import { binaryText, EMPTY_BYTES, utf8 } from '../../base/bytes.ts';
import { encodeSerfMessage, type UserEvent } from '../../wire/serf/messages.ts';
import type { EventSlot, RecentEvent } from '../../wire/serf/push-pull.ts';
import type { SerfConfig } from './config.ts';
import { LamportClock } from './lamport-clock.ts';
import { RecentRing, type RememberResult } from './recent-ring.ts';

/** Every push/pull carries the recent events, and must stay within its limits on bytes and items. */
const RECENT_BYTES_MAX: number = 8 * 1024 * 1024;
const EVENT_OVERHEAD_BYTES = 128;

export class UserEvents {
  readonly clock: LamportClock = new LamportClock();
  readonly #config: SerfConfig;
  readonly #recent: RecentRing<RecentEvent>;

  constructor(config: SerfConfig) {
    this.#config = config;
    this.#recent = new RecentRing<RecentEvent>({
      times: config.recentEventTimes,
      bytesMax: RECENT_BYTES_MAX,
      bytesOf: (event) => sizeOf(event) + EVENT_OVERHEAD_BYTES,
      keyOf: ({ name, payload }) => `${name.length} ${name}${binaryText(payload ?? EMPTY_BYTES)}`,
    });
  }

  /** Returns `new` if the event should be delivered and rebroadcast. */
  onEvent(lamportTime: number, event: RecentEvent): RememberResult | 'tooLarge' {
    this.clock.witness(lamportTime);
    if (sizeOf(event) > this.#config.userEventBytesMax) return 'tooLarge';
    // Copy the payload, because the ring outlives the packet.
    const kept = { name: event.name, payload: event.payload?.slice() };
    return this.#recent.remember(lamportTime, this.clock.time, kept);
  }

  /** Creates a local event and marks it as seen. Returns an error message if the event is rejected. */
  create(
    name: string,
    payload: Uint8Array,
    coalesce: boolean,
  ): { readonly event: UserEvent; readonly bytes: Uint8Array } | string {
    const { userEventSendBytesMax: limit } = this.#config;
    if (name === '') return 'a user event must have a name';
    const plain = utf8(name).length + payload.length;
    // These messages match Serf's, because its clients may depend on them.
    if (plain > limit) return `user event exceeds configured limit of ${limit} bytes before encoding`;
    const lamportTime = this.clock.time;
    const event: UserEvent = { kind: 'userEvent', lamportTime, name, payload, coalesce };
    const bytes = encodeSerfMessage(event);
    if (bytes.length > limit) return `encoded user event exceeds configured limit of ${limit} bytes after encoding`;
    this.clock.increment();
    this.onEvent(lamportTime, event);
    return { event, bytes };
  }

  /**
   * Ignores events before `lamportTime`, so that a node that has just joined does not replay old events (serf-wire.md
   * 15.4).
   */
  forgetBefore(lamportTime: number): void {
    this.#recent.forgetBefore(lamportTime);
  }

  /** Returns the recent events for a push/pull. */
  slots(): EventSlot[] {
    return this.#recent.filled().map((slot) => ({ lamportTime: slot.lamportTime, events: slot.items }));
  }

  check(): void {
    this.#recent.check();
  }
}

function sizeOf({ name, payload }: RecentEvent): number {
  return utf8(name).length + (payload?.length ?? 0);
}
