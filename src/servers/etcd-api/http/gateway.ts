/**
 * Serves HTTP/1.1 on the etcd client port: etcd's JSON gateway at `/v3/...` and its older name
 * `/v3beta/...`, as well as pages such as `/version`, `/health` and `/metrics`.
 *
 * Web pages must not be able to write through the gateway. Browsers skip the CORS preflight for plain-text bodies, and
 * these cannot simply be rejected because `curl` may send them too. The gateway therefore checks the `Origin` header,
 * which browsers add to every such request and other clients do not.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { type AccessControl, decide, needsChecks, OPEN_ACCESS } from '../../../api/access/access-control.ts';
import { AUTHENTICATE, checkPageAccess } from '../../../api/access/page-access.ts';
import { callerOf } from '../../../api/access/forwarded-caller.ts';
import { contained } from '../../../model/node/contained-failures.ts';
import { createHttp1Server } from '../../../io/http1-server.ts';
import { PacedRequests } from '../../../io/pacing/http-requests.ts';
import { peerOf } from '../../../io/tls/secure-names.ts';
import type { GrpcMethod, GrpcMethods } from '../../../io/grpc/grpc-call.ts';
import { DEFAULT_LIMITS } from '../../../io/grpc/limits.ts';
import { type GrpcStatus, INTERNAL_ERROR, STATUS } from '../../../io/grpc/status.ts';
import { endWithError, EtcdError } from '../etcd-error.ts';
import { allowsAnonymous, minimumAccess } from '../guarded-methods.ts';
import { AccessError } from '../guarded-store.ts';
import { HttpCall, type HttpCallOptions } from './http-call.ts';
import { sendError } from './http-errors.ts';
import { ROUTES } from './routes.ts';
import { METHODS, type Methods } from '../../../gen/etcd-messages.ts';
import { encodeMessage } from '../../../wire/etcd/message-codec.ts';
import { jsonToMessage } from './json-codec.ts';
import { parseExactJson } from './json-numbers.ts';

const TOO_LARGE_TEXT = 'etcdserver: request is too large';

export interface Page {
  readonly status: number;
  readonly contentType: string;
  readonly body: string;
}

export type PageHandler = (query: URLSearchParams) => Promise<Page>;

export interface GatewayOptions extends HttpCallOptions {
  readonly methods: GrpcMethods;
  /** The handlers for `GET` requests, by path. */
  readonly pages: ReadonlyMap<string, PageHandler>;
  /** The maximum size of a request in protobuf encoding. Default: 1.5 MiB. */
  readonly requestBytesMax?: number;
  /** Returns the error response if a page must not be served under the request's host name. */
  readonly refuseHost?: (request: IncomingMessage) => Omit<Page, 'contentType'> | undefined;
}

/** The pages that do not require credentials, as in etcd. */
const OPEN_PAGES = /^\/(?:version|health|livez|readyz)(?:\/|$)/;

/** The body limit as a multiple of the request limit. Base64 encoding alone increases the size by a third. */
const BODY_FACTOR = 2;

/**
 * The body limit for unauthenticated methods. It is small because anyone could otherwise stall the node by making it
 * parse a large body.
 */
const OPEN_BODY_BYTES_MAX = 65_536;

const TEXT = 'text/plain; charset=utf-8';
const NOT_FOUND: Page = { status: 404, contentType: TEXT, body: '404 page not found\n' };
const NO_METHOD: Page = { status: 404, contentType: TEXT, body: 'Not Found\n' };
const NOT_ALLOWED: Page = { status: 405, contentType: TEXT, body: 'Method Not Allowed\n' };
const TOO_LARGE: GrpcStatus = { code: STATUS.invalidArgument, message: TOO_LARGE_TEXT };
const BROWSER_REJECTED: GrpcStatus = {
  code: STATUS.permissionDenied,
  message: 'this port does not accept requests from browsers: the request has an "Origin" header',
};

/** Creates the HTTP server. It does not need to listen, because connections are handed to it. */
export function createGateway(options: GatewayOptions): Server {
  const paced = new PacedRequests();
  return createHttp1Server((request, response) => {
    const handle = contained(
      options.reportFailure,
      'an HTTP request',
      () => route(options, request, response),
      () => response.destroy(),
    );
    const isProbe = OPEN_PAGES.test((request.url ?? '/').replace(/\?.*/s, ''));
    const start = (): void => paced.run(request.socket, isProbe, handle);
    // Delay a pipelined request until the earlier responses have been sent. Otherwise, one connection could hold an
    // unlimited number of results in memory.
    if (response.socket === null) response.once('socket', () => setImmediate(start));
    else start();
  });
}

function route(options: GatewayOptions, request: IncomingMessage, response: ServerResponse): void {
  if (request.socket.destroyed) return;
  // The previous response on this connection may have set a timeout, but a watch can be idle indefinitely.
  request.socket.setTimeout(0);
  response.setHeader('X-Content-Type-Options', 'nosniff');
  const path = (request.url ?? '/').replace(/\?.*/s, '').replace(/^\/v3beta\//, '/v3/');
  if (path.startsWith('/v3/')) callMethod(path, options, request, response);
  else sendPage(path, options, request, response);
}

function sendPage(
  path: string,
  { pages, access = OPEN_ACCESS, identity, refuseHost, reportFailure }: GatewayOptions,
  request: IncomingMessage,
  response: ServerResponse,
): void {
  const { method, headers, socket, url = '' } = request;
  const page = pages.get(path);
  if (page === undefined) return send(response, NOT_FOUND);
  if (method !== 'GET' && method !== 'HEAD') return send(response, NOT_ALLOWED);
  const allowed = async (): Promise<Page> => {
    const isOpen = OPEN_PAGES.test(path);
    const refused = isOpen
      ? undefined
      : (refuseHost?.(request) ?? (await checkPageAccess(access, () => peerOf(socket, identity), headers, path)));
    if (refused === undefined) return await page(new URLSearchParams(url.slice(path.length)));
    if (refused.status === 401) response.setHeader('WWW-Authenticate', AUTHENTICATE);
    return { ...refused, contentType: TEXT };
  };
  allowed()
    .then((made) => send(response, made))
    .catch((error: unknown) => {
      reportFailure(error, `GET ${path}`);
      if (response.headersSent) response.destroy();
      else send(response, { status: 500, contentType: TEXT, body: `${INTERNAL_ERROR.message}\n` });
    });
}

/** Sends a page. Node.js omits the body for `HEAD` requests. */
function send(response: ServerResponse, { status, contentType, body }: Page): void {
  response.writeHead(status, { 'Content-Type': contentType, 'Content-Length': Buffer.byteLength(body) });
  response.end(body);
}

function callMethod(url: string, options: GatewayOptions, request: IncomingMessage, response: ServerResponse): void {
  const path = ROUTES.get(url);
  if (path === undefined) return send(response, NO_METHOD);
  if (request.method !== 'POST') return send(response, NOT_ALLOWED);
  if (request.headers.origin !== undefined) return refuse(request, response, BROWSER_REJECTED);
  const call = new HttpCall(path, request, response, options, options.methods.get(path)?.tally);
  const { requestBytesMax = DEFAULT_LIMITS.requestBytes } = options;
  const bytesMax = Math.max(OPEN_BODY_BYTES_MAX, allowsAnonymous(path) ? 0 : BODY_FACTOR * requestBytesMax);
  respond(call, options, () => readBody(request, response, bytesMax)).catch((error: unknown) =>
    endWithError(call, error),
  );
}

async function respond(
  call: HttpCall,
  options: GatewayOptions,
  read: () => Promise<string | undefined>,
): Promise<void> {
  const { path } = call;
  const method = options.methods.get(path);
  if (method === undefined)
    return call.end({ code: STATUS.unimplemented, message: `unknown method ${path.slice(path.lastIndexOf('/') + 1)}` });
  const { access = OPEN_ACCESS } = options;
  if (needsChecks(access, call.peer) && !allowsAnonymous(path)) await authenticate(call, access, method.kind);
  const body = await read();
  if (body === undefined || call.isOver) return;
  const messages = parseBody(path, body, options.requestBytesMax ?? DEFAULT_LIMITS.requestBytes);
  if (method.kind === 'unary') return method.handle(call, messages[0] ?? new Uint8Array(0));
  method.open(call);
  call.deliver(messages);
}

/** Rejects unauthenticated callers before the body is read. Permissions are checked later by the method. */
async function authenticate(call: HttpCall, access: AccessControl, kind: GrpcMethod['kind']): Promise<void> {
  const sent = callerOf(call.peer, (name) => call.metadata.get(name));
  const caller = kind === 'stream' ? access.forStream(sent) : sent;
  const refusal = await decide(access, caller, [minimumAccess(call.path)]);
  if (refusal === undefined) return;
  access.record(caller, call.path.slice(1), refusal);
  throw new AccessError(refusal, caller);
}

/**
 * Reads the request body. Resolves with undefined if the client has disconnected, or if the body is too large and has
 * been rejected.
 */
function readBody(request: IncomingMessage, response: ServerResponse, bytesMax: number): Promise<string | undefined> {
  if (request.destroyed) return Promise.resolve(undefined);
  return new Promise((resolve) => {
    const pieces: Buffer[] = [];
    let size = 0;
    request.on('data', (piece: Buffer) => {
      size += piece.length;
      if (size <= bytesMax) pieces.push(piece);
      else if (!response.headersSent) refuse(request, response, TOO_LARGE);
    });
    request.on('end', () => resolve(size <= bytesMax ? Buffer.concat(pieces.splice(0)).toString() : undefined));
    request.on('close', () => resolve(undefined));
  });
}

/** Sends an error and closes the connection without reading the rest of the request. */
function refuse(request: IncomingMessage, response: ServerResponse, status: GrpcStatus): void {
  response.setHeader('Connection', 'close');
  response.once('finish', () => request.destroy());
  sendError(response, status);
}

/**
 * The maximum number of requests in a streaming call's body. It is limited because they are all decoded in a single
 * event loop turn.
 */
const MESSAGES_MAX = 10_000;
/**
 * The maximum number of values in a body, which is enough for the highest `--max-txn-ops`. They are counted before they
 * are parsed, because an empty object takes thirty times as much space afterward.
 */
const VALUES_MAX = 400_000;

/**
 * Converts the body of a JSON gateway request to protobuf messages. Parses the body as a single request, or as one
 * request per line for a client-streaming method. An empty body is treated as an empty request. Throws an {@link
 * EtcdError} if the body is invalid.
 */
function parseBody(path: keyof Methods, body: string, requestBytesMax: number): Uint8Array[] {
  if (hasTooManyValues(body))
    throw new EtcdError('invalidArgument', `${TOO_LARGE_TEXT}: a body may contain at most ${VALUES_MAX} values`);
  const { request, streams } = METHODS[path];
  const texts = streams.startsWith('client') ? splitMessages(body) : [body];
  const messages = texts.map((text) => encodeMessage(request, jsonToMessage(request, parseJson(text)) as never));
  if (messages.some(({ length }) => length > requestBytesMax)) throw new EtcdError('invalidArgument', TOO_LARGE_TEXT);
  return messages;
}

/** Every value but the first follows one of these characters. Keys and values are in base64, which has none of them. */
function hasTooManyValues(body: string): boolean {
  if (body.length <= VALUES_MAX) return false;
  const separator = /[[{,]/g;
  for (let count = 1; separator.test(body); count++) if (count >= VALUES_MAX) return true;
  return false;
}

/** Splits a body into one message per line, unless it is a single value that spans several lines. */
function splitMessages(body: string): string[] {
  const lines: string[] = [];
  for (const [match] of body.matchAll(/\S[^\n]*/g)) {
    const line = match.trimEnd();
    if (!line.startsWith('{') || !line.endsWith('}')) return [body];
    if (lines.push(line) > MESSAGES_MAX)
      throw new EtcdError('invalidArgument', `${TOO_LARGE_TEXT}: a body may contain at most ${MESSAGES_MAX} requests`);
  }
  return lines.length > 1 ? lines : [body];
}

function parseJson(text: string): unknown {
  if (text.trim() === '') return {};
  try {
    return parseExactJson(text);
  } catch (error) {
    const message = (error as SyntaxError).message;
    throw new EtcdError('invalidArgument', message.startsWith('Unexpected end') ? 'unexpected EOF' : message);
  }
}
