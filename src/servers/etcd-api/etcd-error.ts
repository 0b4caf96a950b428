/** A request that is answered with an error. Clients of etcd recognise errors by their texts. */
import { DecodeError, FunkError } from '../../base/errors.ts';
import { type GrpcStatus, STATUS } from '../../io/grpc/status.ts';
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';

/** What a service throws or rejects with to answer a call with this status. */
export class EtcdError extends Error {
  readonly status: GrpcStatus;

  constructor(code: keyof typeof STATUS, message: string) {
    super(message);
    this.name = 'EtcdError';
    this.status = { code: STATUS[code], message };
  }
}

/** Ends a call with the status for an error. An unexpected error is also reported. */
export function endWithError(call: GrpcCall, error: unknown): void {
  const status = statusOf(error);
  if (status === undefined) call.fail(error);
  else call.end(status);
}

/** Undefined for an unexpected error. */
export function statusOf(error: unknown): GrpcStatus | undefined {
  if (error instanceof EtcdError) return error.status;
  if (error instanceof DecodeError)
    return { code: STATUS.internal, message: `grpc: error unmarshalling request: proto: ${error.message}` };
  if (error instanceof FunkError) return { code: STATUS.unknown, message: `etcdserver: ${error.message}` };
  return undefined;
}
