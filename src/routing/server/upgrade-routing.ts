/**
 * Routing for upgraded connections (WebSocket), which are either served locally or tunneled to the owner of their
 * shard.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { type Duplex, finished } from 'node:stream';
import { formatEndpoint } from '../../model/endpoint.ts';
import type { Ownership } from '../../model/shards/shard-map.ts';
import { endToEndHeaders, flatHeaders, formatFields, formatHead, toHeaderPairs } from './http-headers.ts';
import type { HttpHost, ShardOf } from './http-host.ts';
import { httpRefusal } from './http-refusal.ts';
import { incomingHead, removeTransitHeaders } from './incoming-head.ts';
import { GRACE_MS } from './owner-connections.ts';
import type { OwnerResponse } from './owner-exchange.ts';
import { RequestTrace } from '../shared/request-trace.ts';
import { RouteAbandonedError, RouteError } from '../shared/route-error.ts';

export interface UpgradeHost extends HttpHost {
  /** Functions that close the tunneled connections. */
  readonly upgraded: Set<() => void>;
}

export interface UpgradeRequest {
  readonly request: IncomingMessage;
  readonly socket: Duplex;
  readonly head: Buffer;
}

/** How long a peer has to read the remaining data and close its side, once there is nothing more to send. */
const LINGER_MS = 60_000;
/** The idle time before TCP keepalive probes are sent to the owner's end of a tunnel. */
const KEEPALIVE_MS = 30_000;

/** Returns true if an upgrade request has a body, which Node.js delivers through the request stream. */
export function hasParsedBody(request: IncomingMessage): boolean {
  // A chunked body that was empty has left no trace in the stream.
  const isChunked = request.headers['transfer-encoding'] !== undefined;
  return isChunked || !request.complete || request.readableLength > 0;
}

/** Serves or tunnels an upgrade request. Never rejects. */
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
  // An `error` event without a listener would terminate the process. A `close` event follows.
  socket.on('error', onClose);
  socket.once('close', onClose);
  if (socket.destroyed) onClose();
  const bytesBefore = (socket as Socket).bytesWritten;
  let isHandled = false;
  try {
    const requestHead = incomingHead(request, shardOf, {
      signal: gone.signal,
      withBody: hasParsedBody(request),
      behindProxy: host.behindProxy(request),
    });
    const routed = await host.bring({ ...requestHead, upgrade: request.headers.upgrade });
    if (routed.kind === 'answered') {
      const { answer: response, away } = routed;
      if (response.kind === 'upgrade') openTunnel(host, formatEndpoint(away.endpoint), response, { socket, head });
      else decline(response.message, request, socket);
      return;
    }
    if (routed.kind === 'here') {
      removeTransitHeaders(request);
      routed.endHold();
      routed.onOverdue(() => {
        failures.inRelease(routed.ownership, `${method} (upgrade)`);
        socket.destroy();
      });
      socket.once('close', routed.end);
      if (socket.destroyed) routed.end();
    }
    const ownership = routed.kind === 'here' ? routed.ownership : undefined;
    isHandled = true;
    await RequestTrace.continued(requestHead.header, () => handle(request, socket, head, ownership));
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

function openTunnel(
  host: UpgradeHost,
  address: string,
  response: OwnerResponse & { readonly kind: 'upgrade' },
  caller: { readonly socket: Duplex; readonly head: Buffer },
): void {
  const { socket } = caller;
  const owner = response.socket as Socket;
  const end = (): void => {
    socket.destroy();
    owner.destroy();
  };
  if (socket.destroyed) {
    end();
    return;
  }
  // The owner may continue reading after it has finished sending.
  owner.allowHalfOpen = true;
  owner.setKeepAlive(true, KEEPALIVE_MS);
  const { statusCode = 101, statusMessage, rawHeaders } = response.message;
  socket.write(formatHead(statusCode, statusMessage, toHeaderPairs(rawHeaders)));
  if (response.head.length > 0) socket.write(response.head);
  if (caller.head.length > 0) owner.write(caller.head);
  let limit: NodeJS.Timeout | undefined;
  const unsubscribe = host.router.onEndpointGone((gone) => {
    if (gone !== address || limit !== undefined) return;
    limit = setTimeout(() => {
      if (!owner.destroyed) host.router.failures.afterWithdrawal(address);
      end();
    }, GRACE_MS);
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
      open -= 1;
      if (open > 0) return;
      host.upgraded.delete(end);
      unsubscribe();
      clearTimeout(limit);
    });
  }
}

/** Relays the owner's response to the caller when the owner declines the upgrade. */
function decline(response: IncomingMessage, request: IncomingMessage, socket: Duplex): void {
  const { statusCode = 502, statusMessage } = response;
  const hasBody = request.method !== 'HEAD' && statusCode !== 204 && statusCode !== 304;
  // A chunked body stays chunked, so that the caller notices if it is truncated.
  const isChunked = hasBody && request.httpVersion === '1.1' && response.headers['transfer-encoding'] !== undefined;
  const headers = endToEndHeaders(toHeaderPairs(response.rawHeaders));
  // Keep the `Upgrade` header, which a 426 response uses to list the protocols that the owner would accept.
  if (response.headers.upgrade !== undefined) headers['upgrade'] = response.headers.upgrade;
  if (isChunked) headers['transfer-encoding'] = 'chunked';
  socket.write(formatHead(statusCode, statusMessage, [...flatHeaders(headers), ['connection', 'close']]));
  socket.on('drain', () => response.resume());
  response.on('data', (chunk: Buffer) => {
    if (isChunked) socket.write(`${chunk.length.toString(16)}\r\n`);
    if (!socket.write(chunk)) response.pause();
    if (isChunked) socket.write('\r\n');
  });
  finished(response, (broken) => {
    if (!broken && isChunked) socket.write(`0\r\n${formatFields(toHeaderPairs(response.rawTrailers))}\r\n`, 'latin1');
    closeAfterSending(socket);
  });
}

/**
 * Closes a socket gracefully. `destroy` would drop any buffered data. If there were unread input, the kernel would also
 * reset the connection and drop the data in its own send buffer.
 */
export function closeAfterSending(socket: Duplex): void {
  if (socket.destroyed) return;
  socket.resume();
  socket.end();
  const limit = setTimeout(() => socket.destroy(), LINGER_MS);
  limit.unref();
  socket.once('close', () => clearTimeout(limit));
}
