/** Defines the permission that each management method requires, and checks it before the method is called. */
import type { Metadata, ServerInterceptingCall, ServerInterceptor } from '@grpc/grpc-js';
import { toAccessError } from '../../api/access/access-errors.ts';
import {
  type AccessControl,
  decide,
  isAllowedNow,
  isPrivileged,
  needsChecks,
} from '../../api/access/access-control.ts';
import { type Caller, type AccessRequirement, isPublic, type Refusal } from '../../model/security/access.ts';
import { findPolicy, indexByMethod, type Permission } from '../../api/management/methods.ts';
import { INTERNAL_ERROR, statusResponse } from '../../api/management/status.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import { type NextCall, InterceptedCall } from './intercepted-call.ts';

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

function mayRefuse(access: AccessControl, need: AccessRequirement, call: NextCall): boolean {
  if (access.isEnforced) return true;
  return !isPublic(need) && access.isRestricted({ address: call.getPeer(), identity: undefined });
}

/** A request that arrives later than this after its headers needs a new confirmation, as the node may be cut off now. */
const AUTHORIZED_MS = 250;

/** What all calls of one method share. */
interface Guard {
  readonly access: AccessControl;
  readonly callerOf: (call: NextCall, metadata: Metadata) => Caller;
  readonly reportFailure: ReportFailure;
  readonly path: string;
  readonly requestStream: boolean;
  readonly need: AccessRequirement;
}

/** grpc-js reads a request only after the handler's side has received the metadata, which this holds back. */
class GuardedCall extends InterceptedCall {
  readonly #guard: Guard;
  #caller: Caller | undefined;
  #authorizedAt = 0;

  constructor(call: NextCall, guard: Guard) {
    super(call);
    this.#guard = guard;
  }

  override onReceiveMetadata(metadata: Metadata): void {
    const { access, callerOf, path, need } = this.#guard;
    const proceed = (refusal: Refusal | undefined): void => {
      this.#authorizedAt = performance.now();
      if (refusal === undefined) super.onReceiveMetadata(metadata);
      else this.#refuse(refusal);
    };
    try {
      const caller = callerOf(this.inner, metadata);
      this.#caller = caller;
      // Privileged calls are also audited.
      if (!isPrivileged(need) && isAllowedNow(access, caller, [need])) proceed(undefined);
      else this.#whenDecided(authorizeMethod(access, caller, path), proceed);
    } catch (error) {
      this.#fail(error);
    }
  }

  /** The handler of a single request starts now, and the caller may have lost its permission while it was waiting. */
  override onReceiveHalfClose(): void {
    const { access, need, requestStream } = this.#guard;
    const caller = this.#caller;
    const proceed = (refusal: Refusal | undefined): void =>
      refusal === undefined || refusal.kind === 'unready' ? super.onReceiveHalfClose() : this.#refuse(refusal);
    if (requestStream || caller === undefined) super.onReceiveHalfClose();
    else if (performance.now() - this.#authorizedAt < AUTHORIZED_MS) proceed(access.refusal(caller, need));
    else this.#whenDecided(decide(access, caller, [need]), proceed);
  }

  #whenDecided(decision: Promise<Refusal | undefined>, proceed: (refusal: Refusal | undefined) => void): void {
    decision.then(proceed).catch((error: unknown) => this.#fail(error));
  }

  #refuse(refusal: Refusal): void {
    this.sendStatus(statusResponse(toAccessError(refusal)));
  }

  #fail(error: unknown): void {
    this.#guard.reportFailure(error, `authorizing ${this.#guard.path.slice(1)}`);
    this.sendStatus(INTERNAL_ERROR);
  }
}

/**
 * Creates an interceptor that rejects calls before their request is read or decoded. Calls that need no check pass
 * through unchanged. It must follow `PacedCalls`, which formats the peer's address.
 */
export function createAuthInterceptor(
  access: AccessControl,
  callerOf: Guard['callerOf'],
  reportFailure: ReportFailure,
): ServerInterceptor {
  // grpc-js calls an interceptor only for the methods that the server has, so this map is bounded.
  const guards = new Map<string, Guard | undefined>();
  return ({ path, requestStream }, call) => {
    if (!guards.has(path)) {
      const need = permissionForMethod(path);
      guards.set(path, need && { access, callerOf, reportFailure, path, requestStream, need });
    }
    const guard = guards.get(path);
    // Return the call unwrapped if no check is needed. The cast only satisfies the return type.
    if (guard === undefined || !mayRefuse(access, guard.need, call)) return call as ServerInterceptingCall;
    return new GuardedCall(call, guard).asResult();
  };
}
