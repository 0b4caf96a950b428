/** Executes `funk.v1.Kv` requests, checking the caller's permissions for the keys that each one reads and writes. */
import { toAccessError } from '../../api/access/access-errors.ts';
import { decide, firstRefusal, needsChecks } from '../../api/access/access-control.ts';
import { permissionsForKvRequest, permissionsForResult } from '../../api/access/key-permissions.ts';
import { type KvDone, ReplyGoneError, SessionExpiredError } from '../../api/kv/kv-errors.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { Caller } from '../../model/security/access.ts';
import { isLargeResult, type ListDelivery } from '../../model/kv/item-list.ts';
import { type KvRequest, mapSessions } from '../../model/kv/kv.ts';
import { KV_SERVICE } from '../../api/management/protos.ts';
import { sendRecorded } from './operator-writes.ts';
import type { HandlerContext } from './rpc.ts';
import { createHmac } from 'node:crypto';
import { KV_BATCH_ITEMS_MAX } from '../../wire/kv/limits.ts';

type Context = Pick<HandlerContext, 'handle' | 'access'> & Partial<Pick<HandlerContext, 'issuer' | 'history'>>;

type KvOptions = Parameters<NodeHandle['kv']>[1] & {
  /** If this is set, the caller must release the lists of a large result. */
  readonly delivery?: ListDelivery | undefined;
  readonly isFromConsole?: boolean;
};

/**
 * For each node, the log index of the last session that was opened through it. A non-member has no other way to learn a
 * log index.
 */
const openedAt: WeakMap<NodeHandle, number> = new WeakMap();

/** Works like the handle's `kv` method, but can also reject with the errors in `access-errors.ts`. */
export function callKv(context: Context, caller: Caller, request: KvRequest, options: KvOptions): Promise<KvDone> {
  return needsChecks(context.access, caller)
    ? callChecked(context, caller, request, options)
    : callNode(context, caller, request, options);
}

function callNode(
  context: Context,
  caller: Caller,
  request: KvRequest,
  { delivery, isFromConsole = false, ...options }: KvOptions,
): Promise<KvDone> {
  const { handle } = context;
  if (request.kind !== 'mutate')
    return handle.sendKv(request, request.kind === 'read' ? { ...options, delivery } : options);
  const write = { caller, method: `${KV_SERVICE}/${methodOf(request)}`, mutation: request.mutation, isFromConsole };
  return sendRecorded(context, write, () => handle.sendKv(request, options));
}

async function callChecked(context: Context, caller: Caller, request: KvRequest, options: KvOptions): Promise<KvDone> {
  const { handle, access, issuer } = context;
  const owner = (): SessionOwner => {
    const { user, node = 'nobody' } = access.principalOf(caller);
    const logIndex = Math.max(handle.view().appliedIndex, openedAt.get(handle) ?? 0);
    return { name: user === undefined ? `node ${node}` : `user ${user}`, keys: issuer?.gossipKeys ?? [], logIndex };
  };
  const hasSession = request.kind === 'closeSession' || (request.kind === 'mutate' && request.session !== undefined);
  const needs = permissionsForKvRequest(request);
  const isStale = request.kind === 'read' && request.consistency === 'stale';
  const refusal = isStale ? firstRefusal(access, caller, needs) : await decide(access, caller, needs);
  // A node without a leader does not know yet whether the cluster has users. Allow stale reads, because any data that
  // the node already has was readable by everyone.
  if (refusal !== undefined && !(isStale && refusal.kind === 'unready')) {
    access.record(caller, `${KV_SERVICE}/${methodOf(request)}`, refusal);
    throw toAccessError(refusal);
  }
  // At this point the caller has been authenticated, even if it used a password.
  const done = await callNode(context, caller, hasSession ? withOwnSession(request, owner()) : request, options);
  // Check again, because a permission may have been revoked before the read started, and this node may have learned
  // about it only now. Also, a request that reuses another request's session and sequence number receives that
  // request's stored reply. A large reply is never stored.
  const currentRefusal = firstRefusal(
    access,
    caller,
    request.kind === 'read' || isLargeResult(done.result, undefined) ? needs : permissionsForResult(done.result),
  );
  if (currentRefusal !== undefined && currentRefusal.kind !== 'unready') {
    done.lists?.release();
    const hasLostPermission = request.kind === 'mutate' && firstRefusal(access, caller, needs) !== undefined;
    if (!hasLostPermission) throw toAccessError(currentRefusal);
    throw new ReplyGoneError(
      `the request took effect at or before revision ${done.revision}, but its result is withheld: ${currentRefusal.reason}`,
    );
  }
  if (request.kind !== 'openSession' || done.result.kind !== 'session') return done;
  openedAt.set(handle, indexOfSession(done.result.session));
  return { ...done, result: { kind: 'session', session: markedSession(done.result.session, owner()) } };
}

/** Returns the name of the unary method that corresponds to this request, even if the request arrived on a stream. */
function methodOf(request: KvRequest): string {
  if (request.kind === 'read') return 'Range';
  if (request.kind !== 'mutate') return request.kind === 'openSession' ? 'OpenSession' : 'CloseSession';
  const { kind } = request.mutation;
  return kind === 'put' ? 'Put' : kind === 'delete' ? 'Delete' : 'Txn';
}

// Binds `funk.v1.Kv` sessions to their owners when authentication is enforced. The caller that opens a session receives
// the session number combined with a *mark*: an HMAC over the caller's name, computed with a key that only nodes have.
// Session numbers are guessable, so without the mark another user could corrupt a session's stored state. The owner's
// retried request would then receive the reply to that user's request.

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

interface SessionOwner {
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
function indexOfSession(session: number): number {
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
  return { ...request, session: mapSessions(request.session, (session) => unmarkSession(session, owner)) };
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
