/** Handles individual Serf messages, and Serf's part of a push/pull (serf-wire.md 13, 14). */
import { unreachable } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import {
  decodeSerfMessage,
  encodeSerfMessage,
  QUERY_FLAG_NO_BROADCAST,
  type UserEvent,
} from '../../wire/serf/messages.ts';
import { decodePushPull, encodePushPull } from '../../wire/serf/push-pull.ts';
import type { LamportTimes } from '../../wire/serf/snapshot-file.ts';
import type { PendingQueries } from './pending-queries.ts';
import type { Broadcasts } from './broadcasts.ts';
import { type ExchangeDependencies, localState, mergeState, restoreTimes } from './exchange.ts';
import type { SendDirect } from './query-handler.ts';

const TOO_OLD_REPORT_INTERVAL_MS = 60_000;

/**
 * What to do with the user events in a peer's state. A newcomer skips them. An established member also joins the nodes
 * that it discovers, and skips their events only if it has not been gossiping with them.
 */
export type OldEvents = 'deliver' | 'skip' | 'skipIfStranger';

export interface MessageHandlerHost extends ExchangeDependencies {
  readonly selfName: string;
  readonly pendingQueries: PendingQueries;
  readonly broadcasts: Broadcasts;
  /** Returns true if this node is not leaving, in which case a leave intent for it is wrong. */
  isStaying(): boolean;
  deliverEvent(event: UserEvent): void;
  reportTooOld(buffer: 'event' | 'query'): void;
}

/** Serf sends its messages in datagrams, so a longer one that arrives over TCP is invalid. */
const MESSAGE_BYTES_MAX: number = 64 * 1024;

export class MessageHandler {
  readonly #host: MessageHandlerHost;
  readonly #reportedAt = { event: Number.NEGATIVE_INFINITY, query: Number.NEGATIVE_INFINITY };
  hasMergedState = false;

  constructor(host: MessageHandlerHost) {
    this.#host = host;
  }

  /** Returns false if the message is unusable. */
  onMessage(bytes: Uint8Array, now: MonotonicMs, send: SendDirect): boolean {
    const { pendingQueries, broadcasts, memberRecords, queries, userEvents } = this.#host;
    if (bytes.length > MESSAGE_BYTES_MAX) return false;
    const message = decodeSerfMessage(bytes);
    switch (message.kind) {
      case 'joinIntent':
        if (memberRecords.onJoinIntent(message.node, message.lamportTime, now)) broadcasts.add('intent', bytes);
        return true;
      case 'leaveIntent': {
        const isStaying = message.node === this.#host.selfName && this.#host.isStaying();
        const verdict = memberRecords.onLeaveIntent(message, isStaying, now);
        if (verdict === 'refute') this.announceJoin(now);
        if (verdict === 'news') broadcasts.add('intent', bytes);
        return true;
      }
      case 'userEvent': {
        const result = userEvents.onEvent(message.lamportTime, message);
        if (result === 'tooOld') this.#onTooOld('event', now);
        if (result !== 'new') return true;
        broadcasts.add('event', bytes);
        this.#host.deliverEvent(message);
        return true;
      }
      case 'query': {
        const result = queries.onQuery(message, now, send);
        if (result === 'tooOld') this.#onTooOld('query', now);
        if (result === 'new' && (message.flags & QUERY_FLAG_NO_BROADCAST) === 0) broadcasts.add('query', bytes);
        return true;
      }
      case 'queryResponse':
        // A duplicate or late response is not an error.
        pendingQueries.onResponse(message);
        return true;
      case 'relay':
        return queries.onRelay(message, send);
      case 'undecodable':
        return false;
      default:
        return unreachable(message);
    }
  }

  /** Returns Serf's encoded state for a push/pull. */
  localState(): Uint8Array {
    return encodePushPull(localState(this.#host));
  }

  /** Merges the peer's state from a push/pull. Returns false if it cannot be decoded. */
  onRemoteState(bytes: Uint8Array, oldEvents: OldEvents, now: MonotonicMs): boolean {
    const state = decodePushPull(bytes);
    if (state.kind !== 'pushPull') return false;
    const { selfName, deliverEvent } = this.#host;
    const isStaying = this.#host.isStaying();
    const refute = (): void => this.announceJoin(now);
    const isStranger = !this.hasMergedState || !state.statusTimes.has(selfName);
    const skipOldEvents = oldEvents === 'skip' || (oldEvents === 'skipIfStranger' && isStranger);
    this.hasMergedState = true;
    mergeState(this.#host, state, { selfName, isStaying, skipOldEvents, refute, deliverEvent }, now);
    return true;
  }

  /** Restores the clocks from an earlier run. */
  restore(times: LamportTimes | undefined): void {
    restoreTimes(this.#host, times);
  }

  /** Broadcasts a join intent for this node, either after a join or to refute a leave intent (serf-wire.md 14.3). */
  announceJoin(now: MonotonicMs): void {
    const { broadcasts, memberRecords, selfName: node } = this.#host;
    const lamportTime = memberRecords.clock.time;
    memberRecords.onJoinIntent(node, lamportTime, now);
    broadcasts.add('intent', encodeSerfMessage({ kind: 'joinIntent', lamportTime, node }));
  }

  #onTooOld(buffer: 'event' | 'query', now: MonotonicMs): void {
    if (now - this.#reportedAt[buffer] < TOO_OLD_REPORT_INTERVAL_MS) return;
    this.#reportedAt[buffer] = now;
    this.#host.reportTooOld(buffer);
  }
}
