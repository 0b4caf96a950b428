/** Parses the headers of a request, and validates them against the rules of HTTP/2 (RFC 9113 8.2, 8.3) and gRPC. */
import type { HeaderField } from './http2/hpack-decoder.ts';
import { Metadata } from './metadata.ts';
import { type GrpcStatus, STATUS } from './status.ts';

export interface RequestHead {
  readonly path: string;
  readonly metadata: Metadata;
  /** The value of `grpc-timeout`, or Infinity if it is absent. */
  readonly timeoutMs: number;
  /** The HTTP status, which differs from 200 if the request is not a gRPC call. */
  readonly httpStatus: number;
  /** The error status if the call must be rejected before it starts, or undefined otherwise. */
  readonly refusal: GrpcStatus | undefined;
}

/** Stands for headers that were discarded because they exceed the size limit. */
export const OVERSIZED_HEAD: RequestHead = {
  path: '',
  metadata: new Metadata([]),
  timeoutMs: Number.POSITIVE_INFINITY,
  httpStatus: 200,
  refusal: { code: STATUS.resourceExhausted, message: "the request's headers are too large: send less metadata" },
};

const GRPC_TYPE = /^application\/grpc(?:$|[+;])/;
const TIMEOUT = /^(\d{1,8})([HMSmun])$/;
const UNIT_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };

/**
 * Parses the request headers, and returns undefined for a malformed request. `:authority` may have any value, because
 * `etcdctl` 3.4 sends a URL there and version 3.5.0 of the Go client sends `#initially=[...]`. `node:http2` resets both
 * kinds of request.
 */
export function readRequestHead(fields: readonly HeaderField[]): RequestHead | undefined {
  const pseudo = { method: '', scheme: '', path: '' };
  let count = 0;
  for (; fields[count]?.name.startsWith(':'); count++) if (!addPseudoHeader(pseudo, fields, count)) return undefined;
  for (let at = count; at < fields.length; at++) if (!isAllowed(fields[at] as HeaderField)) return undefined;
  const { method, scheme, path } = pseudo;
  if (method === '' || scheme === '' || path === '') return undefined;
  const metadata = new Metadata(fields);
  const timeout = metadata.get('grpc-timeout');
  const timeoutMs = parseTimeout(timeout);
  return {
    path,
    metadata,
    timeoutMs: timeoutMs ?? Number.POSITIVE_INFINITY,
    httpStatus: method !== 'POST' ? 405 : GRPC_TYPE.test(metadata.get('content-type') ?? '') ? 200 : 415,
    refusal:
      timeoutMs === undefined
        ? { code: STATUS.internal, message: `malformed grpc-timeout: ${timeout}` }
        : validateEncoding(metadata.get('grpc-encoding')),
  };
}

/** Returns false for an unknown or duplicate pseudo-header. */
function addPseudoHeader(
  pseudo: { method: string; scheme: string; path: string },
  fields: readonly HeaderField[],
  at: number,
): boolean {
  const { name, value, isValid } = fields[at] as HeaderField;
  for (let before = 0; before < at; before++) if (fields[before]?.name === name) return false;
  if (name === ':method') pseudo.method = value;
  else if (name === ':scheme') pseudo.scheme = value;
  else if (name === ':path') pseudo.path = value;
  else if (name !== ':authority') return false;
  return isValid;
}

/** Returns false for connection-specific headers, which HTTP/2 forbids. */
function isAllowed({ name, value, isValid }: HeaderField): boolean {
  switch (name) {
    case 'connection':
    case 'proxy-connection':
    case 'keep-alive':
    case 'transfer-encoding':
    case 'upgrade':
      return false;
    case 'te':
      return value === 'trailers';
    default:
      return isValid && !name.startsWith(':');
  }
}

/** Parses `grpc-timeout` into milliseconds. Returns undefined if it is malformed. */
function parseTimeout(text: string | undefined): number | undefined {
  if (text === undefined) return Number.POSITIVE_INFINITY;
  const [, amount, unit = ''] = TIMEOUT.exec(text) ?? [];
  return amount === undefined ? undefined : Number(amount) * (UNIT_MS[unit] as number);
}

function validateEncoding(encoding: string | undefined): GrpcStatus | undefined {
  if (encoding === undefined || encoding === 'identity') return undefined;
  return {
    code: STATUS.unimplemented,
    message: `grpc: Decompressor is not installed for grpc-encoding "${encoding}"`,
    trailers: { 'grpc-accept-encoding': 'identity' },
  };
}
