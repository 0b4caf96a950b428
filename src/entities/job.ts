/** A request on its owner's side, from its arrival until its reply, and the connection that it came from. */
import type { Histogram } from '../base/histogram.ts';
import type { Timers } from '../model/ports/timers.ts';
import type { Mailbox } from './mailbox.ts';
import { EXPIRED, OUT_OF_ORDER, type Reply, type Request } from './messages.ts';

/** A postponed call continues this long before its deadline, or after half of its time if that is later. */
const WAIT_MARGIN_MS = 1_000;
const BROKEN_LANES_MAX = 20_000;
const POSTPONED: Reply = { kind: 'postponed', payload: '' };

/** The lanes of one connection in which a call must be sent again, so that the later calls must not run (lane.ts). */
export class BrokenLanes {
  #recent: Set<number> = new Set();
  #older: Set<number> = new Set();

  has(lane: number): boolean {
    return this.#recent.has(lane) || this.#older.has(lane);
  }

  add(lane: number): void {
    if (this.#recent.size === BROKEN_LANES_MAX) [this.#older, this.#recent] = [this.#recent, new Set()];
    this.#recent.add(lane);
  }
}

export class Job {
  readonly request: Request;
  /** The deadline, and the time at which a postponed call continues, on the monotonic clock. */
  readonly until: number;
  readonly waitUntil: number;
  /** See `Request.round`. */
  round: number;
  hasJournal = false;
  hasEnded = false;
  isCanceled = false;
  mailbox: Mailbox | undefined;
  /** Lets the shard move. It is set from the start of the method until the reply. */
  endHold: (() => void) | undefined;
  /** Receives the time until the reply, unless the call is postponed or must be sent again. */
  durations: Histogram | undefined;
  readonly #timers: Timers;
  readonly #broken: BrokenLanes;
  readonly #send: (reply: Reply) => void;

  constructor(request: Request, timers: Timers, broken: BrokenLanes, send: (reply: Reply) => void) {
    this.request = request;
    this.until = timers.now() + request.timeoutMs;
    this.waitUntil = this.until - Math.min(WAIT_MARGIN_MS, request.timeoutMs / 2);
    this.round = request.round ?? 0;
    this.#timers = timers;
    this.#broken = broken;
    this.#send = send;
  }

  get isOutOfOrder(): boolean {
    return this.#broken.has(this.request.lane ?? 0);
  }

  reply(reply: Reply): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    const { lane, timeoutMs } = this.request;
    const isRetried = (reply.kind === 'retry' || reply.kind === 'unknown') && reply !== EXPIRED;
    if (!isRetried) this.durations?.observe((this.#timers.now() - this.until + timeoutMs) / 1_000);
    if (!this.isCanceled) this.#send(reply);
    if (isRetried && !this.isCanceled && lane && !this.isOutOfOrder) {
      this.#broken.add(lane);
      this.mailbox?.reject({ ...OUT_OF_ORDER, payload: reply.payload }, (job) => job.isOutOfOrder);
    }
    this.endHold?.();
  }

  onPostponed(): void {
    this.round += 1;
    this.durations = undefined;
    this.endHold?.();
    if (this.request.lastFailure === 'owner' && !this.isCanceled) this.#send(POSTPONED);
  }

  /** Called when nobody waits for the reply any longer. A method that has started still finishes. */
  cancel(): void {
    this.isCanceled = true;
    if (!this.hasEnded) this.mailbox?.remove(this);
  }
}
