/**
 * Implements both the leader's and the follower's side of ReadIndex, which provides linearizable reads without writing
 * a log entry. A read uses the commit index from the start of a heartbeat round, once a quorum has confirmed the leader
 * in that round (raft.md 7.1; dissertation 6.4). `leader.ts` replies to a follower directly if the two are a quorum.
 */
import type { MonotonicMs } from '../../base/machine.ts';
import { NO_INDEX } from '../../model/ids.ts';
import type { LogIndex, MemberId, RequestId } from '../../model/ids.ts';
import type { RaftMessage } from './messages.ts';
import type { RaftState } from './state.ts';

/** The origin of a read, which is either a local caller or a follower. */
type ReadOrigin =
  | { readonly kind: 'local'; readonly requestId: RequestId }
  | { readonly kind: 'remote'; readonly from: MemberId; readonly id: number };

interface Barrier {
  readonly round: number;
  readonly index: LogIndex;
  readonly origins: readonly ReadOrigin[];
}

/** The leader's side of ReadIndex. Reads that arrive in the same turn share a heartbeat round. */
export class ReadBarriers {
  readonly #state: RaftState;
  #waiting: ReadOrigin[] = [];
  #started: Barrier[] = [];
  #count = 0;

  constructor(state: RaftState) {
    this.#state = state;
  }

  /** The number of pending reads. */
  get count(): number {
    return this.#count;
  }

  get localCount(): number {
    return [...this.#waiting, ...this.#started.flatMap((barrier) => barrier.origins)].filter(
      (origin) => origin.kind === 'local',
    ).length;
  }

  get wantsRound(): boolean {
    return this.#waiting.length > 0 && this.#started.length < this.#state.config.readRoundsMax;
  }

  /** Returns false if too many reads are pending. */
  add(origin: ReadOrigin): boolean {
    if (this.#count >= this.#state.config.waitingRequestsMax) return false;
    this.#count += 1;
    this.#waiting.push(origin);
    return true;
  }

  /** Assigns all waiting reads to the round that is starting now. */
  begin(round: number): void {
    this.#started.push({ round, index: this.#state.commitIndex, origins: this.#waiting });
    this.#waiting = [];
  }

  /**
   * Responds to the reads assigned to `round` and to earlier rounds. It is called once a quorum has acknowledged
   * `round`.
   */
  confirm(round: number): void {
    for (let barrier = this.#started[0]; barrier !== undefined && barrier.round <= round; barrier = this.#started[0]) {
      this.#started.shift();
      for (const origin of barrier.origins) this.#respond(origin, barrier.index);
    }
  }

  abandon(): void {
    const callers = [...this.#started.flatMap((barrier) => barrier.origins), ...this.#waiting];
    this.#started = [];
    this.#waiting = [];
    for (const origin of callers) this.#respond(origin, undefined);
  }

  #respond(origin: ReadOrigin, index: LogIndex | undefined): void {
    this.#count -= 1;
    if (origin.kind === 'remote') {
      const response = { id: origin.id, index: index ?? NO_INDEX, ok: index !== undefined };
      this.#state.send(origin.from, { kind: 'readIndexResp', term: this.#state.term, ...response });
    } else if (index === undefined) {
      this.#state.refuse(origin.requestId, 'NOT_LEADER', 'leadership was lost before the read was confirmed');
    } else {
      this.#state.reply(origin.requestId, { kind: 'readReady', index });
    }
  }
}

/** The timeout for a forwarded read, as a number of election timeouts. */
const FORWARD_TIMEOUTS = 2;

/** The follower's side of ReadIndex. Each attempt has an ID that is unique even across restarts (P-19). */
export class ForwardedReads {
  readonly #state: RaftState;
  #nextId: number;
  readonly #open: Map<number, { readonly requestId: RequestId; readonly deadline: MonotonicMs }> = new Map();

  constructor(state: RaftState) {
    this.#state = state;
    // Start at one of 2^32 random blocks of 2^20 IDs.
    this.#nextId = Math.floor(state.random.next() * 2 ** 32) * 2 ** 20;
  }

  get count(): number {
    return this.#open.size;
  }

  nextDeadline(): MonotonicMs {
    for (const read of this.#open.values()) return read.deadline;
    return Number.POSITIVE_INFINITY;
  }

  forward(requestId: RequestId, leader: MemberId): void {
    const state = this.#state;
    if (this.#open.size >= state.config.waitingRequestsMax)
      return state.refuse(requestId, 'BUSY', 'too many reads are waiting: try again later');
    const id = this.#nextId;
    this.#nextId += 1;
    this.#open.set(id, { requestId, deadline: state.clock.now + FORWARD_TIMEOUTS * state.config.electionMs });
    state.send(leader, { kind: 'readIndexReq', term: state.term, id });
  }

  onResponse(from: MemberId, message: Extract<RaftMessage, { kind: 'readIndexResp' }>): void {
    const read = this.#open.get(message.id);
    if (read === undefined || from !== this.#state.leader) return this.#state.drop();
    this.#open.delete(message.id);
    if (message.ok) this.#state.reply(read.requestId, { kind: 'readReady', index: message.index });
    else this.#state.refuse(read.requestId, 'NOT_LEADER', 'the leader could not confirm its leadership for the read');
  }

  tick(): void {
    for (const [id, read] of this.#open) {
      if (read.deadline > this.#state.clock.now) return;
      this.#open.delete(id);
      this.#state.refuse(read.requestId, 'TIMED_OUT', 'the leader did not respond to the read request');
    }
  }

  /** Rejects all pending reads, because the node that they were sent to is no longer the leader. */
  abandon(code: 'NOT_LEADER' | 'STOPPED', reason: string): void {
    for (const [id, read] of this.#open) {
      this.#open.delete(id);
      this.#state.refuse(read.requestId, code, reason);
    }
  }
}
