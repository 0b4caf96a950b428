/**
 * Keeps the calls from one sender to one entity in order, although many are in flight at once.
 *
 * The requests carry the lane's number. Once the owner has asked for one of them to be sent again, it turns away all
 * others with that number. The lane then takes a new number, and sends a call only when no earlier one is still in
 * flight under an old number.
 */
import { backoffMs } from '../../base/backoff.ts';
import type { Timer } from '../../model/ports/timers.ts';
import { LAST_REPLIES_MS } from './messages.ts';
import type { CallContext, OutgoingCall } from './outgoing-call.ts';
import type { Place } from '../placement.ts';

const RETRY_MS_MIN = 5;
const RETRY_MS_MAX = 250;

export interface LaneContext extends CallContext {
  readonly caller: { nextLaneNumber(): number };
}

export class CallLane {
  /** Why the calls that are not in flight are waiting. */
  reason: string | undefined;
  readonly #runtime: LaneContext;
  readonly #entity: string;
  readonly #calls: Set<OutgoingCall> = new Set();
  #place: Place | undefined;
  #number = 0;
  /** Whether all calls are in flight under the current number. */
  #isClear = false;
  #retries = 0;
  #retryTimer: Timer | undefined;
  #moveTimer: Timer | undefined;

  constructor(runtime: LaneContext, entity: string) {
    this.#runtime = runtime;
    this.#entity = entity;
  }

  get size(): number {
    return this.#calls.size;
  }

  get isLocal(): boolean {
    return this.#place?.owner === this.#runtime.placement.self;
  }

  add(call: OutgoingCall): void {
    this.#calls.add(call);
    if (this.#isClear) call.send(this.#place as Place, this.#number);
    else if (this.#calls.size === 1) this.advance();
  }

  remove(call: OutgoingCall): void {
    this.#calls.delete(call);
    if (this.#calls.size === 0) {
      this.#retryTimer?.cancel();
      this.#moveTimer?.cancel();
    } else if (this.#isClear) this.#retries = 0;
    else this.#advanceAfter(0);
  }

  /** Called when a call that was sent under `number` must be sent again. */
  onRetry(number: number, reason: string): void {
    this.#isClear = false;
    if (number !== this.#number) return this.#advanceAfter(0);
    this.reason = reason;
    this.#number = this.#runtime.caller.nextLaneNumber();
    this.#advanceAfter(backoffMs(this.#retries++, RETRY_MS_MIN, RETRY_MS_MAX));
  }

  /** Sends the calls that may be sent to the current owner. */
  advance(): void {
    this.#retryTimer?.cancel();
    this.#retryTimer = undefined;
    const place = this.#runtime.admission.mayCall ? this.#runtime.placement.placeOf(this.#entity) : undefined;
    this.#isClear = place !== undefined;
    if (place === undefined || this.#calls.size === 0) return;
    if (place.epoch !== this.#place?.epoch || place.owner !== this.#place.owner) this.#moveTo(place);
    for (const call of this.#calls) {
      if (!call.mayBeSent) continue;
      if (call.sentUnder === undefined) call.send(place, this.#number);
      else if (call.sentUnder !== this.#number) this.#isClear = false;
      if (!this.#isClear) return;
    }
  }

  #moveTo(place: Place): void {
    const isFirst = this.#place === undefined;
    const number = this.#runtime.caller.nextLaneNumber();
    this.#place = place;
    this.#number = number;
    this.#retries = 0;
    if (isFirst) return;
    this.#moveTimer?.cancel();
    this.#moveTimer = this.#runtime.timers.after(LAST_REPLIES_MS, () => {
      for (const call of this.#calls) if ((call.sentUnder ?? number) < number) call.cancelAttempt();
      this.advance();
    });
  }

  #advanceAfter(ms: number): void {
    this.#retryTimer ??= this.#runtime.timers.after(ms, () => this.advance());
  }
}
