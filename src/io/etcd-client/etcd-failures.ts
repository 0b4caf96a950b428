/** Classifies errors from etcd calls. The caller decides whether to retry. */
import { status } from '@grpc/grpc-js';
import { wasNotAccepted } from '../channels/resendable-call.ts';
import { statusOf } from '../grpc-status.ts';

/**
 * The status codes that indicate that a member is unable to respond. etcd uses other codes when it rejects a request.
 */
const NO_RESPONSE: readonly status[] = [
  status.UNAVAILABLE,
  status.DEADLINE_EXCEEDED,
  status.UNKNOWN,
  status.INTERNAL,
  status.CANCELLED,
];
/** Matches errors that are specific to one member, because it is a learner, runs an old version, or is lagging. */
const MEMBER_REFUSES = /not supported for learner|not capable|too many requests/;
const NEVER_SENT = /^(?:No connection established|Name resolution failed|Channel closed before call started)/;

// etcd uses the same status code for several errors, so these can only be recognized by their messages.
export const LEASE_EXISTS: RegExp = /lease already exists/;
export const NO_LEADER: RegExp = /no leader/;
export const NO_PERMISSION: RegExp = /permission denied|user name is empty/;
export const OLD_TOKEN: RegExp = /invalid auth token|revision of auth store is old/;

export interface EtcdFailure {
  readonly kind: 'failed';
  readonly reason: string;
  /** Whether etcd rejected the request, in which case any other member would reject it too. */
  readonly isRefused: boolean;
  /** Whether the request may have taken effect despite the failure. */
  readonly isDoubtful?: boolean;
  /** Whether the endpoint does not implement the method, for example because it is not an etcd server. */
  readonly isUnsupported?: boolean;
}

/** Converts a gRPC error to an `EtcdFailure`. `error` is null if the call ended without an error or a response. */
export function classifyError(error: unknown): EtcdFailure {
  if (error === null)
    return { kind: 'failed', reason: 'the connection was closed', isRefused: false, isDoubtful: true };
  const { code, details } = statusOf(error);
  const reason = code === status.DEADLINE_EXCEEDED ? 'the attempt timed out' : plainReason(details);
  if (NO_RESPONSE.includes(code))
    return {
      kind: 'failed',
      reason,
      isRefused: false,
      isDoubtful: !NEVER_SENT.test(details) && !wasNotAccepted(statusOf(error)),
    };
  if (code === status.UNIMPLEMENTED) return { kind: 'failed', reason, isRefused: false, isUnsupported: true };
  return { kind: 'failed', reason, isRefused: !MEMBER_REFUSES.test(reason) };
}

/**
 * Extracts the system error from the message for a failed connection. The rest of the message describes gRPC internals.
 */
function plainReason(details: string): string {
  return (/Last error: (?:Error: )?(.+?)(?:\. Resolution note:.*)?$/s.exec(details)?.[1] ?? details).trim();
}
