/** Routing of upgraded connections (WebSocket): served here, or tunnelled to the owner of their shard. */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { type Duplex, finished } from 'node:stream';
import { formatEndpoint } from '../../model/endpoint.ts';
import type { Ownership } from '../../model/shard-map.ts';
import { endToEnd, flatHeaders, formatFields, formatHead, pairsOf } from './http-headers.ts';
import { httpRefusal } from './http-refusal.ts';
import type { HttpHost, ShardOf } from './http-routing.ts';
import { incomingHead } from './incoming-head.ts';
import { GRACE_MS } from './owner-connections.ts';
import type { OwnerAnswer } from './owner-exchange.ts';
import { RequestTrace } from '../../api/routing/request-trace.ts';
import { RouteAbandonedError, RouteError } from '../../api/routing/route-error.ts';

export interface UpgradeHost extends HttpHost {
  /** Functions that close the tunnelled connections. */
  readonly upgraded: Set<() => void>;
}

export interface UpgradeRequest {
  readonly request: IncomingMessage;
  readonly socket: Duplex;
  readonly head: Buffer;
}

/** When there is no more to send, a peer gets this long to read the last bytes and close its side. */
const LINGER_MS = 60_000;
/** Idle time before TCP keepalive probes the owner's end of a tunnel. */
const KEEPALIVE_MS = 30_000;

/** Never rejects. */
export async function serveUpgrade(
  host: UpgradeHost,
  { request, socket, head }: UpgradeRequest,
  shardOf: ShardOf<IncomingMessage>,
  handle: (request: IncomingMessage, socket: Duplex, head: Buffer, ownership: Ownership | undefined) => unknown,
): Promise<void> {
  const { failures } = host.router;
  const { method = 'GET' } = request;
  const gone = new AbortController();
  const onClose = (): void => gone.abort();
  // An `error` without a listener would end the process. `close` follows.
  socket.on('error', onClose);
  socket.once('close', onClose);
  if (socket.destroyed) onClose();
  const bytesBefore = (socket as Socket).bytesWritten;
  let isHandled = false;
  try {
    // Older releases of Node.js end the request after its headers, and leave a body in the socket, from where the tunnel takes it.
    const asked = incomingHead(request, shardOf, { signal: gone.signal, withBody: !request.complete });
    const brought = await host.bring({ ...asked, upgrade: request.headers.upgrade });
    if (brought.kind === 'answered') {
      const { answer, away } = brought;
      if (answer.kind === 'upgrade') join(host, formatEndpoint(away.endpoint), answer, { socket, head });
      else decline(answer.message, request, socket);
      return;
    }
    if (brought.kind === 'here') {
      socket.once('close', brought.end);
      if (socket.destroyed) brought.end();
    }
    const ownership = brought.kind === 'here' ? brought.ownership : undefined;
    isHandled = true;
    await RequestTrace.continued(asked.header, () => handle(request, socket, head, ownership));
  } catch (error) {
    if (error instanceof RouteAbandonedError && !isHandled) return void socket.destroy();
    const refusal = isHandled
      ? failures.inHandler(error, `${method} (upgrade)`)
      : error instanceof RouteError
        ? error
        : failures.inForwarding(error, method);
    if (!socket.writable || (socket as Socket).bytesWritten !== bytesBefore) return void socket.destroy();
    const { status, headers, body } = httpRefusal(refusal);
    socket.write(formatHead(status, undefined, Object.entries({ ...headers, connection: 'close' })));
    if (method !== 'HEAD') socket.write(body);
    closeAfterSending(socket);
  }
}

function join(
  host: UpgradeHost,
  address: string,
  answer: OwnerAnswer & { readonly kind: 'upgrade' },
  caller: { readonly socket: Duplex; readonly head: Buffer },
): void {
  const { socket } = caller;
  const owner = answer.socket as Socket;
  const end = (): void => {
    socket.destroy();
    owner.destroy();
  };
  if (socket.destroyed) {
    end();
    return;
  }
  // The owner may finish sending and still read.
  owner.allowHalfOpen = true;
  owner.setKeepAlive(true, KEEPALIVE_MS);
  const { statusCode = 101, statusMessage, rawHeaders } = answer.message;
  socket.write(formatHead(statusCode, statusMessage, pairsOf(rawHeaders)));
  if (answer.head.length > 0) socket.write(answer.head);
  if (caller.head.length > 0) owner.write(caller.head);
  let limit: NodeJS.Timeout | undefined;
  const unsubscribe = host.router.onEndpointGone((gone) => {
    if (gone !== address || limit !== undefined) return;
    limit = setTimeout(end, GRACE_MS);
    limit.unref();
  });
  host.upgraded.add(end);
  let open = 2;
  for (const [from, to] of [
    [socket, owner],
    [owner, socket],
  ] as const) {
    from.pipe(to);
    from.once('close', () => {
      to.unpipe(from);
      closeAfterSending(to);
      if (--open > 0) return;
      host.upgraded.delete(end);
      unsubscribe();
      clearTimeout(limit);
    });
  }
}

/** The owner refuses the upgrade: its response goes to the caller. */
function decline(answer: IncomingMessage, request: IncomingMessage, socket: Duplex): void {
  const { statusCode = 502, statusMessage } = answer;
  const hasBody = request.method !== 'HEAD' && statusCode !== 204 && statusCode !== 304;
  // A chunked body stays chunked, so that the caller notices if it is truncated.
  const isChunked = hasBody && request.httpVersion === '1.1' && answer.headers['transfer-encoding'] !== undefined;
  const headers = endToEnd(pairsOf(answer.rawHeaders));
  // A 426 names the protocols that the owner would accept.
  if (answer.headers.upgrade !== undefined) headers['upgrade'] = answer.headers.upgrade;
  if (isChunked) headers['transfer-encoding'] = 'chunked';
  socket.write(formatHead(statusCode, statusMessage, [...flatHeaders(headers), ['connection', 'close']]));
  socket.on('drain', () => answer.resume());
  answer.on('data', (chunk: Buffer) => {
    if (isChunked) socket.write(`${chunk.length.toString(16)}\r\n`);
    if (!socket.write(chunk)) answer.pause();
    if (isChunked) socket.write('\r\n');
  });
  finished(answer, (broken) => {
    if (!broken && isChunked) socket.write(`0\r\n${formatFields(pairsOf(answer.rawTrailers))}\r\n`, 'latin1');
    closeAfterSending(socket);
  });
}

/** `destroy` would drop what is still buffered, and with unread input the kernel would reset the connection and drop its own buffer too. */
function closeAfterSending(socket: Duplex): void {
  if (socket.destroyed) return;
  socket.resume();
  socket.end();
  const limit = setTimeout(() => socket.destroy(), LINGER_MS);
  limit.unref();
  socket.once('close', () => clearTimeout(limit));
}
