/**
 * Extracts the data that a router needs from an `http` server's request, which middleware such as Express may have
 * modified.
 */
import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { addForwardedFor, endToEndHeaders, toHeaderPairs } from './http-headers.ts';
import type { RequestHead, ShardOf } from './http-host.ts';
import type { RequestBody } from './owner-exchange.ts';
import { RouteError } from '../shared/route-error.ts';
import { TRANSIT_HEADERS } from '../shared/route-headers.ts';

/** Builds the request head. `withBody` is false if the request stream does not contain the body. */
export function incomingHead(
  request: IncomingMessage,
  shardOf: ShardOf<IncomingMessage>,
  {
    signal,
    withBody,
    behindProxy,
  }: { readonly signal: AbortSignal; readonly withBody: boolean; readonly behindProxy: boolean },
): RequestHead {
  const { method = 'GET', url = '/', rawHeaders, headers } = request;
  // Forward the original URL. Express and Connect strip the mount path from `url`, and the owner's application will
  // strip it again.
  const { originalUrl } = request as { readonly originalUrl?: unknown };
  const coding = headers['transfer-encoding'];
  const hasBody = withBody && (coding !== undefined || Number(headers['content-length'] ?? 0) > 0);
  const kept = endToEndHeaders(toHeaderPairs(rawHeaders));
  addForwardedFor(kept, request.socket.remoteAddress, behindProxy);
  // Node.js removes only the chunked encoding. Any other transfer codings still apply to the body.
  if (hasBody && kept['content-length'] === undefined)
    kept['transfer-encoding'] = coding !== undefined && /,\s*chunked$/i.test(coding) ? coding : 'chunked';
  return {
    method,
    url: typeof originalUrl === 'string' ? originalUrl : url,
    header: (name) => (Object.hasOwn(headers, name) ? headers[name]?.toString() : undefined),
    headers: kept,
    shardOf: (count) => shardOf(request, count),
    body: hasBody ? () => takeBody(request) : undefined,
    signal,
    isEncrypted: (request.socket as Partial<TLSSocket>).encrypted === true,
    upgrade: undefined,
  };
}

export function removeTransitHeaders(request: IncomingMessage): void {
  if (!TRANSIT_HEADERS.some((name) => name in request.headers)) return;
  // Node.js builds both objects on first use, and expects `rawHeaders` to have its original length then.
  for (const headers of [request.headers, request.headersDistinct ?? {}])
    for (const name of TRANSIT_HEADERS) delete headers[name];
  const raw = request.rawHeaders;
  for (let at = raw.length - 2; at >= 0; at -= 2)
    if (TRANSIT_HEADERS.includes((raw[at] as string).toLowerCase())) raw.splice(at, 2);
}

function takeBody(request: IncomingMessage): RequestBody {
  const trailers = (): [string, string][] => toHeaderPairs(request.rawTrailers);
  // Drain a discarded body, because otherwise the caller could not finish sending and might never read the response.
  if (!request.readableDidRead) return { stream: request, trailers, discard: () => request.resume() };
  const { bytes, contentType } = encodeParsedBody(request);
  const isChunked = request.headers['transfer-encoding'] !== undefined;
  const headers = {
    'content-type': contentType,
    'content-encoding': undefined,
    'transfer-encoding': isChunked ? 'chunked' : undefined,
    'content-length': isChunked ? undefined : String(bytes.length),
  };
  return { stream: Readable.from([bytes], { objectMode: false }), trailers, headers };
}

interface EncodedBody {
  /** The uncompressed body. */
  readonly bytes: Uint8Array;
  readonly contentType: string | undefined;
}

const JSON_TYPE = /^[^;]*[/+]json\s*(?:;|$)/i;
const FORM_TYPE = /^application\/x-www-form-urlencoded\s*(?:;|$)/i;

/**
 * Re-encodes a body that a parser such as `express.json()` has already read, so that the same parser on the owner
 * produces the same value. Encodes the parsed body of a request.
 *
 * @throws {RouteError} if the body cannot be reconstructed from the request.
 */
function encodeParsedBody(request: IncomingMessage): EncodedBody {
  const { body, rawBody } = request as { readonly body?: unknown; readonly rawBody?: unknown };
  const type = request.headers['content-type'];
  // NestJS, and applications that verify signatures, keep the exact bytes in `rawBody`.
  const bytes = [rawBody, body].find((value) => value instanceof Uint8Array);
  if (request.readableEnded && bytes !== undefined) return { bytes, contentType: type };
  const text = request.readableEnded ? encodeText(request, body, type ?? '') : undefined;
  if (text === undefined) {
    const message = 'the body was read before the router got the request; put the router before the body parser';
    throw new RouteError('not-forwardable', message);
  }
  return { bytes: Buffer.from(text), contentType: type?.replace(/(;\s*charset=)(?!"?utf-8)[^;]*/i, '$1utf-8') };
}

function encodeText({ headers }: IncomingMessage, body: unknown, type: string): string | undefined {
  if (body === undefined) return undefined;
  if (typeof body === 'string') {
    // Determine the parser from the length. A text parser preserves the length, whereas a JSON parser that accepts a
    // bare string removes its quotes.
    const length = headers['content-encoding'] === undefined ? Number(headers['content-length']) : Number.NaN;
    return JSON_TYPE.test(type) && length >= Buffer.byteLength(body) + 2 ? JSON.stringify(body) : body;
  }
  if (JSON_TYPE.test(type)) return JSON.stringify(body);
  if (!FORM_TYPE.test(type) || typeof body !== 'object' || body === null) return undefined;
  return new URLSearchParams(Object.entries(body).flatMap(([name, value]) => formFields(name, value))).toString();
}

/**
 * Writes nested values in the bracket notation that the extended parser reads. The parser has already limited their
 * depth.
 */
function formFields(name: string, value: unknown): [string, string][] {
  if (typeof value !== 'object' || value === null) return [[name, String(value)]];
  const isRepeated = Array.isArray(value) && value.length > 1 && value.every((item) => typeof item === 'string');
  return Object.entries(value).flatMap(([key, item]) => formFields(isRepeated ? name : `${name}[${key}]`, item));
}
