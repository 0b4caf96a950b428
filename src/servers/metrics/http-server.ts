/**
 * A node's read-only HTTP endpoint, which serves metrics, health, readiness and service discovery. Malformed requests
 * are counted, and logged at most a few times per minute.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Peer } from '../../model/security/access.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { createHttp1Server } from '../../io/http1-server.ts';
import { PacedRequests } from '../../io/pacing/http-requests.ts';
import { peerOf } from '../../io/tls/secure-names.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { TcpListener } from '../../io/transport/tcp-listener.ts';
import { type AccessControl, OPEN_ACCESS } from '../../api/access/access-control.ts';
import { refuseForeignHost } from '../../api/access/host-names.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { HEADER_MAP, HEADER_REASON } from '../../routing/shared/route-headers.ts';
import { AUTHENTICATE, maySeeAll, tokenExpiry, checkPageAccess } from '../../api/access/page-access.ts';
import { type BadConnectionReason, HttpCounts, type HttpPath } from './http-counts.ts';
import { knownPath, renderPage, type Page, type PageSources, minimalReadyPage } from './http-pages.ts';
import { LeaseWatch } from './lease-watch.ts';
import { LoopWatch } from './loop-watch.ts';
import type { MetricsSource } from './metrics-source.ts';
import type { HttpReading } from './server-stats.ts';
import { ScrapeList, type ScrapeStore } from './scrape-list.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import type { AdmitConnection } from '../../model/node/connection-budget.ts';

/** Pages that another component of the node serves on the same port. */
export interface ExtraPages {
  /** Returns whether this component handles the request. */
  canHandle(request: IncomingMessage): boolean;
  /** Handles the request and resolves with the HTTP status code. */
  respond(request: IncomingMessage, response: ServerResponse): Promise<number>;
  /** Ends responses that would otherwise stream indefinitely. */
  close(): void;
}

export interface HttpServerOptions {
  readonly handle: NodeHandle;
  /** The listen address. Port 0 selects any free port. */
  readonly endpoint: Endpoint;
  /** Limits connections. Without it, all connections are accepted. */
  readonly admit?: AdmitConnection | undefined;
  /** The metrics. If this is undefined, `/metrics` returns 404. */
  readonly metrics: MetricsSource | undefined;
  readonly logger: Logger;
  readonly reportFailure: ReportFailure;
  /** Where to persist the nodes listed at `/sd` across restarts. By default, they are not saved. */
  readonly scrapeStore?: ScrapeStore | undefined;
  /** Controls access to the pages, which are public by default. */
  readonly access?: AccessControl | undefined;
  /** How long the node may be without a lease before `/healthz` fails. 0 or undefined disables this check. */
  readonly leaselessMs?: number;
  /** The TLS identity, if the node is secured. */
  readonly identity?: TlsIdentity | undefined;
  /** The public host names under which pages are served without TLS, besides the one that the node publishes. */
  readonly ownNames?: readonly string[];
  readonly console?: ExtraPages | undefined;
}

export interface HttpServer extends AsyncDisposable {
  /** The listen address, with the actual port. */
  readonly local: Endpoint;
  /**
   * Moves the listening socket to another address. In-flight responses are completed. If it rejects with
   * `EndpointUnusableError`, the server is left without a listening socket.
   */
  moveTo(endpoint: Endpoint): Promise<void>;
  /** Serves a connection that arrived on another listener. */
  take(socket: Socket): void;
  /** Returns the statistics for `ServerStats.http`. */
  stats(): HttpReading;
  /** Stops listening and closes all connections, after a short grace period for in-flight responses. */
  close(): Promise<void>;
}

/**
 * The maximum number of pipelined requests per connection. Node.js starts handling all of them immediately, and one
 * packet can hold thousands.
 */
const PIPELINED_MAX = 32;
const CLOSE_GRACE_MS = 1_000;
/**
 * The minimum interval between log lines about malformed requests. Each line reports how many occurred since the
 * previous one.
 */
const MALFORMED_LOG_INTERVAL_MS = 10_000;

/** Starts the HTTP server. Rejects with `EndpointUnusableError` if the endpoint cannot be bound. */
export async function createHttpServer(options: HttpServerOptions): Promise<HttpServer> {
  const scrapeList = await ScrapeList.open(options.handle, options.scrapeStore);
  const running = new RunningServer(options, scrapeList);
  return running.listen();
}

class RunningServer implements HttpServer {
  readonly #options: HttpServerOptions;
  readonly #server: Server;
  readonly #listener: TcpListener;
  readonly #sources: PageSources;
  readonly #garbage: MalformedRequestLog;
  readonly #counts: HttpCounts = new HttpCounts();
  readonly #pending: WeakMap<Duplex, number> = new WeakMap();
  readonly #paced: PacedRequests = new PacedRequests();
  #closing: Promise<void> | undefined;

  constructor(options: HttpServerOptions, scrapeList: ScrapeList) {
    this.#options = options;
    this.#garbage = new MalformedRequestLog(options.logger, options.handle);
    const { handle, metrics, identity, leaselessMs = 0 } = options;
    const lease = new LeaseWatch(handle, leaselessMs);
    this.#sources = { handle, metrics, loop: new LoopWatch(handle), lease, scrapeList, identity };
    this.#server = createHttp1Server(
      (request, response) => this.#onRequest(request, response),
      (reason) => this.#onGarbage(reason),
    );
    this.#listener = new TcpListener({
      admit: options.admit,
      tls: { identity, protocols: ['http/1.1'] },
      bindError: { name: 'http-endpoint', code: 'FUNK_HTTP_BIND' },
      accept: (socket) => this.#server.emit('connection', socket),
      onRefused: () => this.#onGarbage('too-many-connections'),
      onMalformed: () => this.#onGarbage('malformed'),
      onAcceptError: (error) => options.logger.log('error', 'httpServerFailed', { error: error.message }),
    });
    // The server never calls `listen` itself, so emit this event to make it start enforcing its timeouts.
    this.#server.emit('listening');
  }

  get local(): Endpoint {
    return this.#listener.local;
  }

  stats(): HttpReading {
    return this.#counts.reading(this.#listener.connections);
  }

  async listen(): Promise<HttpServer> {
    try {
      await this.#listener.listen(this.#options.endpoint);
    } catch (error) {
      this.#server.close();
      this.#sources.loop.close();
      this.#sources.lease.close();
      await this.#sources.scrapeList.close();
      throw error;
    }
    return this;
  }

  take(socket: Socket): void {
    this.#listener.take(socket);
  }

  async moveTo(endpoint: Endpoint): Promise<void> {
    this.#server.closeIdleConnections();
    await this.#listener.moveTo(endpoint);
  }

  close(): Promise<void> {
    this.#closing ??= this.#stop();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #stop(): Promise<void> {
    this.#sources.loop.close();
    this.#options.console?.close();
    this.#sources.lease.close();
    const grace = setTimeout(() => this.#server.closeAllConnections(), CLOSE_GRACE_MS);
    const connectionsEnded = this.#listener.close();
    this.#server.closeIdleConnections();
    // This stops the server's periodic timeout checks.
    this.#server.close();
    await connectionsEnded;
    clearTimeout(grace);
    await this.#sources.scrapeList.close();
  }

  #onRequest(request: IncomingMessage, response: ServerResponse): void {
    if (!this.#admit(request.socket, response)) return;
    const path = knownPath(pathnameOf(request.url ?? '/'));
    this.#paced.run(request.socket, isProbe(path), () => this.#respond(path, request, response));
  }

  #respond(path: HttpPath, request: IncomingMessage, response: ServerResponse): void {
    const { console } = this.#options;
    const respond = async (): Promise<void> => {
      if (HEADER_MAP in request.headers) {
        this.#counts.onRequest('other', NOT_PUBLISHED.status);
        send(request, response.setHeader(HEADER_REASON, 'no-endpoint'), NOT_PUBLISHED);
        return;
      }
      if (console?.canHandle(request) === true) {
        this.#counts.onRequest('/console', await console.respond(request, response));
        return;
      }
      const page = isRead(request.method) ? await this.#pageFor(path, request) : NOT_ALLOWED;
      this.#counts.onRequest(path, page.status);
      send(request, response, page);
    };
    respond().catch((cause: unknown) => {
      this.#options.reportFailure(cause, `${request.method} ${path}`);
      this.#counts.onRequest(path, 500);
      if (response.headersSent) response.destroy();
      else send(request, response, FAILED);
    });
  }

  /** Returns whether to handle the request, and closes a connection that has too many pending requests. */
  #admit(socket: Duplex, response: ServerResponse): boolean {
    if (socket.destroyed) return false;
    const count = this.#pending.get(socket) ?? 0;
    if (count >= PIPELINED_MAX) {
      this.#onGarbage('error');
      socket.destroy();
      return false;
    }
    this.#pending.set(socket, count + 1);
    response.once('close', () => this.#pending.set(socket, (this.#pending.get(socket) ?? 1) - 1));
    response.on('error', (error) => this.#options.reportFailure(error, 'writing an HTTP response'));
    return true;
  }

  async #pageFor(path: HttpPath, request: IncomingMessage): Promise<Page> {
    const { headers, socket, url = '/' } = request;
    const { access = OPEN_ACCESS, handle, identity, ownNames } = this.#options;
    const peer = (): Peer => peerOf(socket, identity);
    const foreign = refuseForeignHost(request, handle, ownNames);
    // Load balancers send the service's public name in their health checks.
    if (path === '/readyz' && (foreign !== undefined || !maySeeAll(access, peer, headers)))
      return minimalReadyPage(this.#sources);
    const refused = isProbe(path) ? undefined : (foreign ?? (await checkPageAccess(access, peer, headers, path)));
    if (refused !== undefined) return { ...refused, contentType: 'text/plain; charset=utf-8' };
    const query = url.slice(pathnameOf(url).length + 1);
    const caller = { tokenExpiresAt: tokenExpiry(access, peer, headers), usesTls: 'encrypted' in socket, query };
    return await renderPage(path, headers.accept ?? '', this.#sources, caller);
  }

  #onGarbage(reason: BadConnectionReason): void {
    this.#counts.onGarbage(reason);
    // A connection that was reset is not logged as malformed.
    if (reason !== 'reset') this.#garbage.note(reason);
  }
}

/** Logs the first malformed request immediately, and then at most one line every ten seconds. */
class MalformedRequestLog {
  readonly #logger: Logger;
  readonly #handle: NodeHandle;
  #silentUntil = Number.NEGATIVE_INFINITY;
  #unlogged = 0;

  constructor(logger: Logger, handle: NodeHandle) {
    this.#logger = logger;
    this.#handle = handle;
  }

  note(reason: string): void {
    this.#unlogged += 1;
    const now = this.#handle.now();
    if (now < this.#silentUntil) return;
    this.#silentUntil = now + MALFORMED_LOG_INTERVAL_MS;
    this.#logger.log('warn', 'httpGarbage', { reason, count: this.#unlogged });
    this.#unlogged = 0;
  }
}

const NOT_ALLOWED: Page = {
  status: 405,
  contentType: 'text/plain; charset=utf-8',
  body: 'only GET and HEAD are allowed\n',
};
/** Requests for a service named `http` are routed to this port until the application has published its own. */
const NOT_PUBLISHED: Page = {
  status: 503,
  contentType: 'text/plain; charset=utf-8',
  body: 'the application on this node has not published its endpoint "http" yet\n',
};
const FAILED: Page = { status: 500, contentType: 'text/plain; charset=utf-8', body: 'failed to render this page\n' };

function isProbe(path: HttpPath): boolean {
  return path === '/healthz' || path === '/readyz';
}

function isRead(method: string | undefined): boolean {
  return method === 'GET' || method === 'HEAD';
}

function pathnameOf(url: string): string {
  const query = url.indexOf('?');
  return query === -1 ? url : url.slice(0, query);
}

function send(request: IncomingMessage, response: ServerResponse, page: Page): void {
  if (response.headersSent || response.destroyed) return;
  const body = Buffer.from(page.body);
  response.writeHead(page.status, {
    'Content-Type': page.contentType,
    'Content-Length': body.length,
    'Cache-Control': 'no-store',
    'Content-Security-Policy': "default-src 'none'; base-uri 'none'; frame-ancestors 'none'",
    'X-Content-Type-Options': 'nosniff',
    ...(page.status === 401 ? { 'WWW-Authenticate': AUTHENTICATE } : {}),
    ...(page.status === 405 ? { Allow: 'GET, HEAD' } : {}),
    // Close the connection, because the request body is not read.
    ...(hasBody(request) ? { Connection: 'close' } : {}),
  });
  response.end(request.method === 'HEAD' ? undefined : body);
}

function hasBody(request: IncomingMessage): boolean {
  return request.headers['transfer-encoding'] !== undefined || Number(request.headers['content-length'] ?? 0) > 0;
}
