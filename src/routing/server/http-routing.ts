/**
 * Routing for HTTP/1.1, with handlers for `http` servers, for their upgrade requests (WebSocket), and for fetch-style
 * servers.
 */
import type { IncomingMessage, RequestListener, Server, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { count } from '../../api/shared-checks.ts';
import {
  type ArgumentChecks,
  booleanValue,
  callback,
  type Check,
  checkCall,
  fields,
  isObject,
  kind,
  optional,
  signal,
  text,
  wholeNumber,
} from '../../base/arguments.ts';
import { checkArguments, type MethodChecks } from '../../api/checked-methods.ts';
import { TIMER_MS_MAX } from '../../base/timer-limit.ts';
import { optionFields } from '../../io/option-fields.ts';
import type { Ownership } from '../../model/shards/shard-map.ts';
import { serveFetch } from './fetch-routing.ts';
import { serveRequest } from './handler-routing.ts';
import type { HeaderValues } from './http-headers.ts';
import type { Brought, HttpHost, RequestHead, ShardOf } from './http-host.ts';
import { statusOfRefusal } from './http-refusal.ts';
import { declineOffer } from './declined-upgrade.ts';
import { HttpShutdown, type ShutDownOptions } from './http-shutdown.ts';
import { OwnerAgents } from './owner-agents.ts';
import { sendToOwner, type OwnerResponse, type OwnerRequest } from './owner-exchange.ts';
import { type Away, requireSynchronous } from '../shared/route-decision.ts';
import { isForAnotherNode, RouteAbandonedError, RouteError } from '../shared/route-error.ts';
import {
  HEADER_HOPS,
  HEADER_MAP,
  HEADER_REDIRECT,
  HEADER_SHARD,
  readRouteRequest,
  readRouteResponse,
} from '../shared/route-headers.ts';
import { httpEnd, pathOf, RequestTrace } from '../shared/request-trace.ts';
import {
  forRetry,
  OwnerUnreachableError,
  retryBackoffMs,
  type RoutingRequest,
  type ShardRouter,
} from './shard-router.ts';
import { serveUpgrade } from './upgrade-routing.ts';

export interface HttpRoutingOptions {
  /**
   * How long an owner may take to start its response, or to accept more of the request body, in milliseconds. Time
   * spent waiting for the caller's body does not count. Default: 60,000.
   */
  readonly answerTimeoutMs?: number;
  /**
   * The maximum number of concurrent requests and tunnels that are forwarded to one owner. Additional requests are
   * rejected with 503. Default: 10,000.
   */
  readonly forwardedMax?: number;
  /**
   * Whether all clients connect through a proxy that sets `X-Forwarded-For`. The router then forwards that header
   * unchanged. Default: true if the router serves an Express application whose `trust proxy` is a number above 0.
   */
  readonly behindProxy?: boolean;
  /** Returns the metrics label for a request. The labels must come from a small fixed set. Default: the HTTP method. */
  readonly methodOf?: (request: { readonly method: string; readonly url: string }) => string;
}

const RESPONSE_TIMEOUT_MS = 60_000;
/**
 * The default limit per owner. Each forwarded request needs a connection, and Linux has about 28,000 ephemeral ports
 * per destination.
 */
const FORWARDED_MAX = 10_000;
const NO_DOWNGRADE: string =
  'the request arrived over HTTPS, but the router has no tls option, and does not forward it in plain text: set tls, ' +
  'which in a secured cluster is () => node.tls ?? {}';

const HTTP_SERVER: Check = kind(
  "a server from node:http or node:https, such as Fastify's app.server",
  (value) => isObject(value) && typeof value['closeAllConnections'] === 'function',
);

const DELAY: Check = wholeNumber(0, TIMER_MS_MAX);

const HANDLERS: ArgumentChecks = { shardOf: callback, handle: callback };

const HTTP_OPTIONS: ArgumentChecks = {
  options: optionFields({ forwardedMax: optional(count), behindProxy: optional(booleanValue) }, [
    'answerTimeoutMs',
    'methodOf',
  ]),
};

const HTTP_ARGUMENTS: MethodChecks<HttpRouting> = {
  rejecting: {
    bring: {
      head: fields({ method: text, url: text, header: callback, headers: fields({}), shardOf: callback, signal }),
    },
    shutDown: {
      server: HTTP_SERVER,
      options: optional(optionFields({ drainMs: optional(DELAY), graceMs: optional(DELAY) })),
    },
  },
  throwing: { handler: HANDLERS, upgrade: HANDLERS, fetch: HANDLERS },
};

/**
 * Routes HTTP requests to the owners of their shards.
 *
 * ```ts
 * const router = new ShardRouter(node, { service: 'shop' });
 * const routing = new HttpRouting(router);
 * // Paths have the form /users/<id>/...
 * const userOf = ({ url }) => decodeURIComponent(new URL(url, 'http://shop').pathname.split('/')[2] ?? '');
 * const shardOf = (request) => router.shardOf(userOf(request));
 * createServer(routing.handler(shardOf, (request, response, ownership) => response.end('served'))).listen(8080);
 * ```
 */
export class HttpRouting implements Disposable {
  static {
    checkArguments(HttpRouting, HTTP_ARGUMENTS);
  }

  readonly #router: ShardRouter;
  readonly #host: HttpHost;
  readonly #agents: OwnerAgents;
  readonly #options: HttpRoutingOptions;
  /** Functions that close the upgraded connections. */
  readonly #upgraded: Set<() => void> = new Set();
  readonly #shutdown: HttpShutdown;

  constructor(router: ShardRouter, options: HttpRoutingOptions = {}) {
    checkCall(HTTP_OPTIONS, options);
    this.#router = router;
    // Express sets `request.app` before it calls middleware.
    const behindProxy = (request: { readonly app?: unknown }): boolean =>
      options.behindProxy ?? countsProxies(request.app);
    this.#host = { router, bring: (head) => this.bring(head), behindProxy };
    this.#agents = new OwnerAgents(router, options.forwardedMax ?? FORWARDED_MAX);
    this.#options = options;
    this.#shutdown = new HttpShutdown(router, () => this.close());
  }

  /** Whether {@link shutDown} has been called. Fail your load balancer's health check from then on. */
  get isShuttingDown(): boolean {
    return this.#shutdown.hasStarted;
  }

  /** The number of open HTTP connections to shard owners. */
  get connections(): number {
    return this.#agents.open + this.#upgraded.size;
  }

  /**
   * Returns a request listener for `createServer`. `handle` is called for each request that this node serves. Its third
   * argument is the shard's ownership, including the fencing token, or undefined if the request does not belong to a
   * shard. If `handle` throws or rejects, that request fails with 500.
   */
  handler(
    shardOf: ShardOf<IncomingMessage>,
    handle: (request: IncomingMessage, response: ServerResponse, ownership: Ownership | undefined) => void,
  ): RequestListener {
    // An Express or Connect application would mistake the ownership for its `next` callback and call it.
    const serve: typeof handle = 'use' in handle ? (request, response) => handle(request, response, undefined) : handle;
    const behindProxy = (): boolean => this.#options.behindProxy ?? countsProxies(handle);
    const host = 'use' in handle ? { ...this.#host, behindProxy } : this.#host;
    return (request, response) => {
      this.#shutdown.onRequest(request, response);
      void serveRequest(host, { request, response }, shardOf, serve);
    };
  }

  /**
   * Returns a listener for a server's `upgrade` event. Connections for shards that another node owns are tunneled to
   * that node until either side closes. A request that only offers HTTP/2 or TLS goes to the `request` listener.
   */
  upgrade(
    shardOf: ShardOf<IncomingMessage>,
    handle: (request: IncomingMessage, socket: Duplex, head: Buffer, ownership: Ownership | undefined) => void,
  ): (request: IncomingMessage, socket: Duplex, head: Buffer) => void {
    const host = { ...this.#host, upgraded: this.#upgraded };
    const shutdown = this.#shutdown;
    return function onUpgrade(this: unknown, request, socket, head) {
      if (declineOffer({ request, socket, head }, this)) return;
      shutdown.onUpgrade(socket);
      void serveUpgrade(host, { request, socket, head }, shardOf, handle);
    };
  }

  /**
   * Returns a handler for fetch-style servers, which works like `handler`. It rejects only if `handle` does.
   * `connection` supplies the caller's address for `X-Forwarded-For`, and is either `{ remoteAddress }` or the second
   * argument that Deno, Bun or `@hono/node-server` passes to a handler.
   */
  fetch(
    shardOf: ShardOf<Request>,
    handle: (request: Request, ownership: Ownership | undefined) => Response | Promise<Response>,
  ): (request: Request, connection?: unknown) => Promise<Response> {
    return (request, connection) => serveFetch(this.#host, { request, connection }, shardOf, handle);
  }

  /**
   * Stops the server, the node and everything that was built on the node, without failing requests. Call it from your
   * signal handler. Resolves when the server has closed. Further calls for the same server share that shutdown.
   *
   * 1. Queue workers and schedules take no new work, and singletons are handed over.
   * 2. The server keeps serving for `drainMs`, and asks its clients to reconnect, which takes them to other servers.
   * 3. Requests in progress get `graceMs` to respond, and then `node.stop()` is called.
   * 4. The server closes. After another `graceMs`, it drops the connections that are still open.
   */
  shutDown(server: Server, options: ShutDownOptions = {}): Promise<void> {
    return this.#shutdown.run(server, options);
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
   * Routes a request. Resolves as soon as this node is found to be responsible for it, or when the owner starts to
   * respond. Rejects with `RouteError` or `RouteAbandonedError`.
   */
  async bring(head: RequestHead): Promise<Brought> {
    let routeRequest: RoutingRequest | undefined;
    try {
      routeRequest = this.#createRouteRequest(head);
      return await this.#bring(head, routeRequest);
    } catch (error) {
      const refusal =
        error instanceof RouteAbandonedError ? undefined : this.#router.failures.inForwarding(error, head.method);
      routeRequest?.trace?.ends({ error: refusal?.reason ?? 'abandoned' });
      throw refusal ?? error;
    }
  }

  async #bring(head: RequestHead, first: RoutingRequest): Promise<Brought> {
    const router = this.#router;
    const { trace } = first;
    let routeRequest = first;
    if (hasNoShard(head, router.shardCount)) return { kind: 'unrouted' };
    for (let repeats = 0; ; repeats++) {
      const placed = await router.place(routeRequest);
      if (placed.kind === 'here') return placed;
      if (head.isEncrypted && router.tls === undefined)
        throw new RouteError('not-forwardable', NO_DOWNGRADE, { destination: placed.owner });
      trace?.recordAttempt(placed.endpoint, placed);
      try {
        const send = (): Promise<OwnerResponse> =>
          sendToOwner(router, this.#agents, placed, this.#forwarded(head, routeRequest, placed));
        const response = await (trace === undefined ? send() : trace.send(send));
        const { reason, map } = routeResponseOf(response.message);
        // The node's own port has the name `http` until the application has published its server under it.
        const isStarting = reason === 'no-endpoint' && router.service === 'http';
        // Check the status too, because an application may have copied the header from another response.
        const isRefused =
          (isStarting || isForAnotherNode(reason)) && response.message.statusCode === statusOfRefusal(reason);
        if (!isRefused || head.body !== undefined) {
          router.onAway(routeRequest, placed);
          if (trace !== undefined) endWith(response, trace);
          return { kind: 'answered', away: placed, answer: response };
        }
        response.message.resume();
        router.counts.onRetried(placed.owner);
        trace?.recordRefusal(reason, placed);
        routeRequest = forRetry(routeRequest, map);
        await router.pause(routeRequest, placed, retryBackoffMs(repeats), reason);
      } catch (error) {
        if (!(error instanceof OwnerUnreachableError)) throw error;
        trace?.recordRefusal('unreachable', placed);
        await router.pause(routeRequest, placed, Math.max(error.retryInMs, retryBackoffMs(repeats)));
      }
    }
  }

  #createRouteRequest(head: RequestHead): RoutingRequest {
    const { hops, map, wantsRedirect } = readRouteRequest(head.header);
    const method = this.#label(head);
    return {
      // If the number of shards changes and the request no longer has a shard, return NaN so that it is rejected as a
      // bad key.
      shardOf: (count) => requireSynchronous(head.shardOf(count)) ?? Number.NaN,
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

  /** Returns the request's metrics label. An error in `methodOf` does not fail the request. */
  #label(head: RequestHead): string {
    try {
      return String(this.#options.methodOf?.(head) ?? head.method);
    } catch (error) {
      this.#router.failures.report(error, 'methodOf');
      return head.method;
    }
  }

  #forwarded(head: RequestHead, routeRequest: RoutingRequest, away: Away): OwnerRequest {
    const hops = readRouteRequest(head.header).hops;
    const routing = {
      [HEADER_SHARD]: String(away.shard),
      [HEADER_HOPS]: String(hops + 1),
      [HEADER_MAP]: String(away.map),
    };
    // The routing headers come first, because a server ignores headers beyond its `maxHeadersCount`. They also override
    // the caller's values.
    const headers = Object.assign(Object.create(null) as HeaderValues, routing, head.headers, routing);
    delete headers[HEADER_REDIRECT];
    // This node's server has already responded to the `Expect` header.
    delete headers['expect'];
    // Only a chunked body can have trailers, and Node.js throws if any other request has this header.
    if (headers['transfer-encoding'] === undefined) delete headers['trailer'];
    // Servers use the first `Host` header, and Node.js refuses to send more than one.
    if (Array.isArray(headers['host'])) headers['host'] = headers['host'][0] as string;
    // Do not reuse the connection. A HEAD response is complete after its headers, but its handler may keep the
    // connection busy indefinitely.
    if (head.method === 'HEAD') headers['connection'] = 'close';
    if (head.upgrade !== undefined) Object.assign(headers, { connection: 'Upgrade', upgrade: head.upgrade });
    routeRequest.trace?.writeTo((name, value) => {
      headers[name] = value;
    });
    return {
      method: head.method,
      path: head.url,
      headers,
      body: head.body,
      answerTimeoutMs: Math.min(this.#options.answerTimeoutMs ?? RESPONSE_TIMEOUT_MS, TIMER_MS_MAX),
      signal: head.signal,
      keepsConnecting: () => this.#router.isStillAway(routeRequest, away),
      agent: head.upgrade === undefined ? this.#agents.agentOf(away.endpoint) : false,
      onInformation: head.onInformation,
    };
  }
}

/** Returns whether `app` is an Express application that finds the client by counting entries of `X-Forwarded-For`. */
function countsProxies(app: unknown): boolean {
  const trusted = (app as { readonly settings?: Record<string, unknown> } | undefined)?.settings?.['trust proxy'];
  return typeof trusted === 'number' && trusted > 0;
}

function endWith({ kind, message }: OwnerResponse, trace: RequestTrace): void {
  const { statusCode = 0 } = message;
  if (kind === 'upgrade') trace.ends(httpEnd(statusCode));
  else message.once('close', () => trace.ends(httpEnd(statusCode, message.complete ? undefined : 'broken')));
}

function routeResponseOf(message: IncomingMessage): ReturnType<typeof readRouteResponse> {
  return readRouteResponse((name) => message.headers[name]?.toString());
}

function hasNoShard(head: RequestHead, shardCount: number): boolean {
  try {
    return requireSynchronous(head.shardOf(shardCount)) === undefined;
  } catch {
    // Either the key is invalid or there is no shard map yet. `place` reports the exact reason.
    return false;
  }
}
