/**
 * Creates the HTTP/1.1 server of a node's port. It has no `upgrade` listener, so Node.js ignores an offer to upgrade,
 * which Java's client makes with every request. Where Node.js would send an empty refusal, it says why.
 */
import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerResponse,
  STATUS_CODES,
} from 'node:http';
import type { Duplex } from 'node:stream';

/** Why a connection has ended without a request that could be served. */
export type BadRequestReason = 'malformed' | 'header-overflow' | 'timeout' | 'reset' | 'error' | 'connect';

interface Refusal {
  readonly reason: BadRequestReason;
  readonly status: number;
  readonly text: string;
}

const HEADERS_TIMEOUT_MS = 5_000;
const REQUEST_TIMEOUT_MS = 10_000;
/** This is more than 1.5 times the usual scrape interval of 15 s, so that scrapers can reuse their connection. */
const KEEP_ALIVE_MS = 30_000;
/** A login proxy's cookies can take tens of kilobytes. nginx passes on 32 KiB by default, and adds its own headers. */
const HEADER_BYTES_MAX: number = 64 * 1024;
/** How long a client has to read a refusal. */
const LINGER_MS = 1_000;
const TEXT = 'text/plain; charset=utf-8';
const NO_TUNNELS: Refusal = { reason: 'connect', status: 405, text: 'this port is not a proxy' };

/** The server does not listen, because connections are handed to it. */
export function createHttp1Server(
  onRequest: RequestListener,
  onBadRequest: (reason: BadRequestReason) => void = () => undefined,
): Server {
  const server = createServer({
    headersTimeout: HEADERS_TIMEOUT_MS,
    requestTimeout: REQUEST_TIMEOUT_MS,
    keepAliveTimeout: KEEP_ALIVE_MS,
    connectionsCheckingInterval: 1_000,
    maxHeaderSize: HEADER_BYTES_MAX,
    requireHostHeader: false,
  });
  /** The response that each connection is sending, or has sent last. */
  const responses: WeakMap<Duplex, ServerResponse> = new WeakMap();
  const refuse = (socket: Duplex, { reason, status, text }: Refusal): void => {
    onBadRequest(reason);
    const response = responses.get(socket);
    // The refusal must not appear in the middle of another response.
    if (!socket.writable || (response?.headersSent === true && !response.writableEnded)) return void socket.destroy();
    const body = `${text}\n`;
    const head = `Connection: close\r\nContent-Type: ${TEXT}\r\nContent-Length: ${Buffer.byteLength(body)}`;
    socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${head}\r\n\r\n${body}`);
    const timer = setTimeout(() => socket.destroy(), LINGER_MS).unref();
    socket.once('close', () => clearTimeout(timer));
  };
  server.on('request', (request, response) => {
    if (response.socket === null) response.once('socket', (socket: Duplex) => responses.set(socket, response));
    else responses.set(response.socket, response);
    if (request.headers.host !== undefined || request.httpVersion !== '1.1') onRequest(toOriginForm(request), response);
    else respondAndClose(response, 400, 'an HTTP/1.1 request must have a Host header');
  });
  server.on('checkExpectation', (_request, response) =>
    respondAndClose(response, 417, 'the Expect header supports only 100-continue'),
  );
  server.on('clientError', (error, socket) => refuse(socket, refusalFor(error)));
  server.on('connect', (_request, socket) =>
    refuse(
      socket.on('error', () => socket.destroy()),
      NO_TUNNELS,
    ),
  );
  return server;
}

/** A client may send the whole URL, as it would to a proxy. Its host then replaces the header (RFC 9112 3.2.2). */
function toOriginForm(request: IncomingMessage): IncomingMessage {
  const [, host, target] = /^https?:\/\/([^/?#@]+)(?:\/|(?=\?)|$)(.*)$/is.exec(request.url ?? '') ?? [];
  if (host === undefined) return request;
  request.headers.host = host;
  request.url = `/${target}`;
  return request;
}

function respondAndClose(response: ServerResponse, status: number, text: string): void {
  response.writeHead(status, { Connection: 'close', 'Content-Type': TEXT }).end(`${text}\n`);
}

function refusalFor({ code = '', message }: NodeJS.ErrnoException): Refusal {
  switch (code) {
    case 'HPE_HEADER_OVERFLOW': {
      const text = `the request's headers, including its cookies, exceed ${HEADER_BYTES_MAX / 1024} KiB`;
      return { reason: 'header-overflow', status: 431, text };
    }
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return { reason: 'timeout', status: 408, text: 'the request did not arrive in time' };
    case 'HPE_PAUSED_H2_UPGRADE':
      return { reason: 'malformed', status: 400, text: 'this port serves HTTP/1.1, and neither HTTP/2 nor gRPC' };
    case 'ECONNRESET':
    case 'EPIPE':
      return { reason: 'reset', status: 400, text: 'the connection was reset' };
    default: {
      // The parser's messages are constants, which do not quote the request.
      const text = `this is not a valid HTTP/1.1 request: ${message}`;
      return { reason: code.startsWith('HPE_') ? 'malformed' : 'error', status: 400, text };
    }
  }
}
