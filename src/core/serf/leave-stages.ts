/**
 * Implements this node's graceful leave, and forces failed nodes to leave on request (serf-wire.md 14.7).
 *
 * ```
 * staying --leave--> announcing --intent sent or 5 s--> departing --dead(self) sent--> lingering --0.1 s--> gone
 * ```
 *
 * The leave intent is sent before SWIM's `dead` message. In the opposite order, peers would consider this node failed
 * until the intent reached them.
 *
 * The retransmissions of each message take up to a second. Except in large clusters, this node therefore sends both
 * messages directly to every member instead of waiting. They are 0.1 s apart if a member is a Serf agent, because only
 * funknode recognizes a leave from the `dead` message alone.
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
import { isFunknode } from './tag-sources.ts';

/** In clusters with more members than this, a leave is spread only by gossip. */
const DIRECT_MEMBERS_MAX = 256;
/**
 * The delay between the leave intent and the `dead` message. It gives members that missed the direct message time to
 * learn of the intent from others.
 */
const DIRECT_ANNOUNCE_MS = 100;
/** A member that is still `leaving` after this long is asked to confirm it. */
const CONFIRM_AFTER_MS = 2_000;

export type Stage = 'staying' | 'announcing' | 'departing' | 'lingering' | 'gone';

export interface LeaveStagesOptions {
  readonly config: SerfConfig;
  readonly memberRecords: MemberRecords;
  readonly broadcasts: Broadcasts;
  readonly reply: (requestId: RequestId, outcome: SerfOutcome) => void;
  /** Tells SWIM to broadcast that this node has left. `onGossipLeft` must be called afterward. */
  readonly leaveGossip: (delivery: { readonly isDirect: boolean }, now: MonotonicMs) => void;
  readonly send: SendDirect;
}

/**
 * The key of a deadline, which is either a stage of this node's leave or the ID of a `forceLeave` request whose intent
 * is being broadcast.
 */
type Deadline = 'announce' | 'linger' | RequestId;

export class LeaveStages {
  readonly #options: LeaveStagesOptions;
  readonly #deadlines: DeadlineHeap<Deadline> = new DeadlineHeap();
  readonly #requests: RequestId[] = [];
  #stage: Stage = 'staying';
  /** Whether this node's leave intent has been fully retransmitted, or `broadcastTimeoutMs` has elapsed. */
  #isAnnounced = false;
  /** This node's encoded leave intent, if it is sent directly. */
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
    if (!this.#hasOtherMembers()) {
      this.#isAnnounced = true;
      return;
    }
    const message = encodeSerfMessage(intent);
    if (this.#others().length <= DIRECT_MEMBERS_MAX) this.#directIntent = message;
    this.#isAnnounced = this.#directIntent !== undefined && this.#others().every(isFunknode);
    const limitMs = this.#directIntent === undefined ? Number.POSITIVE_INFINITY : DIRECT_ANNOUNCE_MS;
    this.#deadlines.set('announce', now + Math.min(config.broadcastTimeoutMs, limitMs));
    const onFinished = (): void => {
      this.#isAnnounced = true;
    };
    broadcasts.add('intent', message, { onFinished });
    if (!this.#isAnnounced) this.#sendIntentDirectly();
  }

  /**
   * Advances to `departing` after the announcement. This cannot be done in `onFinished`, which is called during a SWIM
   * step.
   */
  settle(now: MonotonicMs): void {
    if (this.#stage !== 'announcing' || (!this.#isAnnounced && this.#hasOtherMembers())) return;
    this.#stage = 'departing';
    this.#deadlines.delete('announce');
    this.#sendIntentDirectly();
    this.#options.leaveGossip({ isDirect: this.#directIntent !== undefined }, now);
  }

  onGossipLeft(now: MonotonicMs): void {
    this.#stage = 'lingering';
    if (this.#hasOtherMembers()) this.#deadlines.set('linger', now + this.#options.config.leavePropagateDelayMs);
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
    if (!this.#hasOtherMembers()) {
      reply(requestId, { kind: 'done' });
      return;
    }
    this.#deadlines.set(requestId, now + config.broadcastTimeoutMs);
    const onFinished = (): void => {
      if (this.#deadlines.delete(requestId)) reply(requestId, { kind: 'done' });
    };
    broadcasts.add('intent', encodeSerfMessage(intent), { isOwn: true, onFinished });
  }

  /**
   * Sends a newer leave intent to each member that is stuck in `leaving`. If a node restarts right after leaving, stale
   * messages about the leave can override its rejoin without ever reaching the node itself. Such a node refutes the
   * newer intent. All members send the same Lamport time, so a node that really is leaving rebroadcasts the intent only
   * once.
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

  /** Creates a leave intent and applies it locally. */
  #leaveIntent(about: { readonly node: string; readonly prune: boolean }, now: MonotonicMs): LeaveIntent {
    const { memberRecords } = this.#options;
    const intent: LeaveIntent = { kind: 'leaveIntent', lamportTime: memberRecords.clock.time, ...about };
    memberRecords.clock.increment();
    memberRecords.onLeaveIntent(intent, false, now);
    return intent;
  }

  /** Returns true if any other member is alive or leaving. */
  #hasOtherMembers(): boolean {
    const { config, memberRecords } = this.#options;
    for (const record of memberRecords.records())
      if (isPresent(record) && record.name !== config.swim.name) return true;
    return false;
  }
}
