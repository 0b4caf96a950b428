/** Converts errors to gRPC statuses. etcd clients recognize errors by their messages. */
import { DecodeError, FunkError } from '../../base/errors.ts';
import { type GrpcStatus, STATUS } from '../../io/grpc/status.ts';
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';

/** An error that a service throws to fail a call with a specific gRPC status. */
export class EtcdError extends Error {
  readonly status: GrpcStatus;

  constructor(code: keyof typeof STATUS, message: string) {
    super(message);
    this.name = 'EtcdError';
    this.status = { code: STATUS[code], message };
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
