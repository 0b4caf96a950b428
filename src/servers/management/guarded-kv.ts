/** Executes `funk.v1.Kv` requests, checking the caller's permissions for the keys that each one reads and writes. */
import { toAccessError } from '../../api/access/access-errors.ts';
import { decide, firstRefusal } from '../../api/access/access-control.ts';
import { permissionsForKvRequest, permissionsForResult } from '../../api/access/key-permissions.ts';
import { type KvDone, ReplyGoneError } from '../../api/kv/kv-errors.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { Caller } from '../../model/access.ts';
import { isLargeResult, type ListDelivery } from '../../model/item-list.ts';
import type { KvRequest } from '../../model/kv.ts';
import { indexOfSession, markedSession, type SessionOwner, withOwnSession } from './own-sessions.ts';
import { KV_SERVICE } from '../../api/management/protos.ts';
import type { HandlerContext } from './rpc.ts';

type Context = Pick<HandlerContext, 'handle' | 'access'> & Partial<Pick<HandlerContext, 'issuer'>>;

type KvOptions = Parameters<NodeHandle['kv']>[1] & {
  /** If this is set, the caller must release the lists of a large result. */
  readonly delivery?: ListDelivery | undefined;
};

/**
 * For each node, the log index of the last session that was opened through it. A non-member has no other way to learn a
 * log index.
 */
const openedAt: WeakMap<NodeHandle, number> = new WeakMap();

/** Works like the handle's `kv` method, but can also reject with the errors in `access-errors.ts`. */
export function askKv(context: Context, caller: Caller, request: KvRequest, options: KvOptions): Promise<KvDone> {
  const { handle, access } = context;
  return access.isEnforced ? askChecked(context, caller, request, options) : ask(handle, request, options);
}

function ask(handle: NodeHandle, request: KvRequest, { delivery, ...options }: KvOptions): Promise<KvDone> {
  if (request.kind !== 'read') return handle.kv(request, options);
  return handle.ask('kv', { request, leaderWaitMs: options.leaderWaitMs, delivery }, options);
}

async function askChecked(
  { handle, access, issuer }: Context,
  caller: Caller,
  asked: KvRequest,
  options: KvOptions,
): Promise<KvDone> {
  const owner = (): SessionOwner => {
    const { user, node = 'nobody' } = access.principalOf(caller);
    const logIndex = Math.max(handle.view().appliedIndex, openedAt.get(handle) ?? 0);
    return { name: user === undefined ? `node ${node}` : `user ${user}`, keys: issuer?.gossipKeys ?? [], logIndex };
  };
  const hasSession = asked.kind === 'closeSession' || (asked.kind === 'mutate' && asked.session !== undefined);
  const needs = permissionsForKvRequest(asked);
  const isStale = asked.kind === 'read' && asked.consistency === 'stale';
  const refusal = isStale ? firstRefusal(access, caller, needs) : await decide(access, caller, needs);
  // A node without a leader does not know yet whether the cluster has users. Allow stale reads, because any data that
  // the node already has was readable by everyone.
  if (refusal !== undefined && !(isStale && refusal.kind === 'unready')) {
    access.record(caller, `${KV_SERVICE}/${methodOf(asked)}`, refusal);
    throw toAccessError(refusal);
  }
  // At this point the caller has been authenticated, even if it used a password.
  const done = await ask(handle, hasSession ? withOwnSession(asked, owner()) : asked, options);
  // Check again, because a permission may have been revoked before the read started, and this node may have learned
  // about it only now. Also, a request that reuses another request's session and sequence number receives that
  // request's stored reply. A large reply is never stored.
  const currentRefusal = firstRefusal(
    access,
    caller,
    asked.kind === 'read' || isLargeResult(done.result, undefined) ? needs : permissionsForResult(done.result),
  );
  if (currentRefusal !== undefined && currentRefusal.kind !== 'unready') {
    done.lists?.release();
    const hasLostPermission = asked.kind === 'mutate' && firstRefusal(access, caller, needs) !== undefined;
    if (!hasLostPermission) throw toAccessError(currentRefusal);
    throw new ReplyGoneError(
      `the request took effect at or before revision ${done.revision}, but its result is withheld: ${currentRefusal.reason}`,
    );
  }
  if (asked.kind !== 'openSession' || done.result.kind !== 'session') return done;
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
