/**
 * How this node leaves, and how it forces a failed one to leave. serf-wire.md 14.7.
 *
 *   staying --leave--> announcing --intent sent or 5 s--> departing --dead(self) sent--> lingering --0.1 s--> gone
 *
 * The leave intent is sent before SWIM's `dead` message: the other way round, peers would see a failure until the intent reaches them.
 *
 * Gossip needs up to a second for each of the two. So in all but large clusters this node also sends both directly to every member, 0.1 s apart.
 */
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { RequestId } from '../../model/ids.ts';
import { encodeSerfMessage, type LeaveIntent } from '../../wire/serf/messages.ts';
import type { Broadcasts } from './broadcasts.ts';
import type { SerfConfig } from './config.ts';
import { isPresent, type MemberRecord, type MemberRecords } from './member-records.ts';
import type { SerfInput, SerfOutcome } from './messages.ts';
import type { SendDirect } from './query-handler.ts';

/** With more present members, only gossip spreads a leave. */
const DIRECT_MEMBERS_MAX = 256;
/** The intent's head start, in which members that missed the direct message hear it from others. */
const DIRECT_ANNOUNCE_MS = 100;
/** A member that is still `leaving` after this long is asked to confirm it. */
const CONFIRM_AFTER_MS = 2_000;

export type Stage = 'staying' | 'announcing' | 'departing' | 'lingering' | 'gone';

export interface LeaveStagesOptions {
  readonly config: SerfConfig;
  readonly memberRecords: MemberRecords;
  readonly broadcasts: Broadcasts;
  readonly reply: (requestId: RequestId, outcome: SerfOutcome) => void;
  /** Has SWIM spread that this node is gone; afterwards `onGossipLeft` must be called. */
  readonly leaveGossip: (delivery: { readonly isDirect: boolean }, now: MonotonicMs) => void;
  readonly send: SendDirect;
}

/** A stage of our own leave, or a `forceLeave` request whose intent is being spread. */
type Deadline = 'announce' | 'linger' | RequestId;

export class LeaveStages {
  readonly #options: LeaveStagesOptions;
  readonly #deadlines: DeadlineHeap<Deadline> = new DeadlineHeap();
  readonly #requests: RequestId[] = [];
  #stage: Stage = 'staying';
  /** Our leave intent was sent its full number of times, or `broadcastTimeoutMs` is over. */
  #isAnnounced = false;
  /** Our encoded leave intent, if it is sent directly. */
  #directIntent: Uint8Array | undefined;

  constructor(options: LeaveStagesOptions) {
    this.#options = options;
  }

  get stage(): Stage {
    return this.#stage;
  }

  nextDeadline(): MonotonicMs {
    const [since = Number.POSITIVE_INFINITY] = this.#options.memberRecords.leavingSince.values();
    return Math.min(this.#deadlines.next(), since + CONFIRM_AFTER_MS);
  }

  tick(now: MonotonicMs): void {
    this.#confirmLeaves(now);
    for (let due = this.#deadlines.popDue(now); due !== undefined; due = this.#deadlines.popDue(now)) {
      if (due === 'announce') this.#isAnnounced = true;
      else if (due === 'linger') this.#finish();
      else this.#options.reply(due, { kind: 'done' });
    }
  }

  leave(requestId: RequestId, now: MonotonicMs): void {
    const { config, memberRecords, broadcasts } = this.#options;
    this.#requests.push(requestId);
    const hasStarted = memberRecords.get(config.swim.name) !== undefined;
    if (!hasStarted || this.#stage === 'gone') this.#finish();
    if (this.#stage !== 'staying') return;
    this.#stage = 'announcing';
    const intent = this.#leaveIntent({ node: config.swim.name, prune: false }, now);
    if (!this.#hasCompany()) {
      this.#isAnnounced = true;
      return;
    }
    const message = encodeSerfMessage(intent);
    if (this.#others().length <= DIRECT_MEMBERS_MAX) this.#directIntent = message;
    const limitMs = this.#directIntent === undefined ? Number.POSITIVE_INFINITY : DIRECT_ANNOUNCE_MS;
    this.#deadlines.set('announce', now + Math.min(config.broadcastTimeoutMs, limitMs));
    const onFinished = (): void => {
      this.#isAnnounced = true;
    };
    broadcasts.add('intent', message, { onFinished });
    this.#sendIntentDirectly();
  }

  /** Goes on to `departing` after the announcement. Not done in `onFinished`: that is called inside a step of SWIM. */
  settle(now: MonotonicMs): void {
    if (this.#stage !== 'announcing' || (!this.#isAnnounced && this.#hasCompany())) return;
    this.#stage = 'departing';
    this.#deadlines.delete('announce');
    this.#sendIntentDirectly();
    this.#options.leaveGossip({ isDirect: this.#directIntent !== undefined }, now);
  }

  onGossipLeft(now: MonotonicMs): void {
    this.#stage = 'lingering';
    if (this.#hasCompany()) this.#deadlines.set('linger', now + this.#options.config.leavePropagateDelayMs);
    else this.#finish();
  }

  forceLeave(input: SerfInput & { readonly kind: 'forceLeave' }, now: MonotonicMs): void {
    const { config, broadcasts, reply } = this.#options;
    const { requestId, node, prune } = input;
    if (node === config.swim.name) {
      reply(requestId, { kind: 'refused', reason: 'a node cannot force itself to leave: use leave instead' });
      return;
    }
    const intent = this.#leaveIntent({ node, prune }, now);
    if (!this.#hasCompany()) {
      reply(requestId, { kind: 'done' });
      return;
    }
    this.#deadlines.set(requestId, now + config.broadcastTimeoutMs);
    const onFinished = (): void => {
      if (this.#deadlines.delete(requestId)) reply(requestId, { kind: 'done' });
    };
    broadcasts.add('intent', encodeSerfMessage(intent), { onFinished });
  }

  /**
   * A node that restarts right after its leave can be overtaken by old news of that leave, which may never reach the node itself. It refutes a newer
   * intent. All members send the same time, so a node that really is leaving spreads it only once.
   */
  #confirmLeaves(now: MonotonicMs): void {
    const { config, memberRecords, send } = this.#options;
    for (const [node, since] of memberRecords.leavingSince) {
      if (now < since + CONFIRM_AFTER_MS) return;
      memberRecords.leavingSince.delete(node);
      const record = memberRecords.get(node);
      if (record?.status !== 'leaving' || node === config.swim.name) continue;
      const lamportTime = record.statusTime + 1;
      send(record.address, encodeSerfMessage({ kind: 'leaveIntent', lamportTime, node, prune: false }));
    }
  }

  #sendIntentDirectly(): void {
    const message = this.#directIntent;
    if (message !== undefined) for (const { address } of this.#others()) this.#options.send(address, message);
  }

  #others(): MemberRecord[] {
    const { config, memberRecords } = this.#options;
    return [...memberRecords.records()].filter((record) => isPresent(record) && record.name !== config.swim.name);
  }

  #finish(): void {
    this.#stage = 'gone';
    for (const requestId of this.#requests.splice(0)) this.#options.reply(requestId, { kind: 'left' });
  }

  /** A new leave intent, already applied here. */
  #leaveIntent(about: { readonly node: string; readonly prune: boolean }, now: MonotonicMs): LeaveIntent {
    const { memberRecords } = this.#options;
    const intent: LeaveIntent = { kind: 'leaveIntent', lamportTime: memberRecords.clock.time, ...about };
    memberRecords.clock.increment();
    memberRecords.onLeaveIntent(intent, false, now);
    return intent;
  }

  /** Whether any other member is present. */
  #hasCompany(): boolean {
    const { config, memberRecords } = this.#options;
    for (const record of memberRecords.records())
      if (isPresent(record) && record.name !== config.swim.name) return true;
    return false;
  }
}
