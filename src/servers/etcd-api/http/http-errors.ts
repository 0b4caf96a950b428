/** Formats JSON gateway errors the way etcd does. */
import { STATUS_CODES, type ServerResponse } from 'node:http';
import { type GrpcStatus, STATUS } from '../../../io/grpc/status.ts';
import { jsonText } from './json-codec.ts';

/** The HTTP status code for each gRPC status code. */
const CODES: ReadonlyMap<number, number> = new Map<number, number>([
  [STATUS.cancelled, 408],
  [STATUS.invalidArgument, 400],
  [STATUS.deadlineExceeded, 504],
  [STATUS.notFound, 404],
  [STATUS.alreadyExists, 409],
  [STATUS.permissionDenied, 403],
  [STATUS.resourceExhausted, 429],
  [STATUS.failedPrecondition, 412],
  [STATUS.aborted, 409],
  [STATUS.outOfRange, 400],
  [STATUS.unimplemented, 501],
  [STATUS.unavailable, 503],
  [STATUS.unauthenticated, 401],
]);

function statusCodeOf(grpcCode: number): number {
  return CODES.get(grpcCode) ?? 500;
}

export function sendError(response: ServerResponse, { code, message, trailers = {} }: GrpcStatus): void {
  for (const [name, value] of Object.entries(trailers)) response.setHeader(`Grpc-Trailer-${name}`, value);
  response.writeHead(statusCodeOf(code), { 'Content-Type': 'application/json' });
  response.end(jsonText({ error: message, message, code }));
}

/** Formats an error as the last line of a stream that has already started. */
export function streamErrorText({ code, message }: GrpcStatus): string {
  const http = statusCodeOf(code);
  return jsonText({ error: { grpc_code: code, http_code: http, message, http_status: STATUS_CODES[http] } });
}
