/**
 * Binds `funk.v1.Kv` sessions to their owners when authentication is enforced. The caller that opens a session receives
 * the session number combined with a *mark*: an HMAC over the caller's name, computed with a key that only nodes have.
 * Session numbers are guessable, so without the mark another user could corrupt a session's stored state. The owner's
 * retried request would then receive the reply to that user's request.
 */
import { createHmac } from 'node:crypto';
import { SessionExpiredError } from '../../api/kv/kv-errors.ts';
import type { KvRequest } from '../../model/kv.ts';
import { KV_BATCH_ITEMS_MAX } from '../../wire/kv/limits.ts';

/** A mark and a session number together fit in the 53 bits of a JavaScript integer. */
const MARKS = 2 ** 16;
/**
 * Only the low bits of a session number are sent. The high bits (the *era*) are reconstructed from the log index, and
 * are also covered by the mark.
 */
const SESSIONS = 2 ** 37;
const ERAS = 2 ** 53 / SESSIONS;
/** A domain separator that distinguishes these marks from other values derived from the same keys. */
const PURPOSE = 'funk.v1.Kv session';

export interface SessionOwner {
  /** The name of a user, or of a node that acts on behalf of its application. */
  readonly name: string;
  /** The gossip keys, with the primary key first. If there are none, sessions are not marked. */
  readonly keys: readonly Uint8Array[];
  /**
   * A recent log index. A session that was opened more than 2^27 entries before or after this index may be treated as
   * expired.
   */
  readonly logIndex: number;
}

/** Returns the index of the log entry that opened a session. */
export function indexOfSession(session: number): number {
  return Math.floor(session / KV_BATCH_ITEMS_MAX);
}

/** Returns the marked session number to send to the session's owner. */
export function markedSession(session: number, { name, keys }: SessionOwner): number {
  const [key] = keys;
  if (key === undefined) return session;
  return (session % SESSIONS) * MARKS + computeMark(session, name, key);
}

/**
 * Returns the request with the store's internal session number.
 *
 * @throws {SessionExpiredError} if the session does not belong to the owner.
 */
export function withOwnSession(request: KvRequest, owner: SessionOwner): KvRequest {
  if (request.kind === 'closeSession') return { ...request, session: unmarkSession(request.session, owner) };
  if (request.kind !== 'mutate' || request.session === undefined) return request;
  return { ...request, session: { ...request.session, session: unmarkSession(request.session.session, owner) } };
}

function unmarkSession(marked: number, { name, keys, logIndex }: SessionOwner): number {
  if (keys.length === 0) return marked;
  const era = Math.floor(logIndex / (SESSIONS / KV_BATCH_ITEMS_MAX));
  // Try the next era too, because this node may lag behind the one that opened the session.
  for (const candidate of [era, era - 1, era + 1]) {
    const session = ((candidate + ERAS) % ERAS) * SESSIONS + Math.floor(marked / MARKS);
    // Try every key, because the keys may have been rotated since the session was opened.
    if (keys.some((key) => computeMark(session, name, key) === marked % MARKS)) return session;
  }
  throw new SessionExpiredError(`session ${marked} does not belong to ${name}: open a new one`);
}

function computeMark(session: number, name: string, key: Uint8Array): number {
  return createHmac('sha256', key).update(`${PURPOSE} ${session} ${name}`).digest().readUInt16BE(0);
}
