/**
 * Sessions of `funk.v1.Kv` where users are enforced: whoever opened one gets its number with a mark made of his name and a key that only nodes have. Numbers of
 * sessions can be guessed, and another user could spoil what is stored under one: a request that is tried again would get the reply to his.
 */
import { createHmac } from 'node:crypto';
import { SessionExpiredError } from '../../api/kv/kv-errors.ts';
import type { KvRequest } from '../../model/kv.ts';
import { KV_BATCH_ITEMS_MAX } from '../../wire/kv/limits.ts';

/** With the number of the session it fits the 53 bits of a number in JavaScript. */
const MARKS = 2 ** 16;
/** Only the low bits of a session are sent. The others are found again from the log index, and the mark covers them. */
const SESSIONS = 2 ** 37;
const ERAS = 2 ** 53 / SESSIONS;
/** Keeps these marks apart from what else is made of the same keys. */
const PURPOSE = 'funk.v1.Kv session';

export interface SessionOwner {
  /** A user, or a node in the name of its application. */
  readonly name: string;
  /** Those for gossip, the primary first. Without any, sessions are not marked. */
  readonly keys: readonly Uint8Array[];
  /** A recent index of the log. A session that was opened more than 2^27 entries away from it may count as expired. */
  readonly logIndex: number;
}

/** The index of the entry that opened a session. */
export function indexOfSession(session: number): number {
  return Math.floor(session / KV_BATCH_ITEMS_MAX);
}

/** The number that the owner is told. */
export function markedSession(session: number, { name, keys }: SessionOwner): number {
  const [key] = keys;
  if (key === undefined) return session;
  return (session % SESSIONS) * MARKS + markOf(session, name, key);
}

/** The request as the store knows it. @throws {SessionExpiredError} when its session is not one of the owner. */
export function withOwnSession(request: KvRequest, owner: SessionOwner): KvRequest {
  if (request.kind === 'closeSession') return { ...request, session: unmarked(request.session, owner) };
  if (request.kind !== 'mutate' || request.session === undefined) return request;
  return { ...request, session: { ...request.session, session: unmarked(request.session.session, owner) } };
}

function unmarked(marked: number, { name, keys, logIndex }: SessionOwner): number {
  if (keys.length === 0) return marked;
  const era = Math.floor(logIndex / (SESSIONS / KV_BATCH_ITEMS_MAX));
  // The next era as well: this node may lag behind the one that opened the session.
  for (const candidate of [era, era - 1, era + 1]) {
    const session = ((candidate + ERAS) % ERAS) * SESSIONS + Math.floor(marked / MARKS);
    // The keys may have changed since it was opened.
    if (keys.some((key) => markOf(session, name, key) === marked % MARKS)) return session;
  }
  throw new SessionExpiredError(`session ${marked} does not belong to ${name}: open a new one`);
}

function markOf(session: number, name: string, key: Uint8Array): number {
  return createHmac('sha256', key).update(`${PURPOSE} ${session} ${name}`).digest().readUInt16BE(0);
}
