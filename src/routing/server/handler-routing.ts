/** Routing for `http` servers. A request is either served locally or forwarded to the owner of its shard. */
import type { IncomingMessage, InformationEvent, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { finished } from 'node:stream';
import type { Ownership } from '../../model/shards/shard-map.ts';
import { endToEndHeaders, flatHeaders, formatHead, toHeaderPairs, reasonPhrase } from './http-headers.ts';
import type { HttpHost, ShardOf } from './http-host.ts';
import { httpRefusal } from './http-refusal.ts';
import { incomingHead, removeTransitHeaders } from './incoming-head.ts';
import { RequestTrace } from '../shared/request-trace.ts';
import { RouteAbandonedError, RouteError } from '../shared/route-error.ts';
import { servedHeaders } from '../shared/route-headers.ts';

interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

/**
 * The callbacks for each connection, so that it needs only one `close` listener regardless of how many requests are
 * pipelined on it.
 */
const closeListeners: WeakMap<Socket, Set<() => void>> = new WeakMap();

/** Serves or forwards a request. Never rejects. */
export async function serveRequest(
  { router, bring, behindProxy }: HttpHost,
  exchange: Exchange,
  shardOf: ShardOf<IncomingMessage>,
  handle: (request: IncomingMessage, response: ServerResponse, ownership: Ownership | undefined) => unknown,
): Promise<void> {
  const { request, response } = exchange;
  const { method = 'GET' } = request;
  let isHandled = false;
  let earlierHeaders: readonly string[] = [];
  const fail = (error: unknown): void => {
    if (error instanceof RouteAbandonedError && !isHandled) return;
    const refusal = isHandled
      ? router.failures.inHandler(error, method)
      : error instanceof RouteError
        ? error
        : router.failures.inForwarding(error, method);
    try {
      refuse(exchange, refusal, earlierHeaders);
    } catch (failure) {
      router.failures.report(failure, 'sending a refusal');
      response.destroy();
    }
  };
  try {
    earlierHeaders = response.getHeaderNames();
    // Handle errors such as a write after end, which would otherwise be uncaught exceptions.
    response.on('error', fail);
    const { signal, whenEnded } = watch(exchange);
    // Pause the body. If middleware is listening to it, it would otherwise be consumed while the owner is being looked
    // up.
    const wasFlowing = request.readableFlowing === true;
    if (wasFlowing) request.pause();
    const head = incomingHead(request, shardOf, { signal, withBody: true, behindProxy: behindProxy(request) });
    const routed = await bring({
      ...head,
      onInformation: (information) => forwardInterimResponse(exchange, information),
    });
    if (routed.kind === 'answered') return relay(routed.answer.message, exchange, fail);
    const ownership = routed.kind === 'here' ? routed.ownership : undefined;
    if (routed.kind === 'here') {
      removeTransitHeaders(request);
      routed.onOverdue(() => {
        // A complete response only waits for a slow client, and no longer needs the shard.
        if (response.writableEnded) return routed.end();
        router.failures.inRelease(routed.ownership, method);
        request.socket.destroy();
      });
      whenEnded(routed.end);
      onResponseStart(response, routed.endHold);
    }
    for (const [name, value] of Object.entries(servedHeaders(router.self, ownership))) response.setHeader(name, value);
    if (wasFlowing) request.resume();
    isHandled = true;
    await RequestTrace.continued(head.header, () => handle(request, response, ownership));
  } catch (error) {
    fail(error);
  }
}

/**
 * Monitors a request. `signal` is aborted if the caller disconnects before the request and response are complete.
 * `whenEnded` registers a callback that runs when the response has ended for any reason.
 */
function watch({ request, response }: Exchange): { signal: AbortSignal; whenEnded: (end: () => void) => void } {
  const gone = new AbortController();
  let isOver = false;
  let onOver: (() => void) | undefined;
  const end = (): void => {
    isOver = true;
    onOver?.();
  };
  const abort = (): void => {
    end();
    if (!request.complete || !response.writableFinished) gone.abort();
  };
  if (request.socket.destroyed || response.destroyed) abort();
  else {
    // Also watch the socket, because a queued pipelined response does not emit `close`, and an upload may continue
    // after its response has ended.
    const unwatch = onClose(request.socket, abort);
    response.once('close', () => {
      if (response.writableFinished) end();
      else abort();
      if (request.complete) unwatch();
      else request.once('end', unwatch);
    });
  }
  const whenEnded = (listener: () => void): void => {
    if (isOver) listener();
    else onOver = listener;
  };
  return { signal: gone.signal, whenEnded };
}

/** Calls `listener` when the handler starts to respond, because the rest may be an endless stream. */
function onResponseStart(response: ServerResponse, listener: () => void): void {
  const { writeHead } = response;
  response.writeHead = ((...args: Parameters<typeof writeHead>) => {
    listener();
    return writeHead.apply(response, args);
  }) as typeof writeHead;
}

function onClose(socket: Socket, listener: () => void): () => void {
  const listeners = closeListeners.get(socket) ?? new Set();
  if (!closeListeners.has(socket)) {
    closeListeners.set(socket, listeners);
    socket.once('close', () => {
      for (const each of listeners) each();
    });
  }
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/**
 * Forwards an interim (1xx) response. It is dropped if the client uses HTTP/1.0, if the connection is busy with an
 * earlier response, or if the client is not reading. `writeEarlyHints` is not used, because it rejects valid links and
 * repeated headers.
 */
function forwardInterimResponse(
  { request, response }: Exchange,
  { statusCode, statusMessage, rawHeaders }: InformationEvent,
): void {
  const { socket } = response;
  if (statusCode === 100 || request.httpVersion !== '1.1' || response.headersSent) return;
  if (socket === null || !socket.writable || socket.writableNeedDrain) return;
  socket.write(formatHead(statusCode, statusMessage, flatHeaders(endToEndHeaders(toHeaderPairs(rawHeaders)))));
}

function relay(reply: IncomingMessage, { request, response }: Exchange, fail: (error: unknown) => void): void {
  const { statusCode = 502, statusMessage } = reply;
  const headers = endToEndHeaders(toHeaderPairs(reply.rawHeaders));
  const hasBody = request.method !== 'HEAD' && statusCode !== 204 && statusCode !== 304;
  const coding = reply.headers['transfer-encoding'] ?? '';
  // Only a chunked body can have trailers, and Node.js throws if any other response has this header.
  if (!hasBody || !response.useChunkedEncodingByDefault || headers['content-length'] !== undefined)
    delete headers['trailer'];
  else if (/,\s*chunked$/i.test(coding)) headers['transfer-encoding'] = coding;
  try {
    response.writeHead(statusCode, reasonPhrase(statusCode, statusMessage), headers);
    // Send the headers now, because a streaming response's first event may take a long time. `flushHeaders` is avoided
    // because it would encode them as UTF-8.
    if (hasBody && !reply.complete && reply.readableLength === 0) response.write('', 'latin1');
  } catch (error) {
    reply.destroy();
    throw error;
  }
  finished(reply, (broken) => {
    // A truncated response must not look complete.
    if (broken) return void response.destroy();
    try {
      if (reply.rawTrailers.length > 0) response.addTrailers(toHeaderPairs(reply.rawTrailers));
      response.end();
    } catch (error) {
      fail(error);
    }
  });
  response.once('close', () => reply.destroy());
  reply.pipe(response, { end: false });
}

/**
 * Sends an error response. `earlierHeaders` are the headers that middleware set before the router ran, such as CORS
 * headers, and they are preserved.
 */
function refuse({ request, response }: Exchange, error: RouteError, earlierHeaders: readonly string[]): void {
  if (response.writableEnded) return;
  if (response.headersSent) {
    response.destroy();
    return;
  }
  for (const name of response.getHeaderNames()) if (!earlierHeaders.includes(name)) response.removeHeader(name);
  const { status, headers, body } = httpRefusal(error);
  // The connection cannot be reused if part of the request body is unread, or if a failed response may have corrupted
  // the message framing.
  if (!request.complete || error.reason === 'handler-failed' || error.reason === 'not-forwardable')
    response.setHeader('connection', 'close');
  response.writeHead(status, reasonPhrase(status), headers).end(request.method === 'HEAD' ? undefined : body);
}
