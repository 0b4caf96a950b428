/** Defines the permission that each management method requires, and checks it before the method is called. */
import {
  type Metadata,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
  type ServerListener,
} from '@grpc/grpc-js';
import { toAccessError } from '../../api/access/access-errors.ts';
import { type AccessControl, decide, isAllowedNow, isPrivileged, needsChecks } from '../../api/access/access-control.ts';
import { type Caller, type AccessRequirement, isPublic, type Refusal } from '../../model/security/access.ts';
import { findPolicy, indexByMethod, type Permission } from '../../api/management/methods.ts';
import { INTERNAL_ERROR, statusResponse } from '../../api/management/status.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import { peerText } from './peer-text.ts';

/** The standard gRPC services have no generated types, so they are not in the method table. */
const STANDARD_METHODS: ReadonlyMap<string, Permission | 'status'> = indexByMethod<Permission | 'status'>({
  // Health checks are public because they reveal only the node's state and its cluster's ID.
  'grpc.health.v1.Health': { Check: 'anybody', Watch: 'anybody', List: 'anybody' },
  'grpc.reflection.v1.ServerReflection': { ServerReflectionInfo: 'status' },
  'grpc.reflection.v1alpha.ServerReflection': { ServerReflectionInfo: 'status' },
});

/**
 * Returns the permission that a method requires, or undefined if anyone may call it. `path` has the form
 * `/package.Service/Method`.
 */
export function permissionForMethod(path: string): AccessRequirement | undefined {
  const method = path.slice(1);
  // An unknown method requires the highest permission.
  const permission = findPolicy(method)?.permission ?? STANDARD_METHODS.get(method) ?? 'admin';
  if (permission === 'anybody') return undefined;
  if (permission === 'status') return { kind: 'known', isStatus: true };
  return permission === 'known' ? { kind: 'known' } : { kind: 'manage', permission };
}

/** Calls `end` when the caller of a stream loses permission to use it. Returns a function that stops watching. */
export function whileAllowed(
  access: AccessControl,
  caller: Caller,
  method: string,
  end: (error: Error) => void,
): () => void {
  const need = permissionForMethod(`/${method}`);
  return access.onChange(() => {
    const refusal = need && access.refusal(caller, need);
    if (refusal !== undefined && refusal.kind !== 'unready') end(toAccessError(refusal));
  });
}

/**
 * Authorizes a call, and records denials and changes in the audit log. Resolves with undefined if the call is allowed.
 */
export async function authorizeMethod(
  access: AccessControl,
  caller: Caller,
  path: string,
): Promise<Refusal | undefined> {
  const need = needsChecks(access, caller) ? permissionForMethod(path) : undefined;
  if (need === undefined) return undefined;
  const decided = await decide(access, caller, [need]);
  // Without a leader, an unsecured node cannot know whether the cluster has users. Allow the call, because a cluster
  // without users must remain manageable.
  const refusal = decided?.kind === 'unready' && need.kind === 'manage' ? undefined : decided;
  const isAudited = isPrivileged(need) && findPolicy(path.slice(1))?.isRoutine !== true;
  if (refusal !== undefined || isAudited) access.record(caller, path.slice(1), refusal);
  return refusal;
}

function mayRefuse(access: AccessControl, need: AccessRequirement, call: ServerInterceptingCallInterface): boolean {
  if (access.isEnforced) return true;
  return !isPublic(need) && access.isRestricted({ address: peerText(call.getPeer()), identity: undefined });
}

/** A request that arrives later than this after its headers needs a new confirmation, as the node may be cut off now. */
const AUTHORIZED_MS = 250;

/**
 * Creates an interceptor that rejects calls before their request is read or decoded. Calls that need no check pass
 * through unchanged.
 */
export function createAuthInterceptor(
  access: AccessControl,
  callerOf: (call: ServerInterceptingCallInterface, metadata: Metadata) => Caller,
  reportFailure: ReportFailure,
): ServerInterceptor {
  return ({ path, requestStream }, call) => {
    const need = permissionForMethod(path);
    // Return the call unwrapped if no check is needed. The cast only satisfies the return type.
    if (need === undefined || !mayRefuse(access, need, call)) return call as ServerInterceptingCall;
    let caller: Caller | undefined;
    let authorizedAt = 0;
    const fail = (error: unknown): void => {
      reportFailure(error, `authorizing ${path.slice(1)}`);
      call.sendStatus(INTERNAL_ERROR);
    };
    const listener: ServerListener = {
      onReceiveMetadata: (metadata, next) => {
        const proceed = (refusal: Refusal | undefined): void => {
          authorizedAt = performance.now();
          if (refusal === undefined) next(metadata);
          else call.sendStatus(statusResponse(toAccessError(refusal)));
        };
        try {
          caller = callerOf(call, metadata);
          // Privileged calls are also audited.
          if (!isPrivileged(need) && isAllowedNow(access, caller, [need])) proceed(undefined);
          else authorizeMethod(access, caller, path).then(proceed).catch(fail);
        } catch (error) {
          fail(error);
        }
      },
      // The handler of a single request starts now, and the caller may have lost its permission while it was waiting.
      onReceiveHalfClose: (next) => {
        const proceed = (refusal: Refusal | undefined): void =>
          refusal === undefined || refusal.kind === 'unready'
            ? next()
            : call.sendStatus(statusResponse(toAccessError(refusal)));
        if (requestStream || caller === undefined) next();
        else if (performance.now() - authorizedAt < AUTHORIZED_MS) proceed(access.refusal(caller, need));
        else decide(access, caller, [need]).then(proceed).catch(fail);
      },
    };
    return new ServerInterceptingCall(call, { start: (next) => next(listener) });
  };
}
