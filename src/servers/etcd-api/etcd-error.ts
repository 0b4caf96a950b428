/** Converts errors to gRPC statuses. etcd clients recognize errors by their messages. */
import { DecodeError, FunkError } from '../../base/errors.ts';
import { encodeStatusMessage, type GrpcStatus, STATUS } from '../../io/grpc/status.ts';
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';

/** The trailer that explains an error. Clients compare the whole message, so nothing can be appended to it. */
const REASON_TRAILER = 'funknode-reason';
const REASON_LENGTH_MAX = 300;

/** An error that a service throws to fail a call with a specific gRPC status. */
export class EtcdError extends Error {
  readonly status: GrpcStatus;

  constructor(code: keyof typeof STATUS, message: string, reason?: string) {
    super(message);
    this.name = 'EtcdError';
    const trailers = reason && { [REASON_TRAILER]: encodeStatusMessage(reason.slice(0, REASON_LENGTH_MAX).trim()) };
    this.status = { code: STATUS[code], message, ...(trailers && { trailers }) };
  }
}

/** Ends a call with the status that corresponds to an error. Unexpected errors are also reported. */
export function endWithError(call: GrpcCall, error: unknown): void {
  const status = toGrpcStatus(error);
  if (status === undefined) call.fail(error);
  else call.end(status);
}

/** Returns the gRPC status for an error, or undefined if the error is unexpected. */
export function toGrpcStatus(error: unknown): GrpcStatus | undefined {
  if (error instanceof EtcdError) return error.status;
  if (error instanceof DecodeError)
    return { code: STATUS.internal, message: `grpc: error unmarshalling request: proto: ${error.message}` };
  if (error instanceof FunkError) return { code: STATUS.unknown, message: `etcdserver: ${error.message}` };
  return undefined;
}
