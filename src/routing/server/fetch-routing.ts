/** Routing for fetch-style servers. A request is served either locally or by the owner of its shard. */
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { Readable } from 'node:stream';
import type { ReadableStream as NodeReadableStream } from 'node:stream/web';
import type { Ownership } from '../../model/shards/shard-map.ts';
import { addForwardedFor, endToEndHeaders, flatHeaders, toHeaderPairs, reasonPhrase } from './http-headers.ts';
import type { HttpHost, RequestHead, ShardOf } from './http-host.ts';
import { httpRefusal } from './http-refusal.ts';
import type { RequestBody } from './owner-exchange.ts';
import { RequestTrace } from '../shared/request-trace.ts';
import { RouteAbandonedError, RouteError } from '../shared/route-error.ts';
import { servedHeaders, TRANSIT_HEADERS } from '../shared/route-headers.ts';
import type { Here, ShardRouter } from './shard-router.ts';

interface FetchCall {
  readonly request: Request;
  /** The second argument that the server passes to its handler. */
  readonly connection: unknown;
}

/**
 * The fields in which servers pass the caller's address. The first is our own, and the others are used by Deno, Bun and
 * `@hono/node-server`, in that order.
 */
interface Connection {
  readonly remoteAddress?: unknown;
  readonly remoteAddr?: { readonly hostname?: unknown };
  readonly requestIP?: (request: Request) => { readonly address?: unknown } | null;
  readonly incoming?: { readonly socket?: { readonly remoteAddress?: unknown; readonly encrypted?: unknown } };
}

/** Status codes whose responses must not have a body. The `Response` constructor throws if one is given. */
const BODYLESS: readonly number[] = [204, 205, 304];
/**
 * The status for a caller that has closed the connection (nginx's "client closed request"). This response is never
 * delivered.
 */
const CLIENT_CLOSED_REQUEST = 499;

/**
 * Serves a request. Rejects only with an error from `handle`, which the server or framework turns into its own error
 * page.
 */
export async function serveFetch(
  { router, bring, behindProxy }: HttpHost,
  call: FetchCall,
  shardOf: ShardOf<Request>,
  handle: (request: Request, ownership: Ownership | undefined) => Response | Promise<Response>,
): Promise<Response> {
  const { request } = call;
  let head: RequestHead;
  let here: Here | undefined;
  try {
    head = toRequestHead(call, shardOf, behindProxy(request));
    const routed = await bring(head);
    if (routed.kind === 'answered') return toFetchResponse(routed.answer.message, request.method);
    if (routed.kind === 'here') here = routed;
  } catch (error) {
    if (error instanceof RouteAbandonedError) return new Response(null, { status: CLIENT_CLOSED_REQUEST });
    const refusal = error instanceof RouteError ? error : router.failures.inForwarding(error, request.method);
    return toRefusal(refusal);
  }
  try {
    const served = here === undefined ? request : withoutTransitHeaders(request);
    const overdue = new Promise<RouteError>((resolve) =>
      here?.onOverdue(() => resolve(router.failures.inRelease(here.ownership, request.method))),
    );
    const handled = RequestTrace.continued(head.header, () => handle(served, here?.ownership));
    const response = await Promise.race([handled, overdue]);
    if (!(response instanceof RouteError)) return toServedResponse(response, request.method, router, here);
    Promise.resolve(handled)
      .then((late) => late.body?.cancel())
      .catch((error: unknown) => router.failures.inHandler(error, request.method));
    return toRefusal(response);
  } catch (error) {
    router.failures.inHandler(error, request.method);
    throw error;
  } finally {
    // Release the shard now. The body may still be streaming, but the handler has finished the work that depends on the
    // fencing token.
    here?.end();
  }
}

function toRefusal(error: RouteError): Response {
  const { status, headers, body } = httpRefusal(error);
  return new Response(body, { status, headers });
}

/** Keeps the request object if possible, because servers attach their own data to it. */
function withoutTransitHeaders(request: Request): Request {
  try {
    for (const name of TRANSIT_HEADERS) if (request.headers.has(name)) request.headers.delete(name);
    return request;
  } catch {
    // The headers are immutable.
    return new Request(request, { headers: [...request.headers].filter(([name]) => !TRANSIT_HEADERS.includes(name)) });
  }
}

function toRequestHead(call: FetchCall, shardOf: ShardOf<Request>, behindProxy: boolean): RequestHead {
  const { request } = call;
  const { pathname, search, host } = new URL(request.url);
  const headers = endToEndHeaders(request.headers);
  headers['host'] ??= host;
  addForwardedFor(headers, callerAddress(call), behindProxy);
  const source = request.body;
  if (source !== null && headers['content-length'] === undefined) headers['transfer-encoding'] = 'chunked';
  // Servers drop the body of a GET request. Remove the header too, or the owner would wait for a body that never
  // arrives.
  if (source === null && headers['content-length'] !== '0') delete headers['content-length'];
  const body = (): RequestBody => {
    if (request.bodyUsed || source?.locked === true) {
      const message = 'the body was read before the router got the request; read a clone of the request instead';
      throw new RouteError('not-forwardable', message);
    }
    return { stream: Readable.fromWeb(source as NodeReadableStream), trailers: () => [] };
  };
  return {
    method: request.method,
    url: `${pathname}${search}`,
    header: (name) => request.headers.get(name) ?? undefined,
    headers,
    shardOf: (count) => shardOf(request, count),
    body: source === null ? undefined : body,
    signal: request.signal,
    isEncrypted: isEncrypted(call, behindProxy),
    upgrade: undefined,
  };
}

/** Without the socket, only the URL shows TLS. Behind a proxy, frameworks put the proxy's scheme there. */
function isEncrypted({ request: { url, headers }, connection }: FetchCall, behindProxy: boolean): boolean {
  const socket = (connection as Connection | null | undefined)?.incoming?.socket;
  if (socket !== undefined) return socket.encrypted === true;
  return url.startsWith('https:') && !behindProxy && !headers.has('x-forwarded-proto') && !headers.has('forwarded');
}

function callerAddress({ request, connection }: FetchCall): string | undefined {
  const given = connection as Connection | null | undefined;
  const address =
    given?.remoteAddress ??
    given?.remoteAddr?.hostname ??
    given?.requestIP?.(request)?.address ??
    given?.incoming?.socket?.remoteAddress;
  return typeof address === 'string' && isIP(address) !== 0 ? address : undefined;
}

/**
 * Converts the owner's response to a `Response`.
 *
 * @throws {RangeError} if the status is outside the range of 200 to 599 that a `Response` allows.
 */
function toFetchResponse(message: IncomingMessage, method: string): Response {
  const status = message.statusCode ?? 502;
  const isBodyless = method === 'HEAD' || BODYLESS.includes(status);
  if (isBodyless) message.resume();
  try {
    const headers = new Headers();
    // A Response has no trailers.
    for (const [name, value] of flatHeaders(endToEndHeaders(toHeaderPairs(message.rawHeaders))))
      if (name !== 'trailer') headers.append(name, value);
    const statusText = reasonPhrase(status, message.statusMessage);
    return new Response(isBodyless ? null : webStream(message), { status, statusText, headers });
  } catch (error) {
    message.destroy();
    throw error;
  }
}

/** Converts a response body to a web stream. `Readable.toWeb` would copy every chunk. */
function webStream(message: IncomingMessage): ReadableStream<Uint8Array> {
  const chunks: AsyncIterator<Buffer, undefined> = message[Symbol.asyncIterator]();
  return new ReadableStream({
    pull: async (controller) => {
      const { done, value } = await chunks.next();
      if (done === true) controller.close();
      else controller.enqueue(value);
    },
    cancel: () => void message.destroy(),
  });
}

/**
 * Returns a copy of the response with the owner's headers, because a `Response`'s headers may be immutable. A network
 * error or a protocol switch cannot be copied, and is returned unchanged.
 */
function toServedResponse(response: Response, method: string, router: ShardRouter, here: Here | undefined): Response {
  if (response.status < 200 || response.status > 599) return response;
  const all = new Headers(response.headers);
  for (const [name, value] of Object.entries(servedHeaders(router.self, here?.ownership))) all.set(name, value);
  const body =
    here === undefined || response.body === null
      ? response.body
      : closedWhenOverdue(response.body, here, () => router.failures.inRelease(here.ownership, method));
  return new Response(body, { status: response.status, statusText: response.statusText, headers: all });
}

/**
 * Returns a body that fails if a release cannot wait for it any longer. It is watched from its first read, because a
 * server may drop a body without canceling it.
 */
function closedWhenOverdue(
  body: ReadableStream<Uint8Array>,
  here: Here,
  report: () => RouteError,
): ReadableStream<Uint8Array> {
  const reader = body.getReader();
  let isWatched = false;
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    if (!isWatched) {
      isWatched = true;
      reader.closed.then(here.end, here.end);
      here.onOverdue(() => {
        const error = report();
        controller.error(error);
        reader.cancel(error).catch(here.end);
      });
    }
    const { done, value } = await reader.read();
    if (done) controller.close();
    else controller.enqueue(value);
  };
  return new ReadableStream({ pull, cancel: (reason) => reader.cancel(reason) }, { highWaterMark: 0 });
}
