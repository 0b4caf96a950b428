/**
 * A view of the store that is restricted to one caller's permissions, for callers without full access.
 * Services use it exactly like the store itself, so every request is checked in one place regardless of its method,
 * including nested transactions, previous values, and keys attached to a lease.
 */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { unreachable } from '../../base/assert.ts';
import { type AccessControl, decide, firstRefusal, needsChecks } from '../../api/access/access-control.ts';
import { leasesOf, permissionsForOperation } from '../../api/access/key-permissions.ts';
import type { StoreAccess, StoreWatch, StoreWatchOutcome } from '../../api/store-access.ts';
import type { Caller, AccessRequirement, Refusal } from '../../model/security/access.ts';
import type { AuthView } from '../../model/security/auth.ts';
import { keysOf, type Reader } from '../../model/kv/item-list.ts';
import type { ItemList, LeaseId, Revision } from '../../model/kv/kv.ts';
import type { StoreResponse, StoreRequest, WatchRequest } from '../../model/kv/store-request.ts';
import { AUTH_ERRORS } from '../../wire/kv/auth-errors.ts';
import { isReadOnly } from '../../wire/kv/store-checks.ts';
import { EtcdError } from './etcd-error.ts';
import { LeaseGrants } from './lease-grants.ts';
import { codeOf, FRESH_READ } from './store-responses.ts';

/** The number of a lease's keys whose permissions are checked in one iteration of the event loop. */
const KEYS_PER_CHECK = 1_024;

interface Refused {
  readonly refusal: Refusal;
}

export class GuardedStore implements StoreAccess {
  readonly #store: StoreAccess;
  readonly #access: AccessControl;
  readonly #caller: Caller;
  readonly #grants: LeaseGrants;

  constructor(store: StoreAccess, access: AccessControl, caller: Caller, grants: LeaseGrants = new LeaseGrants()) {
    this.#store = store;
    this.#access = access;
    this.#caller = caller;
    this.#grants = grants;
  }

  get isReplaying(): boolean {
    return this.#store.isReplaying === true;
  }

  get revision(): Revision {
    return this.#store.revision;
  }

  get auth(): AuthView {
    return this.#store.auth;
  }

  onAuthChange(listener: () => void): () => void {
    return this.#store.onAuthChange(listener);
  }

  onTurn(listener: () => void): () => void {
    return this.#store.onTurn(listener);
  }

  submit(request: StoreRequest, responded: (response: StoreResponse) => void, reader?: Reader): void {
    if (!needsChecks(this.#access, this.#caller)) return this.#store.submit(request, responded, reader);
    const failed = (error: unknown): StoreResponse => {
      this.#store.reportFailure?.(error, `checking permissions for ${request.kind}`);
      return { kind: 'unknown', reason: 'internal error' };
    };
    this.#call(request, reader).catch(failed).then(responded).catch(failed);
  }

  /**
   * Starts a watch. Throws an error with etcd's message if the caller may not read the keys. If the permission is
   * revoked later, the listener is notified and the watch is closed.
   */
  watch(request: WatchRequest, listener: (outcome: StoreWatchOutcome) => void): StoreWatch {
    const need: AccessRequirement = { kind: 'readKeys', range: request };
    const refused = (): Refusal | undefined => {
      const refusal = this.#access.refusal(this.#caller, need);
      // A node without a leader does not know yet whether the cluster has users. Allow the watch, because any data that
      // the node already has was readable by everyone.
      return refusal?.kind === 'unready' ? undefined : refusal;
    };
    const refusal = refused();
    if (refusal !== undefined) {
      this.#access.record(this.#caller, 'etcdserverpb.Watch/Watch', refusal);
      throw new AccessError(refusal, this.#caller);
    }
    const watch = this.#store.watch(request, listener);
    const forget = this.#access.onChange(() => {
      const currentRefusal = refused();
      if (currentRefusal === undefined) return;
      close();
      // If the credentials have become invalid, end the whole stream, which prompts the client to log in again.
      if (currentRefusal.kind !== 'forbidden') listener({ kind: 'ended', reason: currentRefusal.reason });
      else listener({ kind: 'refused', reason: toEtcdMessage(currentRefusal, this.#caller) });
    });
    const close = (): void => {
      forget();
      watch.close();
    };
    return {
      get progress() {
        return watch.progress;
      },
      pause: () => watch.pause(),
      resume: () => watch.resume(),
      close,
    };
  }

  async #call(request: StoreRequest, reader: Reader | undefined): Promise<StoreResponse> {
    const response = await this.#callChecked(request, reader);
    if ('kind' in response) return response;
    const { refusal } = response;
    if (refusal.kind === 'unready' || refusal.kind === 'unverified')
      return { kind: 'refused', code: 'NO_LEADER', reason: refusal.reason };
    this.#access.record(this.#caller, methodOf(request), refusal);
    return { kind: 'refused', code: 'INVALID', reason: toEtcdMessage(refusal, this.#caller) };
  }

  async #callChecked(request: StoreRequest, reader: Reader | undefined): Promise<StoreResponse | Refused> {
    const needs = requirementsForRequest(request);
    const isStale = request.kind === 'store' && request.consistency === 'stale';
    const refusal = isStale ? firstRefusal(this.#access, this.#caller, needs) : await this.#decide(needs);
    if (refusal !== undefined && !(isStale && refusal.kind === 'unready')) return { refusal };
    for (const lease of leasesWritten(request)) {
      const refused = await this.#checkLeaseAccess(lease);
      if (refused !== undefined) return refused;
    }
    const response = await this.#forward(request, reader);
    if (request.kind === 'grantLease' && response.kind === 'done' && response.result.kind === 'lease') {
      const user = this.#userWithoutWrites();
      if (user !== undefined) this.#grants.add(response.result.id, user);
    }
    const listsLeaseKeys = request.kind === 'readLease' && request.withKeys;
    if (listsLeaseKeys && response.kind === 'done' && response.result.kind === 'lease')
      return (await this.#checkKeyAccess(keysOf(response.result), 'readKeys')) ?? response;
    // Check again, because a permission may have been revoked before the read started, and this node may have learned
    // about it only now.
    const currentRefusal = isRead(request) ? firstRefusal(this.#access, this.#caller, needs) : undefined;
    if (currentRefusal === undefined || currentRefusal.kind === 'unready') return response;
    if (response.kind === 'done') response.lists?.release();
    return { refusal: currentRefusal };
  }

  #forward(request: StoreRequest, reader?: Reader): Promise<StoreResponse> {
    return new Promise((resolve) => this.#store.submit(request, resolve, reader));
  }

  #decide(needs: readonly AccessRequirement[]): Promise<Refusal | undefined> {
    return decide(this.#access, this.#caller, needs);
  }

  /**
   * Checks access to a lease. As in etcd, revoking or renewing a lease, or attaching a key to it, requires write
   * permission for all its keys.
   */
  async #checkLeaseAccess(id: LeaseId): Promise<StoreResponse | Refused | undefined> {
    if (firstRefusal(this.#access, this.#caller, ADMIN) === undefined) return undefined;
    const response = await this.#forward({ kind: 'readLease', id, withKeys: true });
    if (response.kind !== 'done') return response;
    const { result } = response;
    if (result.kind !== 'lease' || result.remainingSeconds < 0) return undefined;
    const keys = keysOf(result);
    if (keys.length > 0) return await this.#checkKeyAccess(keys, 'writeKeys');
    const user = this.#userWithoutWrites();
    if (user === undefined || this.#grants.use(id, user)) return undefined;
    // The user may have just been granted a permission through another node.
    await this.#access.settle(this.#caller);
    if (this.#userWithoutWrites() === undefined) return undefined;
    return {
      refusal: {
        kind: 'forbidden',
        reason: `user ${user} does not have write permission for any key and was not granted this lease`,
      },
    };
  }

  /** Returns the caller's user name if that user does not have write permission for any key. */
  #userWithoutWrites(): string | undefined {
    const { user, rights, permissions } = this.#access.principalOf(this.#caller);
    return rights.includes('admin') || permissions.some(({ allows }) => allows !== 'read') ? undefined : user;
  }

  async #checkKeyAccess(keys: ItemList<Uint8Array>, kind: 'readKeys' | 'writeKeys'): Promise<Refused | undefined> {
    for (let from = 0; from < keys.length; from += KEYS_PER_CHECK) {
      if (from > 0) await nextIteration();
      const some = keys.read(from, KEYS_PER_CHECK, Number.POSITIVE_INFINITY);
      const refusal = await this.#decide(some.map((key) => ({ kind, range: { key, rangeEnd: EMPTY_BYTES } })));
      if (refusal !== undefined) return { refusal };
    }
    return undefined;
  }
}

/** An access denial with a message that etcd clients recognize. */
export class AccessError extends EtcdError {
  constructor(refusal: Refusal, caller: Caller) {
    const text = toEtcdMessage(refusal, caller);
    super(codeOf(text), text);
    this.name = 'AccessError';
  }
}

export function toEtcdMessage({ kind, reason }: Refusal, { token, identity }: Caller): string {
  if (kind === 'unready' || kind === 'unverified') return 'etcdserver: no leader';
  if (kind === 'forbidden') return AUTH_ERRORS.permissionDenied;
  // The remedy is part of the message, because `etcdctl` and most clients do not show trailers.
  if (kind === 'untrusted') return `${AUTH_ERRORS.permissionDenied}: ${reason}`;
  // On `invalidToken`, clients log in again and retry the request.
  return token === undefined && identity === undefined ? AUTH_ERRORS.userEmpty : AUTH_ERRORS.invalidToken;
}

function requirementsForRequest(request: StoreRequest): readonly AccessRequirement[] {
  switch (request.kind) {
    case 'store':
      return request.operation === FRESH_READ.operation ? STATUS : permissionsForOperation(request.operation);
    case 'hash':
    case 'changeAlarm':
    case 'changeAuth':
    case 'compact':
    // No method of the etcd API sends these, and their sessions are checked only in `guarded-kv.ts`.
    case 'mutate':
    case 'read':
    case 'openSession':
    case 'closeSession':
      return ADMIN;
    case 'grantLease':
    case 'revokeLease':
    case 'renewLease':
    case 'readLease':
    case 'listLeases':
    // The calling method has already ensured that it does not reveal information about other users.
    case 'readAuth':
      return KNOWN;
    default:
      return unreachable(request);
  }
}

const KNOWN: readonly AccessRequirement[] = [{ kind: 'known' }];
const STATUS: readonly AccessRequirement[] = [{ kind: 'known', isStatus: true }];
const ADMIN: readonly AccessRequirement[] = [{ kind: 'manage', permission: 'admin' }];

/**
 * Returns the name of the gRPC method that issues this request. If several methods issue the same request, one name is
 * used for all of them.
 */
function methodOf(request: StoreRequest): string {
  if (request.kind !== 'store') return METHODS[request.kind] ?? request.kind;
  const methods = { range: 'Range', put: 'Put', delete: 'DeleteRange', txn: 'Txn' } as const;
  return `etcdserverpb.KV/${methods[request.operation.kind]}`;
}

const METHODS: Readonly<Partial<Record<StoreRequest['kind'], string>>> = {
  compact: 'etcdserverpb.KV/Compact',
  grantLease: 'etcdserverpb.Lease/LeaseGrant',
  revokeLease: 'etcdserverpb.Lease/LeaseRevoke',
  renewLease: 'etcdserverpb.Lease/LeaseKeepAlive',
  readLease: 'etcdserverpb.Lease/LeaseTimeToLive',
  listLeases: 'etcdserverpb.Lease/LeaseLeases',
  hash: 'etcdserverpb.Maintenance/HashKV',
  changeAlarm: 'etcdserverpb.Maintenance/Alarm',
  changeAuth: 'etcdserverpb.Auth',
  readAuth: 'etcdserverpb.Auth',
};

function leasesWritten(request: StoreRequest): readonly LeaseId[] {
  if (request.kind === 'revokeLease' || request.kind === 'renewLease') return [request.id];
  return request.kind === 'store' ? [...new Set(leasesOf(request.operation))] : [];
}

function isRead(request: StoreRequest): boolean {
  return request.kind === 'store' && isReadOnly(request.operation);
}
