/** Maps errors to gRPC statuses and to clusterfunk's error codes. */
import { Metadata, type StatusObject, status } from '@grpc/grpc-js';
import { FunkError } from '../../base/errors.ts';
import type { Error as ManagepbError } from '../../gen/managepb/Error.ts';
import { ForwardedRefusal } from './errors.ts';

/** The trailing metadata key that holds an error's stable code. */
export const FUNK_CODE_KEY = 'funk-code';

export type ManagepbCode = 'INVALID' | 'NO_LEADER' | 'GENERIC' | 'UNKNOWN_ID';

interface ErrorMapping {
  readonly status: status;
  readonly managepb: ManagepbCode;
}

const ERROR_MAPPINGS: Readonly<Record<string, ErrorMapping>> = {
  FUNK_NOT_LEADER: { status: status.FAILED_PRECONDITION, managepb: 'NO_LEADER' },
  FUNK_NOT_OPERATIONAL: { status: status.FAILED_PRECONDITION, managepb: 'NO_LEADER' },
  FUNK_LEADER_UNREACHABLE: { status: status.UNAVAILABLE, managepb: 'NO_LEADER' },
  FUNK_NODE_UNREACHABLE: { status: status.UNAVAILABLE, managepb: 'GENERIC' },
  FUNK_UNKNOWN_NODE: { status: status.NOT_FOUND, managepb: 'UNKNOWN_ID' },
  FUNK_ALREADY_MEMBER: { status: status.ALREADY_EXISTS, managepb: 'INVALID' },
  FUNK_ALREADY_ATTACHED: { status: status.ALREADY_EXISTS, managepb: 'INVALID' },
  FUNK_INVALID_REQUEST: { status: status.INVALID_ARGUMENT, managepb: 'INVALID' },
  FUNK_INVALID_ARGUMENT: { status: status.INVALID_ARGUMENT, managepb: 'INVALID' },
  FUNK_TAGS_TOO_LARGE: { status: status.INVALID_ARGUMENT, managepb: 'INVALID' },
  FUNK_STORAGE_FULL: { status: status.RESOURCE_EXHAUSTED, managepb: 'GENERIC' },
  FUNK_REFUSED: { status: status.FAILED_PRECONDITION, managepb: 'GENERIC' },
  FUNK_TASK_NOT_FOUND: { status: status.NOT_FOUND, managepb: 'GENERIC' },
  FUNK_TASK_CONFLICT: { status: status.ABORTED, managepb: 'GENERIC' },
  FUNK_OUTCOME_UNKNOWN: { status: status.DEADLINE_EXCEEDED, managepb: 'GENERIC' },
  FUNK_JOIN_FAILED: { status: status.UNAVAILABLE, managepb: 'GENERIC' },
  FUNK_STOPPED: { status: status.UNAVAILABLE, managepb: 'GENERIC' },
  FUNK_STREAM_LIMIT: { status: status.RESOURCE_EXHAUSTED, managepb: 'GENERIC' },
  FUNK_NO_LEADER: { status: status.UNAVAILABLE, managepb: 'NO_LEADER' },
  FUNK_BUSY: { status: status.RESOURCE_EXHAUSTED, managepb: 'GENERIC' },
  FUNK_TOO_LARGE: { status: status.INVALID_ARGUMENT, managepb: 'INVALID' },
  FUNK_STORE_FULL: { status: status.RESOURCE_EXHAUSTED, managepb: 'GENERIC' },
  FUNK_INVALID_KV_REQUEST: { status: status.INVALID_ARGUMENT, managepb: 'INVALID' },
  FUNK_SESSION_EXPIRED: { status: status.FAILED_PRECONDITION, managepb: 'INVALID' },
  FUNK_SESSION_MISUSED: { status: status.FAILED_PRECONDITION, managepb: 'INVALID' },
  FUNK_REPLY_GONE: { status: status.FAILED_PRECONDITION, managepb: 'GENERIC' },
  FUNK_UNKNOWN_CALLER: { status: status.UNAUTHENTICATED, managepb: 'GENERIC' },
  FUNK_FORBIDDEN: { status: status.PERMISSION_DENIED, managepb: 'GENERIC' },
  FUNK_BAD_TOKEN: { status: status.UNAUTHENTICATED, managepb: 'GENERIC' },
  FUNK_BAD_CERTIFICATE_REQUEST: { status: status.INVALID_ARGUMENT, managepb: 'INVALID' },
  FUNK_CALLER_GONE: { status: status.CANCELLED, managepb: 'GENERIC' },
};

/** The mapping for errors that are not in the table. */
const UNEXPECTED: ErrorMapping = { status: status.INTERNAL, managepb: 'GENERIC' };

/** The status returned when a call fails because of a bug. */
export const INTERNAL_ERROR: { readonly code: status; readonly details: string } = {
  code: status.INTERNAL,
  details: "internal error; see this node's log",
};

/**
 * The maximum size of a status message, which may quote a request of any size. The message is sent percent-encoded in a
 * trailer, and common clients accept only 8 KiB of trailers.
 */
const DETAILS_BYTES_MAX = 2_000;

/** Returns true if the error is listed in the table. Any other error must be reported as an internal error. */
export function isExpectedError(error: unknown): boolean {
  return error instanceof ForwardedRefusal || findMapping(error) !== UNEXPECTED;
}

export function grpcStatus(error: unknown): status {
  return error instanceof ForwardedRefusal ? error.status : findMapping(error).status;
}

/**
 * Returns a gRPC status with the stable error code in its metadata. For errors that are not in the table, the message
 * is not sent.
 */
export function statusResponse(error: unknown): StatusObject {
  const metadata = new Metadata();
  const code = error instanceof ForwardedRefusal ? error.funkCode : error instanceof FunkError ? error.code : '';
  if (code !== '') metadata.set(FUNK_CODE_KEY, code);
  return { code: grpcStatus(error), details: formatDetails(error), metadata };
}

/** Converts an error to clusterfunk's format. */
export function managepbError(error: unknown): ManagepbError {
  return { errorCode: managepbCode(error), message: formatDetails(error) };
}

export function managepbCode(error: unknown): ManagepbCode {
  const held =
    error instanceof ForwardedRefusal && Object.hasOwn(ERROR_MAPPINGS, error.funkCode)
      ? ERROR_MAPPINGS[error.funkCode]
      : undefined;
  return (held ?? findMapping(error)).managepb;
}

function findMapping(error: unknown): ErrorMapping {
  return error instanceof FunkError ? (ERROR_MAPPINGS[error.code] ?? UNEXPECTED) : UNEXPECTED;
}

function formatDetails(error: unknown): string {
  return error instanceof FunkError ? boundedDetails(error.message) : INTERNAL_ERROR.details;
}

/**
 * Shortens a long message by removing its middle, because the reason often follows the quoted input. It also replaces
 * lone surrogates, which grpc-js cannot encode.
 */
export function boundedDetails(message: string): string {
  const bytes = Buffer.from(message);
  if (bytes.length <= DETAILS_BYTES_MAX) return bytes.toString();
  // Leave space for the ellipsis, and for a partial character on each side of it.
  const kept = DETAILS_BYTES_MAX / 2 - 10;
  return `${bytes.toString('utf8', 0, kept)}…${bytes.toString('utf8', bytes.length - kept)}`;
}
