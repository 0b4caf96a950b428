/**
 * Extracts the data that a router needs from an `http` server's request, which middleware such as Express may have
 * modified.
 */
import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { addForwardedFor, endToEndHeaders, toHeaderPairs } from './http-headers.ts';
import type { RequestHead, ShardOf } from './http-routing.ts';
import type { RequestBody } from './owner-exchange.ts';
import { encodeParsedBody } from './parsed-body.ts';

/** Builds the request head. `withBody` is false if the request stream does not contain the body. */
export function incomingHead(
  request: IncomingMessage,
  shardOf: ShardOf<IncomingMessage>,
  { signal, withBody }: { readonly signal: AbortSignal; readonly withBody: boolean },
): RequestHead {
  const { method = 'GET', url = '/', rawHeaders, headers } = request;
  // Forward the original URL. Express and Connect strip the mount path from `url`, and the owner's application will
  // strip it again.
  const { originalUrl } = request as { readonly originalUrl?: unknown };
  const coding = headers['transfer-encoding'];
  const hasBody = withBody && (coding !== undefined || Number(headers['content-length'] ?? 0) > 0);
  const kept = endToEndHeaders(toHeaderPairs(rawHeaders));
  addForwardedFor(kept, request.socket.remoteAddress);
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
    upgrade: undefined,
  };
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
