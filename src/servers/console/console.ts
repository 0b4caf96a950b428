/** Serves the web console on a node's HTTP port: the page at `/`, its static files, and the stream of updates. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { refuseForeignHost } from '../../api/access/host-names.ts';
import type { Caller, AccessRequirement, Peer } from '../../model/security/access.ts';
import { type AccessControl, decide, OPEN_ACCESS } from '../../api/access/access-control.ts';
import type { CallManagement } from '../../api/local-calls.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { readEventHistory } from '../../api/event-query.ts';
import { binaryText } from '../../base/bytes.ts';
import type { History } from '../../model/ports/history.ts';
import { AUTHENTICATE } from '../../api/access/page-access.ts';
import { callerOf } from '../../api/access/forwarded-caller.ts';
import { behindProxy } from '../../api/access/proxied-peer.ts';
import { type CertificateTime, certificateTime } from '../../io/tls/certificate-time.ts';
import { peerOf } from '../../io/tls/secure-names.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { isForeignScript } from './request-origin.ts';
import { listHeldResources } from './held-resources.ts';
import { MemberVitals } from './member-vitals.ts';
import { OtherConsoles } from './other-consoles.ts';
import { OwnVitals, type VitalsSources } from './own-vitals.ts';
import { type PageResponse, PageCalls } from './page-calls.ts';
import type { PageFile, PageFiles } from './page-files.ts';
import { ClusterStateFeed } from './cluster-state-feed.ts';
import { listDeadLetters, listKeys, listQueues, listSchedules } from './store-lists.ts';
import type { ListRequest } from './store-pages.ts';
import { pageOfEvents } from './view/events.ts';
import { ACCESS_EVENT } from './view/messages.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import { PageProblem } from './page-problem.ts';

export interface ConsoleOptions extends VitalsSources {
  readonly files: PageFiles;
  readonly reportFailure: ReportFailure;
  readonly access?: AccessControl | undefined;
  /**
   * Sends a request to the management port. It is undefined if the node has no management port, in which case the page
   * shows only data from the stream.
   */
  readonly callManagement?: CallManagement | undefined;
  /** The event history, or undefined if the node does not keep one. */
  readonly history?: History | undefined;
  /** Returns a store interface that enforces the caller's permissions. */
  readonly storeFor: (caller: Caller) => StoreAccess;
  /**
   * Additional host names that browsers may use without TLS. Names that a third party cannot control are always
   * allowed.
   */
  readonly ownNames?: readonly string[];
}

const READ: AccessRequirement = { kind: 'manage', permission: 'read' };
const KNOWN: AccessRequirement = { kind: 'known' };
/**
 * The maximum number of open streams. The port accepts 128 connections, and this limit keeps most of them free for
 * scrapers and load balancers.
 */
const STREAMS_MAX = 48;
/**
 * The maximum amount of data to buffer for a browser. If it is exceeded, the stream is closed and the page reconnects
 * to get the current state.
 */
const UNREAD_BYTES_MAX = 16 * 1024 * 1024;
const TEXT = 'text/plain; charset=utf-8';

interface Result {
  readonly status: number;
  readonly body: string;
}

const NOT_FOUND: Result = { status: 404, body: 'not found; see /\n' };
const NOT_ALLOWED: Result = { status: 405, body: 'only GET and HEAD are allowed\n' };
const CALL_PATH = '/console/ask';
/** Makes the browser prompt for credentials in a cluster that has users, but shows the page to anyone. */
const LOGIN_PATH = '/console/login';
const STORE_LISTS: Readonly<Record<string, (request: ListRequest, node: VitalsSources) => Promise<object>>> = {
  '/console/keys': listKeys,
  '/console/locks': (request, { handle }) => {
    const { leader, kind } = handle.view();
    // Without a leader, reading the leases would block the response until the read times out. A non-member does not
    // know whether there is a leader, so it always tries.
    return listHeldResources(request, leader !== undefined || kind === 'non-member');
  },
  '/console/queues': (request, { wall }) => listQueues(request, wall()),
  '/console/dead-letters': listDeadLetters,
  '/console/schedules': (request, { wall }) => listSchedules(request, wall()),
};
/** The paths that return data, which only the console page may read. */
export const DATA_PATHS: readonly string[] = [
  CALL_PATH,
  '/console/stream',
  '/console/caller',
  '/console/routing',
  '/console/vitals',
  '/console/own',
  '/console/events',
  ...Object.keys(STORE_LISTS),
];
/** The data paths that protected mode allows from any address. Each call through `CALL_PATH` is checked separately. */
const PUBLIC_PATHS: readonly string[] = [
  CALL_PATH,
  '/console/stream',
  '/console/caller',
  '/console/routing',
  '/console/vitals',
  '/console/own',
];
const LOGIN_HELP =
  'To log in, reload this page and enter your token as the password, with any user name.\n' +
  'If you have a password, you can enter your user name and password instead.\n' +
  'An admin can create a token with: funkctl token create NAME --permission read\n';
/** Unlike a Basic challenge, this one does not make the browser open its login dialog. */
const SILENT_CHALLENGE = 'Bearer realm="funknode"';
const CROSS_SITE: Result = { status: 403, body: 'the console does not accept cross-site requests\n' };
/** A request without `Sec-Fetch-Site` looks the same if it comes from another site, or if a proxy has replaced its Host. */
const OTHER_ORIGIN: Result = {
  status: 403,
  body:
    'the console does not accept cross-site requests, and the Origin and Host headers of this one differ. A reverse ' +
    "proxy must pass on the browser's Host header, and add X-Forwarded-For. In nginx, set " +
    '"proxy_set_header Host $http_host;" and "proxy_set_header X-Forwarded-For $remote_addr;"\n',
};
const FAILED: PageResponse = { status: 500, body: { problem: "internal error; see this node's log" } };
const FULL: Result = {
  status: 503,
  body: `this node is already serving ${STREAMS_MAX} console pages; use another node\n`,
};

export class Console {
  readonly #options: ConsoleOptions;
  readonly #access: AccessControl;
  readonly #feed: ClusterStateFeed;
  readonly #calls: PageCalls;
  readonly #own: OwnVitals;
  readonly #others: OtherConsoles;
  readonly #vitals: MemberVitals;
  readonly #streams: Set<ServerResponse> = new Set();

  constructor(options: ConsoleOptions) {
    const { handle, wall, version, identity, access = OPEN_ACCESS } = options;
    this.#options = options;
    this.#access = access;
    this.#calls = new PageCalls(access, options.callManagement);
    this.#own = new OwnVitals(options);
    this.#others = new OtherConsoles(identity);
    this.#vitals = new MemberVitals({
      handle,
      read: (member) => (member.name === handle.view().id ? this.#own.read() : this.#others.read(member, 'vitals')),
    });
    this.#feed = new ClusterStateFeed({
      handle,
      wall,
      reportFailure: options.reportFailure,
      facts: () => ({ version, certificate: identity === undefined ? null : certificateOf(identity, wall()) }),
    });
  }

  /**
   * Returns whether {@link respond} should handle the request. Non-browser clients that request `/` get the plain page
   * instead, and so do browsers that request `/?plain`.
   */
  canHandle({ url = '/', headers }: IncomingMessage): boolean {
    const isPage = (url === '/' || url.startsWith('/?')) && !/^\/\?(?:.*&)?plain\b/.test(url);
    return url.startsWith('/console/') || (isPage && headers.accept?.includes('text/html') === true);
  }

  /** Handles a request and resolves with the HTTP status code. */
  async respond(request: IncomingMessage, response: ServerResponse): Promise<number> {
    const path = request.url?.replace(/\?.*/s, '') ?? '/';
    try {
      return await this.#respond(request, response, path);
    } catch (error) {
      if (error instanceof PageProblem)
        return sendJson(response, { status: error.status, body: { problem: error.message } });
      this.#options.reportFailure(error, `${request.method} ${DATA_PATHS.includes(path) ? path : '/console/'}`);
      if (!response.headersSent) return sendJson(response, FAILED);
      response.destroy();
      return FAILED.status;
    }
  }

  async #respond(request: IncomingMessage, response: ServerResponse, path: string): Promise<number> {
    const refused = await this.#refusal(request, path);
    if (refused !== undefined) return sendText(response, refused);
    if (path === LOGIN_PATH) {
      response.writeHead(303, { ...SAFE_HEADERS, 'Cache-Control': 'no-store', Location: '../' }).end();
      return 303;
    }
    if (path === '/console/stream') return this.#stream(request, response);
    if (path === CALL_PATH || path === '/console/caller') {
      const peer = this.#peerOf(request);
      if (path === CALL_PATH) return sendJson(response, await this.#calls.respond(request, peer));
      return sendJson(response, { status: 200, body: await this.#calls.callerOf(request, peer) });
    }
    if (path === '/console/routing') return sendResult(response, await this.#routing(request));
    if (path === '/console/vitals') return sendResult(response, await this.#readVitals(request));
    if (path === '/console/own') return sendResult(response, await this.#ownPart(request));
    if (path === '/console/events') return sendResult(response, await this.#events(request));
    const list = STORE_LISTS[path];
    if (list !== undefined) return sendResult(response, await list(this.#listRequest(response), this.#options));
    const file = await this.#options.files.read(path === '/' ? '/index.html' : path.slice('/console'.length));
    return file === undefined ? sendText(response, NOT_FOUND) : sendFile(request, response, file);
  }

  /** Closes all streams. */
  close(): void {
    for (const response of this.#streams) response.end();
    this.#others.close();
  }

  /** Returns the vitals of the members named in the query string, for example `?name=n1&name=n2`. */
  #readVitals(request: IncomingMessage): Promise<object> {
    const peer = this.#peerOf(request);
    return this.#vitals.collect(parseQuery(request).getAll('name'), (name) =>
      this.#calls.statusOf(name, request, peer),
    );
  }

  /**
   * Returns routing statistics for the node named in the query string (`?name=n2`), or for this node if no name is
   * given.
   */
  async #routing(request: IncomingMessage): Promise<object> {
    const { handle } = this.#options;
    const { id, members } = handle.view();
    const name = parseQuery(request).get('name') ?? id;
    if (name === id) return handle.stats().routing;
    const member = members.find((one) => one.name === name);
    if (member === undefined) throw new PageProblem(`${id} has no record of a member with this name`);
    const stats = await this.#others.read(member, 'routing');
    if (typeof stats === 'object' && stats !== null && 'requests' in stats) return stats;
    throw new PageProblem(`${id} cannot reach the HTTP port of ${name}`);
  }

  /**
   * Serves this node's own data to another node's console, for example `?part=vitals&name=n1`. The request is never
   * forwarded.
   */
  async #ownPart(request: IncomingMessage): Promise<object> {
    const { handle } = this.#options;
    const query = parseQuery(request);
    if (query.get('name') !== handle.view().id) throw new PageProblem('the request reached a different node');
    return query.get('part') === 'routing' ? handle.stats().routing : await this.#own.read();
  }

  /**
   * Returns a page of the event history. This bypasses the management port, whose handlers use several MiB of memory
   * once they are loaded.
   */
  async #events(request: IncomingMessage): Promise<object> {
    const reader = { access: this.#access, caller: this.#callerOf(request) };
    return pageOfEvents(await readEventHistory(this.#options.history, reader), parseQuery(request).get('from') ?? '');
  }

  /** Parses a query such as `?under=shop/&find=cart&from=c2hvcC9j`. */
  #listRequest(response: ServerResponse): ListRequest {
    const query = parseQuery(response.req);
    const read = (name: string, encoding: BufferEncoding): string =>
      binaryText(Buffer.from(query.get(name) ?? '', encoding));
    const gone = new AbortController();
    onClientDisconnect(response, () => gone.abort());
    return {
      store: this.#options.storeFor(this.#callerOf(response.req)),
      prefix: read('under', 'utf8'),
      find: read('find', 'utf8'),
      from: read('from', 'base64url'),
      signal: gone.signal,
    };
  }

  async #refusal(request: IncomingMessage, path: string): Promise<Result | undefined> {
    const { headers, method } = request;
    const isAllowed = path === CALL_PATH ? method === 'POST' : method === 'GET' || method === 'HEAD';
    if (!isAllowed) return NOT_ALLOWED;
    if (DATA_PATHS.includes(path) || path === LOGIN_PATH) {
      const foreign = refuseForeignHost(request, this.#options.handle, this.#options.ownNames);
      if (foreign !== undefined) return foreign;
      if (isForeignScript(headers)) return headers['sec-fetch-site'] === undefined ? OTHER_ORIGIN : CROSS_SITE;
    }
    const caller = this.#callerOf(request);
    const isGuarded = DATA_PATHS.includes(path) && !PUBLIC_PATHS.includes(path) && this.#access.isRestricted(caller);
    if (!this.#access.isEnforced && !isGuarded) return undefined;
    const refusal = await decide(this.#access, caller, isGuarded || path === LOGIN_PATH ? [READ, KNOWN] : [READ]);
    const isPage = path === '/' || path === LOGIN_PATH;
    if (refusal === undefined && isPage && this.#access.userOf(caller) !== undefined)
      this.#access.record(caller, `GET ${path}`, undefined);
    if (refusal === undefined || refusal.kind === 'unready') return undefined;
    // A 401 would make the browser discard a credential that may turn out to be valid.
    if (refusal.kind === 'unverified') return { status: 503, body: `${refusal.reason}\n` };
    // A browser sends its first request without credentials, and this response makes it prompt the user for them.
    const isFirst = isPage && caller.token === undefined && caller.identity === undefined;
    if (!isFirst) this.#access.record(caller, `GET ${path}`, refusal);
    if (!isPage) return { status: refusal.kind === 'unknown' ? 401 : 403, body: `${refusal.reason}\n` };
    // A browser prompts for new credentials only after a 401. With a 403, a user who lacks the permission could not
    // switch to another account.
    return { status: 401, body: `Access denied: ${refusal.reason}.\n\n${LOGIN_HELP}` };
  }

  #peerOf({ socket, headers }: IncomingMessage): Peer {
    return behindProxy(peerOf(socket, this.#options.identity), headers, this.#access);
  }

  #callerOf(request: IncomingMessage): Caller {
    return callerOf(this.#peerOf(request), (name) => request.headers[name]?.toString());
  }

  /** Returns a text that changes whenever what the caller may do does. */
  #grantsOf(caller: Caller): string {
    const { rights, permissions } = this.#access.principalOf(caller);
    return JSON.stringify([this.#access.isEnforced, rights, permissions]);
  }

  #stream(request: IncomingMessage, response: ServerResponse): number {
    if (this.#streams.size >= STREAMS_MAX) return sendText(response, FULL);
    response.writeHead(200, {
      ...SAFE_HEADERS,
      'Content-Type': 'text/event-stream',
      'Cache-Control': 'no-store',
      // Without this header, nginx would buffer the messages.
      'X-Accel-Buffering': 'no',
    });
    if (request.method === 'HEAD') {
      response.end();
      return 200;
    }
    const caller = this.#callerOf(request);
    let granted = this.#grantsOf(caller);
    const checkAccess = (): void => {
      if (response.writableEnded) return;
      const refusal = this.#access.refusal(caller, READ);
      const before = granted;
      granted = this.#grantsOf(caller);
      if (refusal !== undefined && refusal.kind !== 'unready') response.end();
      else if (granted !== before) response.write(`${ACCESS_EVENT}\n\n`);
    };
    const forget = this.#access.onChange(checkAccess);
    const leave = this.#feed.open((message) => {
      // Check on every update, because no event is emitted when a token expires.
      if (this.#access.isEnforced) checkAccess();
      // A stream that has been ended stays open until the client has read the remaining data.
      if (response.writableEnded) return;
      response.write(`data: ${message}\n\n`);
      if (response.writableLength > UNREAD_BYTES_MAX) response.destroy();
    });
    this.#streams.add(response);
    onClientDisconnect(response, () => {
      leave();
      forget();
      this.#streams.delete(response);
    });
    return 200;
  }
}

/**
 * The Content Security Policy. The page contacts other nodes only to check that they are up before it fails over to one
 * of them. They cannot be listed, because they may join after the page has loaded.
 */
const POLICY: string = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self' data:",
  "connect-src 'self' http://*:*/healthz",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
].join('; ');

function sendFile(request: IncomingMessage, response: ServerResponse, file: PageFile): number {
  const isNotModified = request.headers['if-none-match'] === file.tag;
  const acceptsGzip = request.headers['accept-encoding']?.includes('gzip') === true;
  const body = acceptsGzip ? file.packed : file.plain();
  response.writeHead(isNotModified ? 304 : 200, {
    ...SAFE_HEADERS,
    'Content-Security-Policy': POLICY,
    'Content-Type': file.type,
    'Cache-Control': 'no-cache',
    ETag: file.tag,
    Vary: 'Accept, Accept-Encoding',
    ...(isNotModified ? {} : { 'Content-Length': body.length, ...(acceptsGzip && { 'Content-Encoding': 'gzip' }) }),
  });
  response.end(isNotModified || request.method === 'HEAD' ? undefined : body);
  return isNotModified ? 304 : 200;
}

function parseQuery({ url = '' }: IncomingMessage): URLSearchParams {
  return new URLSearchParams(url.replace(/^[^?]*/, ''));
}

function sendResult(response: ServerResponse, body: object): number {
  return sendJson(response, { status: 200, body });
}

/**
 * Calls `listener` once when the client disconnects. A response that is queued behind another on the same connection
 * does not get its own `close` event.
 */
function onClientDisconnect(response: ServerResponse, listener: () => void): void {
  const { socket } = response.req;
  if (socket.destroyed) {
    listener();
    return;
  }
  const once = (): void => {
    socket.off('close', once);
    response.off('close', once);
    listener();
  };
  // The server limits the number of pipelined requests per connection, which also bounds these listeners.
  socket.setMaxListeners(0).on('close', once);
  response.on('close', once);
}

const SAFE_HEADERS: Readonly<Record<string, string>> = {
  'X-Content-Type-Options': 'nosniff',
  'Referrer-Policy': 'no-referrer',
  'Cross-Origin-Resource-Policy': 'same-origin',
};

function sendText(response: ServerResponse, { status, body }: Result): number {
  // The page polls in the background, and a Basic challenge would open the login dialog for each of those requests.
  const challenge = response.req.headers['sec-fetch-dest'] === 'empty' ? SILENT_CHALLENGE : AUTHENTICATE;
  response.writeHead(status, {
    ...SAFE_HEADERS,
    'Content-Type': TEXT,
    'Cache-Control': 'no-store',
    'Content-Length': Buffer.byteLength(body),
    ...(status === 401 ? { 'WWW-Authenticate': challenge } : {}),
    ...(status === 405 ? { Allow: 'GET, HEAD', Connection: 'close' } : {}),
  });
  response.end(response.req.method === 'HEAD' ? undefined : body);
  return status;
}

function sendJson(response: ServerResponse, { status, body }: PageResponse): number {
  const text = JSON.stringify(body);
  response.writeHead(status, {
    ...SAFE_HEADERS,
    'Content-Type': 'application/json',
    'Cache-Control': 'no-store',
    'Content-Length': Buffer.byteLength(text),
  });
  response.end(text);
  return status;
}

function certificateOf(
  identity: TlsIdentity,
  now: number,
): Pick<CertificateTime, 'endsAt' | 'isOverdue' | 'expiringCa'> {
  const { endsAt, isOverdue, expiringCa } = certificateTime(identity.material, now);
  return { endsAt, isOverdue, expiringCa };
}
