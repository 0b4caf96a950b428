/** Builds the HTTP responses for requests that a router rejects. */
import { refusalHeaders, type RouteError } from '../shared/route-error.ts';
import type { RouteReason } from '../shared/route-headers.ts';

export interface HttpRefusal {
  readonly status: number;
  readonly headers: Record<string, string>;
  readonly body: string;
}

/** The HTTP status for each rejection reason. All other reasons map to 503, because a retry may succeed. */
const STATUS: Readonly<Partial<Record<RouteReason, number>>> = {
  moved: 421,
  'bad-key': 400,
  'too-many-hops': 508,
  broken: 502,
  timeout: 504,
  'handler-failed': 500,
  'not-forwardable': 502,
};
/** The Retry-After value in seconds. A shard handover takes a fraction of a second. */
const RETRY_AFTER = '1';

export function statusOfRefusal(reason: RouteReason): number {
  return STATUS[reason] ?? 503;
}

export function httpRefusal(error: RouteError): HttpRefusal {
  const status = statusOfRefusal(error.reason);
  const body = JSON.stringify({ code: error.code, reason: error.reason, message: error.message });
  const headers: Record<string, string> = {
    ...refusalHeaders(error),
    'content-type': 'application/json',
    'content-length': String(Buffer.byteLength(body)),
  };
  if (status === 503) headers['retry-after'] = RETRY_AFTER;
  // A client that keeps its connection would be refused for ever, and would keep the server from closing.
  if (error.reason === 'stopping') headers['connection'] = 'close';
  return { status, headers, body };
}
