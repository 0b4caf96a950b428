/**
 * Wraps the etcd methods with access control. Unless the caller has full access, each call is checked before it reaches
 * its method, which then accesses the store with the caller's permissions.
 */
import type { Methods } from '../../gen/etcd-messages.ts';
import { type AccessControl, decide, needsChecks } from '../../api/access/access-control.ts';
import { callerOf } from '../../api/access/forwarded-caller.ts';
import type { Caller, ManagementPermission, AccessRequirement } from '../../model/security/access.ts';
import type { GrpcCall, GrpcMethod, GrpcMethods } from '../../io/grpc/grpc-call.ts';
import type { GrpcStatus } from '../../io/grpc/status.ts';
import { decodeMessage } from '../../wire/etcd/message-codec.ts';
import { denyIfHealthy, isHealthCheck } from './endpoint-health.ts';
import { endWithError, EtcdError } from './etcd-error.ts';
import { AccessError, GuardedStore } from './guarded-store.ts';
import { LeaseGrants } from './lease-grants.ts';
import { OpenCalls } from './open-calls.ts';
import type { CreateService, ServiceContext } from './service.ts';

/**
 * The access that a method requires, in addition to the key permissions that {@link GuardedStore} checks.
 *
 * - `anybody`: no authentication is required.
 * - `user`: any authenticated user.
 * - `status`: the same, but protected mode allows it from any address.
 * - `self`: the user named in the request, or a user who has the role named in the request.
 */
type RequiredAccess = 'anybody' | 'status' | 'user' | 'self' | ManagementPermission;

const REQUIRED_ACCESS: Readonly<Record<keyof Methods, RequiredAccess>> = {
  '/etcdserverpb.Auth/AuthEnable': 'admin',
  '/etcdserverpb.Auth/AuthDisable': 'admin',
  '/etcdserverpb.Auth/AuthStatus': 'anybody',
  '/etcdserverpb.Auth/Authenticate': 'anybody',
  '/etcdserverpb.Auth/UserAdd': 'admin',
  '/etcdserverpb.Auth/UserGet': 'self',
  '/etcdserverpb.Auth/UserList': 'admin',
  '/etcdserverpb.Auth/UserDelete': 'admin',
  '/etcdserverpb.Auth/UserChangePassword': 'admin',
  '/etcdserverpb.Auth/UserGrantRole': 'admin',
  '/etcdserverpb.Auth/UserRevokeRole': 'admin',
  '/etcdserverpb.Auth/RoleAdd': 'admin',
  '/etcdserverpb.Auth/RoleGet': 'self',
  '/etcdserverpb.Auth/RoleList': 'admin',
  '/etcdserverpb.Auth/RoleDelete': 'admin',
  '/etcdserverpb.Auth/RoleGrantPermission': 'admin',
  '/etcdserverpb.Auth/RoleRevokePermission': 'admin',
  '/etcdserverpb.KV/Range': 'user',
  '/etcdserverpb.KV/Put': 'user',
  '/etcdserverpb.KV/DeleteRange': 'user',
  '/etcdserverpb.KV/Txn': 'user',
  '/etcdserverpb.KV/Compact': 'admin',
  '/etcdserverpb.Watch/Watch': 'user',
  '/etcdserverpb.Lease/LeaseGrant': 'user',
  '/etcdserverpb.Lease/LeaseRevoke': 'user',
  '/etcdserverpb.Lease/LeaseKeepAlive': 'user',
  '/etcdserverpb.Lease/LeaseTimeToLive': 'user',
  '/etcdserverpb.Lease/LeaseLeases': 'user',
  '/etcdserverpb.Cluster/MemberAdd': 'admin',
  '/etcdserverpb.Cluster/MemberRemove': 'admin',
  '/etcdserverpb.Cluster/MemberUpdate': 'admin',
  '/etcdserverpb.Cluster/MemberList': 'status',
  '/etcdserverpb.Cluster/MemberPromote': 'admin',
  '/etcdserverpb.Maintenance/Alarm': 'status',
  '/etcdserverpb.Maintenance/Status': 'status',
  '/etcdserverpb.Maintenance/Defragment': 'admin',
  '/etcdserverpb.Maintenance/Hash': 'admin',
  '/etcdserverpb.Maintenance/HashKV': 'admin',
  '/etcdserverpb.Maintenance/Snapshot': 'admin',
  '/etcdserverpb.Maintenance/MoveLeader': 'operate',
  '/etcdserverpb.Maintenance/Downgrade': 'admin',
  '/v3electionpb.Election/Campaign': 'user',
  '/v3electionpb.Election/Proclaim': 'user',
  '/v3electionpb.Election/Leader': 'user',
  '/v3electionpb.Election/Observe': 'user',
  '/v3electionpb.Election/Resign': 'user',
  '/v3lockpb.Lock/Lock': 'user',
  '/v3lockpb.Lock/Unlock': 'user',
};

const WATCH = '/etcdserverpb.Watch/Watch';
/**
 * Methods that take a single request but can run for a long time, because they wait for other holders to release or
 * they stream responses.
 */
const LONG_RUNNING: readonly string[] = [
  '/v3lockpb.Lock/Lock',
  '/v3electionpb.Election/Campaign',
  '/v3electionpb.Election/Observe',
];
const NOW_ENFORCED: GrpcStatus = new EtcdError(
  'unavailable',
  'etcdserver: server stopped',
  'authentication is now required',
).status;

/** A method without access control, and the service that has created it. */
interface Unguarded {
  readonly path: keyof Methods;
  readonly method: GrpcMethod;
  readonly createService: CreateService;
}

export function guardedMethods(
  context: ServiceContext,
  access: AccessControl,
  services: readonly CreateService[],
): GrpcMethods {
  const storesOfStreams: WeakMap<GrpcCall, GuardedStore> = new WeakMap();
  const plain = createMethods(services, { ...context, storeFor: (call) => storesOfStreams.get(call) });
  const grants = new LeaseGrants();
  // Long-running calls that started before authentication was enforced are ended when it is enabled, which forces
  // their clients to call again and be authenticated. So are those from an address that is no longer trusted.
  const unchecked = new OpenCalls();
  access.onChange(() =>
    unchecked.end(({ peer }) => {
      if (!access.isRestricted(peer)) return access.isEnforced ? NOW_ENFORCED : undefined;
      const caller = { ...peer, token: undefined };
      const refusal = access.refusal(caller, { kind: 'known' });
      return refusal?.kind === 'untrusted' ? new AccessError(refusal, caller).status : NOW_ENFORCED;
    }),
  );
  /** The result is not cached, because with thousands of callers a cache would fill the heap with long-lived garbage. */
  const methodFor = ({ path, method, createService }: Unguarded, call: GrpcCall, caller: Caller): GrpcMethod => {
    const store = new GuardedStore(context.store, access, caller, grants);
    if (path !== WATCH) return createService({ ...context, store })[path] as GrpcMethod;
    storesOfStreams.set(call, store);
    return method;
  };

  /**
   * Authorizes a call and passes the caller's version of the method to `allowed`, synchronously if the decision is
   * available immediately.
   */
  const guard = (target: Unguarded, call: GrpcCall, request: Uint8Array, allowed: (own: GrpcMethod) => void): void => {
    const { path, method } = target;
    const sent = callerOf(call.peer, (name) => call.metadata.get(name));
    const caller = method.kind === 'stream' ? access.forStream(sent) : sent;
    const go = (): void => {
      if (need !== undefined && needsChecks(access, caller)) return allowed(methodFor(target, call, caller));
      // The caller may have got full access while the call was waiting.
      if (method.kind === 'stream' || LONG_RUNNING.includes(path)) unchecked.add(call);
      allowed(method);
    };
    let need: AccessRequirement | undefined;
    try {
      need = requiredPermission(path, request, access, caller);
    } catch (error) {
      return endWithError(call, error);
    }
    if (need === undefined) return go();
    const isChange = need.kind === 'manage';
    const isOutdated = isChange && access.isOutdated?.(caller, need) === true;
    if (!isOutdated && access.refusal(caller, need) === undefined) {
      if (isChange) access.record(caller, path.slice(1), undefined);
      return go();
    }
    if (isHealthCheck(path, request) && access.refusal(caller, need)?.kind === 'untrusted')
      return denyIfHealthy(context.store, call);
    decide(access, caller, [need])
      .then((refusal) => {
        if (call.isOver) return;
        if (refusal !== undefined || isChange) access.record(caller, path.slice(1), refusal);
        if (refusal === undefined) go();
        else call.end(new AccessError(refusal, caller).status);
      })
      .catch((error: unknown) => call.fail(error));
  };

  return new Map(plain.map((target) => [target.path, guarded(target)]));

  function guarded(target: Unguarded): GrpcMethod {
    const { path, method } = target;
    if (method.kind === 'unary') {
      const isLongRunning = LONG_RUNNING.includes(path);
      return {
        kind: 'unary',
        handle: (call, request) => {
          if (!needsChecks(access, call.peer)) {
            if (isLongRunning) unchecked.add(call);
            return method.handle(call, request);
          }
          guard(target, call, request, (own) => own.kind === 'unary' && own.handle(call, request));
        },
      };
    }
    return {
      kind: 'stream',
      open: (call) => {
        if (!needsChecks(access, call.peer)) {
          unchecked.add(call);
          return method.open(call);
        }
        let isOpen = false;
        guard(target, call, new Uint8Array(0), (own) => {
          isOpen = true;
          if (own.kind === 'stream') own.open(call);
          call.resume();
        });
        // Pause incoming messages until the method has installed its handlers.
        if (!isOpen) call.pause();
      },
    };
  }
}

function createMethods(services: readonly CreateService[], context: ServiceContext): Unguarded[] {
  return services.flatMap((createService) =>
    Object.entries(createService(context)).map(([path, method]) => ({
      path: path as keyof Methods,
      method,
      createService,
    })),
  );
}

/** Returns whether the method can be called without credentials. */
export function allowsAnonymous(path: keyof Methods): boolean {
  return REQUIRED_ACCESS[path] === 'anybody';
}

/** Returns what a caller needs before its request is read. */
export function minimumAccess(path: keyof Methods): AccessRequirement {
  return REQUIRED_ACCESS[path] === 'status' ? { kind: 'known', isStatus: true } : { kind: 'known' };
}

/** Returns the permission that a call requires, or undefined if anyone may make it. */
function requiredPermission(
  path: keyof Methods,
  request: Uint8Array,
  access: AccessControl,
  caller: Caller,
): AccessRequirement | undefined {
  const required = REQUIRED_ACCESS[path];
  if (required === 'anybody') return undefined;
  if (
    required === 'status' ||
    required === 'user' ||
    (required === 'self' && isAboutSelf(path, request, access, caller))
  )
    return minimumAccess(path);
  return { kind: 'manage', permission: required === 'self' ? 'admin' : required };
}

function isAboutSelf(path: keyof Methods, request: Uint8Array, access: AccessControl, caller: Caller): boolean {
  const { user, roles } = access.principalOf(caller);
  // Do not decode requests from unauthenticated callers.
  if (user === undefined) return false;
  if (path === '/etcdserverpb.Auth/UserGet')
    return decodeMessage('etcdserverpb.AuthUserGetRequest', request).name === user;
  return roles.includes(decodeMessage('etcdserverpb.AuthRoleGetRequest', request).role);
}
