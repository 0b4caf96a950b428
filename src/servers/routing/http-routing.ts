/** Routing for HTTP/1.1: a handler for `http` servers, one for their upgrades (WebSocket), and one in the style of fetch. */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import type { Duplex, Readable } from 'node:stream';
import { checkArguments } from '../../handle/checked-methods.ts';
import type { Ownership } from '../../model/shard-map.ts';
import { serveFetch } from './fetch-routing.ts';
import { endToEnd, pairsOf, type HeaderValues } from './http-headers.ts';
import { httpRefusal } from './http-refusal.ts';
import { OwnerAgents } from './owner-agents.ts';
import { askOwner, type OwnerAnswer, type OwnerRequest } from './owner-exchange.ts';
import type { Away } from './route-decision.ts';
import { isForAnotherNode, RouteAbandonedError, RouteError } from './route-error.ts';
import {
  HEADER_EPOCH,
  HEADER_HOPS,
  HEADER_MAP,
  HEADER_OWNER,
  HEADER_REDIRECT,
  HEADER_SHARD,
  type HeaderReader,
  readRouteAnswer,
  readRouteRequest,
} from './route-headers.ts';
import { httpEnd, pathOf, RequestTrace } from './request-trace.ts';
import { HTTP_ARGUMENTS } from './routing-arguments.ts';
import {
  type Here,
  OwnerUnreachableError,
  repeated,
  repeatPauseMs,
  type RouteAsk,
  type ShardRouter,
} from './shard-router.ts';
import { serveUpgrade } from './upgrade-routing.ts';

/**
 * The shard of a request, from its method, URL and headers: an integer from 0 to `shardCount` - 1. Undefined: it belongs to no shard and is served
 * here. Any other value or an exception refuses the request with 400. It must be synchronous.
 */
export type ShardOf<Request> = (request: Request, shardCount: number) => number | undefined;

export interface HttpRoutingOptions {
  /** How long an owner may take until its response begins, in milliseconds; default 60,000. */
  readonly answerTimeoutMs?: number;
  /** Label of a request in metrics, from a small fixed set; default: its HTTP method. */
  readonly methodOf?: (request: { readonly method: string; readonly url: string }) => string;
}

const ANSWER_TIMEOUT_MS = 60_000;

/** Method, URL and headers of a request, independent of the kind of server. */
export interface RequestHead {
  readonly method: string;
  readonly url: string;
  readonly header: HeaderReader;
  readonly headers: HeaderValues;
  readonly shardOf: (shardCount: number) => number | undefined;
  /** As in {@link OwnerRequest}. */
  readonly body: OwnerRequest['body'];
  readonly signal: AbortSignal;
  /** Value of the header `Upgrade`. */
  readonly upgrade: string | undefined;
}

/** `here`: this node serves it. `unrouted`: it belongs to no shard. `answered`: the response of its owner has begun. */
export type Brought =
  | Here
  | { readonly kind: 'unrouted' }
  | { readonly kind: 'answered'; readonly away: Away; readonly answer: OwnerAnswer };

/**
 * ```ts
 * const routing = new HttpRouting(new ShardRouter(node, { service: 'shop' }));
 * const shardOf = (request, count) => shardOfString(new URL(request.url, 'http://shop').pathname, count);
 * createServer(routing.handler(shardOf, (request, response, ownership) => response.end('served'))).listen(8080);
 * ```
 */
export class HttpRouting implements Disposable {
  static {
    checkArguments(HttpRouting, HTTP_ARGUMENTS);
  }

  readonly #router: ShardRouter;
  readonly #agents: OwnerAgents;
  readonly #options: HttpRoutingOptions;
  /** Functions that close the upgraded connections. */
  readonly #upgraded: Set<() => void> = new Set();

  constructor(router: ShardRouter, options: HttpRoutingOptions = {}) {
    this.#router = router;
    this.#agents = new OwnerAgents(router);
    this.#options = options;
  }

  /** HTTP connections to owners that are open. */
  get connections(): number {
    return this.#agents.open + this.#upgraded.size;
  }

  /**
   * A listener for `createServer`. `handle` is called for requests that this node serves, with the fencing token; without it for requests of no
   * shard.
   */
  handler(
    shardOf: ShardOf<IncomingMessage>,
    handle: (request: IncomingMessage, response: ServerResponse, ownership: Ownership | undefined) => void,
  ): RequestListener {
    return (request, response) => void this.#serve(shardOf, handle, request, response);
  }

  /** A listener for the event `upgrade` of a server. Connections to other owners are tunnelled until either side closes. */
  upgrade(
    shardOf: ShardOf<IncomingMessage>,
    handle: (request: IncomingMessage, socket: Duplex, head: Buffer, ownership: Ownership | undefined) => void,
  ): (request: IncomingMessage, socket: Duplex, head: Buffer) => void {
    const bring = (head: RequestHead): Promise<Brought> => this.bring(head);
    const onEndpointGone = (listener: (address: string) => void): (() => void) => this.#router.onEndpointGone(listener);
    return (request, socket, head) =>
      void serveUpgrade(
        { bring, onEndpointGone, upgraded: this.#upgraded },
        { request, socket, head },
        shardOf,
        handle,
      );
  }

  /** The same for servers in the style of fetch. Never rejects, unless `handle` does. */
  fetch(
    shardOf: ShardOf<Request>,
    handle: (request: Request, ownership: Ownership | undefined) => Response | Promise<Response>,
  ): (request: Request) => Promise<Response> {
    const bring = (head: RequestHead): Promise<Brought> => this.bring(head);
    return (request) => serveFetch({ bring, self: this.#router.self }, request, shardOf, handle);
  }

  /** Aborts requests that are being forwarded to owners. The router stays open. */
  close(): void {
    this.#agents[Symbol.dispose]();
    for (const end of this.#upgraded) end();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /**
   * Resolves when it is clear that this node serves the request, or when the response of the owner begins. Rejects: RouteError,
   * RouteAbandonedError.
   */
  async bring(head: RequestHead): Promise<Brought> {
    const ask = this.#ask(head);
    try {
      return await this.#bring(head, ask);
    } catch (error) {
      if (error instanceof RouteError) this.#router.counts.onRefused(error.reason, error.destination);
      ask.trace?.ends({ error: error instanceof RouteError ? error.reason : 'abandoned' });
      throw error;
    }
  }

  async #bring(head: RequestHead, first: RouteAsk): Promise<Brought> {
    const router = this.#router;
    const { trace } = first;
    let ask = first;
    if (isOfNoShard(head, router.shardCount)) return { kind: 'unrouted' };
    for (let repeats = 0; ; repeats++) {
      const placed = await router.place(ask);
      if (placed.kind === 'here') return placed;
      trace?.isSentTo(placed.endpoint, placed);
      try {
        const send = (): Promise<OwnerAnswer> => askOwner(router, placed, this.#forwarded(head, placed, trace));
        const answer = await (trace === undefined ? send() : trace.send(send));
        const { reason, map } = routeAnswerOf(answer.message);
        if (!isForAnotherNode(reason) || head.body !== undefined) {
          router.onAway(ask, placed);
          if (trace !== undefined) endWith(answer, trace);
          return { kind: 'answered', away: placed, answer };
        }
        answer.message.resume();
        router.counts.onRetried(placed.owner);
        trace?.isRefused(reason, placed);
        ask = repeated(ask, map);
        await router.pause(ask, placed, repeatPauseMs(repeats), reason);
      } catch (error) {
        if (!(error instanceof OwnerUnreachableError)) throw error;
        trace?.isRefused('unreachable', placed);
        await router.pause(ask, placed, Math.max(error.retryInMs, repeatPauseMs(repeats)));
      }
    }
  }

  #ask(head: RequestHead): RouteAsk {
    const { hops, map, wantsRedirect } = readRouteRequest(head.header);
    const method = this.#options.methodOf?.(head) ?? head.method;
    return {
      // NaN is refused as a bad key: a request that had a shard before must still have one when the number of shards changes.
      shardOf: (count) => head.shardOf(count) ?? Number.NaN,
      hops,
      map,
      wantsRedirect,
      method,
      bytes: 0,
      until: this.#router.waitUntil(),
      signal: head.signal,
      trace: RequestTrace.of(() => {
        const attributes = { 'http.request.method': head.method, 'url.path': pathOf(head.url) };
        return { name: method, service: this.#router.service, hops, attributes };
      }, head.header),
    };
  }

  #forwarded(head: RequestHead, away: Away, trace: RequestTrace | undefined): OwnerRequest {
    const hops = readRouteRequest(head.header).hops;
    const { [HEADER_REDIRECT]: _redirect, ...rest } = head.headers;
    const headers: HeaderValues = {
      ...rest,
      [HEADER_SHARD]: String(away.shard),
      [HEADER_HOPS]: String(hops + 1),
      [HEADER_MAP]: String(away.map),
      ...(head.upgrade === undefined ? {} : { connection: 'Upgrade', upgrade: head.upgrade }),
    };
    trace?.writeTo((name, value) => {
      headers[name] = value;
    });
    return {
      method: head.method,
      path: head.url,
      headers,
      body: head.body,
      answerTimeoutMs: this.#options.answerTimeoutMs ?? ANSWER_TIMEOUT_MS,
      signal: head.signal,
      agent: head.upgrade === undefined ? this.#agents.agentOf(away.endpoint) : false,
    };
  }

  async #serve(
    shardOf: ShardOf<IncomingMessage>,
    handle: (request: IncomingMessage, response: ServerResponse, ownership: Ownership | undefined) => void,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    const gone = new AbortController();
    response.once('close', () => gone.abort());
    try {
      const head = headOf(request, shardOf, gone.signal);
      const brought = await this.bring(head);
      if (brought.kind === 'answered') relay(brought.answer.message, response);
      else {
        const ownership = brought.kind === 'here' ? brought.ownership : undefined;
        if (brought.kind === 'here') {
          response.once('close', brought.end);
          if (response.destroyed) brought.end();
        }
        for (const [name, value] of Object.entries(servedHeaders(this.#router.self, ownership)))
          response.setHeader(name, value);
        RequestTrace.continued(head.header, () => handle(request, response, ownership));
      }
    } catch (error) {
      if (error instanceof RouteAbandonedError) return;
      if (!(error instanceof RouteError)) throw error;
      const refusal = httpRefusal(error);
      // The rest of the body is not read, so the connection cannot be reused.
      if (!request.complete) response.setHeader('connection', 'close');
      response.writeHead(refusal.status, refusal.headers).end(refusal.body);
    }
  }
}

/** Headers of every response by an owner. */
export function servedHeaders(self: string, ownership: Ownership | undefined): Record<string, string> {
  const owner = { [HEADER_OWNER]: self };
  return ownership === undefined ? owner : { ...owner, [HEADER_EPOCH]: String(ownership.epoch) };
}

/** From a request of an `http` server. */
export function headOf(request: IncomingMessage, shardOf: ShardOf<IncomingMessage>, signal: AbortSignal): RequestHead {
  const { method = 'GET', url = '/', rawHeaders, headers } = request;
  const hasBody = headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0;
  const kept = endToEnd(pairsOf(rawHeaders));
  // The server of Node.js has already answered it.
  delete kept['expect'];
  const from = request.socket.remoteAddress;
  if (from !== undefined) kept['x-forwarded-for'] = [kept['x-forwarded-for'] ?? [], from].flat().join(', ');
  if (hasBody && kept['content-length'] === undefined) kept['transfer-encoding'] = 'chunked';
  const body = (): { stream: Readable; trailers: () => [string, string][] } => ({
    stream: request,
    trailers: () => [...pairsOf(request.rawTrailers)].map(([name, value]) => [name, value]),
  });
  return {
    method,
    url,
    header: (name) => headers[name]?.toString(),
    headers: kept,
    shardOf: (count) => shardOf(request, count),
    body: hasBody ? body : undefined,
    signal,
    upgrade: headers.upgrade,
  };
}

function relay(answer: IncomingMessage, response: ServerResponse): void {
  response.writeHead(answer.statusCode ?? 502, answer.statusMessage, endToEnd(pairsOf(answer.rawHeaders)));
  answer.once('end', () => {
    const trailers = [...pairsOf(answer.rawTrailers)];
    if (trailers.length > 0) response.addTrailers(trailers.map(([name, value]) => [name, value] as [string, string]));
    response.end();
  });
  // A truncated response must not look complete.
  answer.once('error', () => response.destroy());
  answer.once('aborted', () => response.destroy());
  answer.pipe(response, { end: false });
}

function endWith({ kind, message }: OwnerAnswer, trace: RequestTrace): void {
  const { statusCode = 0 } = message;
  if (kind === 'upgrade') trace.ends(httpEnd(statusCode));
  else message.once('close', () => trace.ends(httpEnd(statusCode, message.complete ? undefined : 'broken')));
}

function routeAnswerOf(message: IncomingMessage): ReturnType<typeof readRouteAnswer> {
  return readRouteAnswer((name) => message.headers[name]?.toString());
}

function isOfNoShard(head: RequestHead, shardCount: number): boolean {
  try {
    return head.shardOf(shardCount) === undefined;
  } catch {
    // The key is invalid, or there is no shard map yet: `place` reports which.
    return false;
  }
}
