/**
 * Converts node events to Serf agent events, and coalesces bursts into batches. Scripts and RPC clients receive the
 * same batches, and a listener that subscribes late still receives the current batch. See serf-wire.md 19.2.
 */
import type {
  AgentEvent,
  AgentEventSource,
  AgentTiming,
  CoalescerTiming,
  MemberEventName,
} from '../../model/gossip/agent-event.ts';
import type { Member } from '../../model/gossip/member.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import { contained, type ReportFailure } from '../../model/node/contained-failures.ts';
import { MemberBatch } from './member-batch.ts';

/**
 * The maximum number of distinct names in a batch of user events, and the maximum number of events per name. A full
 * batch is delivered immediately.
 */
const NAMES_MAX = 1_024;
const PER_NAME_MAX = 64;

type UserEvent = Extract<AgentEvent, { event: 'user' }>;

const MEMBER_NAMES = {
  memberJoined: 'member-join',
  memberLeft: 'member-leave',
  memberFailed: 'member-failed',
  memberUpdated: 'member-update',
  memberReaped: 'member-reap',
} as const;

export class AgentEvents {
  readonly #listeners: Set<(event: AgentEvent) => void> = new Set();
  /** The coalescers, which are undefined if batching is disabled. */
  readonly #members: Coalescer | undefined;
  readonly #users: Coalescer | undefined;
  readonly #memberBatch: MemberBatch = new MemberBatch();
  #userBatch: Map<string, UserEvent[]> = new Map();
  readonly #reportFailure: ReportFailure;

  constructor({ members, users }: AgentTiming, reportFailure: ReportFailure) {
    this.#reportFailure = reportFailure;
    this.#members = isOn(members) ? new Coalescer(members, () => this.#flushMembers()) : undefined;
    this.#users = isOn(users) ? new Coalescer(users, () => this.#flushUsers()) : undefined;
  }

  readonly subscribe: AgentEventSource = (listener) => {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  };

  note(event: NodeEvent): void {
    switch (event.kind) {
      case 'memberJoined':
      case 'memberLeft':
      case 'memberFailed':
      case 'memberUpdated':
      case 'memberReaped':
        this.#addMember(MEMBER_NAMES[event.kind], event.member);
        return;
      case 'userEvent': {
        const { name, lamportTime, payload, coalesce } = event;
        const user: UserEvent = { event: 'user', name, lamportTime, payload, coalesce };
        if (coalesce && this.#users !== undefined) this.#addUser(user, this.#users);
        else this.#deliver(user);
        return;
      }
      case 'queryAsked': {
        const { name, lamportTime, payload, token, deadline } = event;
        this.#deliver({ event: 'query', name, lamportTime, payload, token, deadline });
        return;
      }
      default:
    }
  }

  /** Discards the current batch. */
  close(): void {
    this.#members?.close();
    this.#users?.close();
    this.#listeners.clear();
  }

  #deliver(event: AgentEvent): void {
    for (const listener of this.#listeners)
      contained(this.#reportFailure, `delivering ${event.event}`, listener)(event);
  }

  #addMember(event: MemberEventName, member: Member): void {
    if (this.#members === undefined) {
      this.#deliver({ event, members: [member] });
      return;
    }
    this.#memberBatch.add(event, member);
    // Unlike in Serf, the first event of a burst does not wait, except at the start, when listeners are still missing.
    if (this.#members.isBetweenBursts) this.#flushMembers();
    this.#members.note();
  }

  /** Keeps only the newest events for each name. Several events can have the same Lamport time. */
  #addUser(event: UserEvent, coalescer: Coalescer): void {
    const held = this.#userBatch.get(event.name);
    const newest = held?.[0]?.lamportTime ?? -1;
    if (held !== undefined && event.lamportTime === newest) held.push(event);
    else if (event.lamportTime > newest) this.#userBatch.set(event.name, [event]);
    coalescer.note();
    const isFull = this.#userBatch.size > NAMES_MAX || (this.#userBatch.get(event.name)?.length ?? 0) > PER_NAME_MAX;
    if (isFull) coalescer.flush();
  }

  #flushUsers(): void {
    const gathered = this.#userBatch;
    this.#userBatch = new Map();
    for (const events of gathered.values()) for (const event of events) this.#deliver(event);
  }

  #flushMembers(): void {
    for (const event of this.#memberBatch.take()) this.#deliver(event);
  }
}

/** As in Serf, a period of 0 disables batching. */
function isOn({ windowMs, quietMs }: CoalescerTiming): boolean {
  return windowMs > 0 && quietMs > 0;
}

/**
 * The timers for a batch of events. The first event opens a window, and every event restarts a shorter timer. The batch
 * is delivered when either timer fires. See serf-wire.md 19.2.
 */
export class Coalescer {
  readonly #timing: CoalescerTiming;
  readonly #flush: () => void;
  #window: NodeJS.Timeout | undefined;
  #quiet: NodeJS.Timeout | undefined;
  #hasFlushed = false;

  constructor(timing: CoalescerTiming, flush: () => void) {
    this.#timing = timing;
    this.#flush = flush;
  }

  get isBetweenBursts(): boolean {
    return this.#hasFlushed && this.#window === undefined;
  }

  /** Must be called for each event that is added to the batch. */
  note(): void {
    this.#window ??= setTimeout(() => this.flush(), this.#timing.windowMs).unref();
    clearTimeout(this.#quiet);
    this.#quiet = setTimeout(() => this.flush(), this.#timing.quietMs).unref();
  }

  /** Delivers the batch now, if there is one. */
  flush(): void {
    if (this.#window === undefined) return;
    this.close();
    this.#hasFlushed = true;
    this.#flush();
  }

  /** Stops the timers without delivering. */
  close(): void {
    clearTimeout(this.#window);
    clearTimeout(this.#quiet);
    this.#window = undefined;
    this.#quiet = undefined;
  }
}
