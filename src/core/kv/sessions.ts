/**
 * Client sessions, which cache the reply to each request until the client acknowledges it, so that a retried request
 * takes effect only once (raft.md 6.4; Ongaro's dissertation 6.3). Sessions expire by log time, which is the same on
 * all replicas.
 */
import { listBehind } from '../../model/kv/item-list.ts';
import type { KeyValue, KvReply, KvResult, Revision, SessionMark, WriteId } from '../../model/kv/kv.ts';

export const SESSIONS_MAX = 10_000;
export const REPLIES_MAX = 64;
/**
 * The maximum size of a cached reply. For a larger reply, the session records only that the request was applied.
 * `SESSION_RESULT` depends on this limit.
 */
const REPLY_BYTES_MAX = 4_096;
/** The maximum total size of the cached replies of all sessions. */
const ALL_REPLIES_BYTES_MAX = 16 * 1024 * 1024;
const REPLY_OVERHEAD_BYTES = 64;
/** When the session limit is reached, sessions that have been idle for this long are closed. */
const EVICTABLE_AFTER_MS = 60_000;

type Refused = Extract<KvReply, { kind: 'refused' }>;

export interface Session {
  readonly id: number;
  ackedBelow: number;
  lastActiveMs: number;
  readonly replies: Map<number, KvReply>;
}

export class Sessions {
  /** The sessions, least recently active first. */
  readonly #sessions: Map<number, Session> = new Map();
  #replyBytes = 0;
  /** A hash of all changes to sessions, which differs between replicas that have diverged. */
  #trace = 0;

  get size(): number {
    return this.#sessions.size;
  }

  /** The size of the sessions in an image, which may be slightly underestimated. */
  get bytes(): number {
    return this.#replyBytes + this.#sessions.size * REPLY_OVERHEAD_BYTES;
  }

  get trace(): number {
    return this.#trace;
  }

  /** The log time at which the least recently used session was last active, or undefined if there are no sessions. */
  get oldestActiveMs(): number | undefined {
    for (const session of this.#sessions.values()) return session.lastActiveMs;
    return undefined;
  }

  all(): Iterable<Session> {
    return this.#sessions.values();
  }

  open(id: number, timeMs: number): Refused | undefined {
    if (this.#sessions.size >= SESSIONS_MAX) this.expire(timeMs, EVICTABLE_AFTER_MS);
    if (this.#sessions.size >= SESSIONS_MAX)
      return { kind: 'refused', code: 'SESSIONS_FULL', reason: `there are already ${SESSIONS_MAX} sessions` };
    this.#sessions.set(id, { id, ackedBelow: 0, lastActiveMs: timeMs, replies: new Map() });
    this.#mix(id, 1);
    return undefined;
  }

  close(id: number): boolean {
    const session = this.#sessions.get(id);
    if (session === undefined) return false;
    this.#drop(session);
    return true;
  }

  /** Closes the sessions that have been idle for longer than `idleMs`, and returns how many were closed. */
  expire(timeMs: number, idleMs: number): number {
    let count = 0;
    for (const session of this.#sessions.values()) {
      if (timeMs - session.lastActiveMs <= idleMs) break;
      this.#drop(session);
      count += 1;
    }
    return count;
  }

  /**
   * Returns the cached reply or a rejection, in which case the request must not be applied. Returns undefined if the
   * request is new.
   */
  begin({ session: id, seq, ackedBelow }: SessionMark, timeMs: number): KvReply | undefined {
    const session = this.#sessions.get(id);
    if (session === undefined)
      return { kind: 'refused', code: 'SESSION_EXPIRED', reason: `session ${id} has expired: open a new one` };
    this.#touch(session, timeMs);
    this.#acknowledge(session, ackedBelow);
    if (seq < session.ackedBelow)
      return { kind: 'refused', code: 'SESSION_STALE', reason: `request ${seq} was already acknowledged` };
    const held = session.replies.get(seq);
    if (held !== undefined) return held;
    if (session.replies.size < REPLIES_MAX) return undefined;
    return { kind: 'refused', code: 'SESSION_WINDOW', reason: `${REPLIES_MAX} replies are unacknowledged` };
  }

  /** Returns true if the request has already been applied and its reply is still cached. */
  hasReply({ session, seq }: WriteId): boolean {
    return this.#sessions.get(session)?.replies.has(seq) === true;
  }

  /** Caches the reply to a new request. */
  keep({ session: id, seq }: SessionMark, reply: KvReply): void {
    const session = this.#sessions.get(id);
    if (session === undefined) return;
    const kept = this.#kept(reply);
    session.replies.set(seq, kept);
    this.#replyBytes += sizeOf(kept);
    this.#mix(id, seq);
  }

  /** Replaces all sessions. They must be ordered by their last activity. */
  reset(sessions: readonly Session[], trace: number): void {
    this.#sessions.clear();
    this.#replyBytes = 0;
    this.#trace = trace;
    for (const session of sessions) {
      this.#sessions.set(session.id, session);
      for (const reply of session.replies.values()) this.#replyBytes += sizeOf(reply);
    }
  }

  #kept(reply: KvReply): KvReply {
    const size = sizeOf(reply);
    if (reply.kind === 'refused' || (size <= REPLY_BYTES_MAX && this.#replyBytes + size <= ALL_REPLIES_BYTES_MAX))
      return reply;
    return replyGone(reply.revision);
  }

  #touch(session: Session, timeMs: number): void {
    session.lastActiveMs = timeMs;
    this.#sessions.delete(session.id);
    this.#sessions.set(session.id, session);
  }

  #acknowledge(session: Session, ackedBelow: number): void {
    if (ackedBelow <= session.ackedBelow) return;
    session.ackedBelow = ackedBelow;
    for (const [seq, reply] of session.replies) {
      if (seq >= ackedBelow) continue;
      session.replies.delete(seq);
      this.#replyBytes -= sizeOf(reply);
    }
  }

  #drop(session: Session): void {
    this.#sessions.delete(session.id);
    for (const reply of session.replies.values()) this.#replyBytes -= sizeOf(reply);
    this.#mix(session.id, 2);
  }

  #mix(id: number, what: number): void {
    this.#trace = Math.imul(this.#trace ^ (id >>> 0), 0x01000193) >>> 0;
    this.#trace = Math.imul(this.#trace ^ (what >>> 0), 0x01000193) >>> 0;
  }
}

/** Returns the reply to a write that took effect, but whose result is not available. */
export function replyGone(revision: Revision): Refused {
  // This text is part of the replicated state, so it must be identical in all versions.
  const reason = `the request took effect by revision ${revision}; its answer was too large to be kept`;
  return { kind: 'refused', code: 'REPLY_GONE', reason };
}

function sizeOf(reply: KvReply): number {
  return REPLY_OVERHEAD_BYTES + (reply.kind === 'refused' ? reply.reason.length : sizeOfResult(reply.result));
}

function sizeOfResult(result: KvResult): number {
  // Such a result is far too large to keep.
  if (listBehind(result) !== undefined) return Number.POSITIVE_INFINITY;
  switch (result.kind) {
    case 'put':
      return result.prev === undefined ? 0 : sizeOfKv(result.prev);
    case 'delete':
      return result.prevs.reduce((sum, kv) => sum + sizeOfKv(kv), 0);
    case 'range':
      return result.kvs.reduce((sum, kv) => sum + sizeOfKv(kv), 0);
    case 'txn':
      return result.results.reduce((sum, part) => sum + 16 + sizeOfResult(part), 0);
    case 'session':
      return 0;
  }
}

function sizeOfKv({ key, value }: KeyValue): number {
  return key.length + value.length + 32;
}
