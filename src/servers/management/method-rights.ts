/** What each method of the management port needs, and the check before any of them is called. */
import {
  type Metadata,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
  ServerListenerBuilder,
} from '@grpc/grpc-js';
import { errorOfRefusal } from '../../api/access/access-errors.ts';
import { type AccessControl, decide } from '../../api/access/access-control.ts';
import type { Caller, Need, Refusal } from '../../model/access.ts';
import { findPolicy, indexByMethod, type Permission } from '../../api/management/methods.ts';
import { INTERNAL_ERROR, statusResponse } from '../../api/management/status.ts';
import type { ReportFailure } from '../../model/contained-failures.ts';

/** The standard gRPC services have no generated types, so they are not in the method table. */
const STANDARD_METHODS: ReadonlyMap<string, Permission> = indexByMethod<Permission>({
  // The state alone, as `/readyz` tells it.
  'grpc.health.v1.Health': { Check: 'anybody', Watch: 'anybody', List: 'anybody' },
  'grpc.reflection.v1.ServerReflection': { ServerReflectionInfo: 'known' },
  'grpc.reflection.v1alpha.ServerReflection': { ServerReflectionInfo: 'known' },
});

/** Undefined: anybody may call it. `path`: `/package.Service/Method`. */
export function needOfMethod(path: string): Need | undefined {
  const method = path.slice(1);
  // An unknown method requires the highest permission.
  const permission = findPolicy(method)?.permission ?? STANDARD_METHODS.get(method) ?? 'admin';
  if (permission === 'anybody') return undefined;
  return permission === 'known' ? { kind: 'known' } : { kind: 'manage', right: permission };
}

/** For a stream: calls `end` when its caller loses the right to it. Returns the function that ends this. */
export function whileAllowed(
  access: AccessControl,
  caller: Caller,
  method: string,
  end: (error: Error) => void,
): () => void {
  const need = needOfMethod(`/${method}`);
  return access.onChange(() => {
    const refusal = need && access.refusal(caller, need);
    if (refusal !== undefined && refusal.kind !== 'unready') end(errorOfRefusal(refusal));
  });
}

function isChange(need: Need): boolean {
  return need.kind === 'manage' && need.right !== 'read';
}

/** Decides about a call, and records it where that is due. Undefined: it may be performed. */
export async function refusalOfMethod(
  access: AccessControl,
  caller: Caller,
  path: string,
): Promise<Refusal | undefined> {
  const need = access.isEnforced ? needOfMethod(path) : undefined;
  if (need === undefined) return undefined;
  const decided = await decide(access, caller, [need]);
  // Without a leader nobody knows of users, and a cluster without users is managed then, too.
  const refusal = decided?.kind === 'unready' && need.kind === 'manage' ? undefined : decided;
  if (refusal !== undefined || isChange(need)) access.record(caller, path.slice(1), refusal);
  return refusal;
}

/** Refuses calls before their request is read or decoded. While nothing is enforced, calls pass as they are. */
export function checkingCalls(
  access: AccessControl,
  callerOf: (call: ServerInterceptingCallInterface, metadata: Metadata) => Caller,
  reportFailure: ReportFailure,
): ServerInterceptor {
  return ({ path }, call) => {
    const need = access.isEnforced ? needOfMethod(path) : undefined;
    // A call that is not checked needs nothing around it, though the type asks for that.
    if (need === undefined) return call as ServerInterceptingCall;
    const listener = new ServerListenerBuilder()
      .withOnReceiveMetadata((metadata, next) => {
        const check = async (): Promise<void> => {
          const refusal = await refusalOfMethod(access, callerOf(call, metadata), path);
          if (refusal === undefined) next(metadata);
          else call.sendStatus(statusResponse(errorOfRefusal(refusal)));
        };
        check().catch((error: unknown) => {
          reportFailure(error, `authorizing ${path.slice(1)}`);
          call.sendStatus(INTERNAL_ERROR);
        });
      })
      .build();
    return new ServerInterceptingCall(call, { start: (next) => next(listener) });
  };
}
