/**
 * Serves a request that offers an upgrade to HTTP/2 as an ordinary one. Java's client and `curl --http2` make that offer
 * with every request, and Node.js passes it to the server's `upgrade` listener if there is one, which expects WebSockets.
 */
import { type IncomingMessage, Server } from 'node:http';
import type { Socket } from 'node:net';
import { Duplex, Readable } from 'node:stream';
import type { ReadableWritablePair } from 'node:stream/web';
import { formatFields, toHeaderPairs } from './http-headers.ts';
import { closeAfterSending, hasParsedBody, type UpgradeRequest } from './upgrade-routing.ts';

/** Apache's HttpClient offers TLS (RFC 2817) in the same way. */
const OPTIONAL_UPGRADE = /^(?:h2c|TLS\/[\d.]+)$/i;
const OFFER_HEADERS: ReadonlySet<string> = new Set(['upgrade', 'connection', 'http2-settings']);

/** Hands the connection back to the server, without the offer. Returns false if this is another kind of upgrade. */
export function declineOffer({ request, socket, head }: UpgradeRequest, server: unknown): boolean {
  // Both offers are made only without TLS, and an HTTPS server is not an instance of this class.
  if (!OPTIONAL_UPGRADE.test(request.headers.upgrade ?? '') || !(server instanceof Server)) return false;
  const fields = toHeaderPairs(request.rawHeaders).filter(([name]) => !OFFER_HEADERS.has(name.toLowerCase()));
  // Otherwise, every further request on the connection would add another set of listeners to it.
  fields.push(['Connection', 'close']);
  const line = `${request.method} ${request.url} HTTP/${request.httpVersion}`;
  const plain = Buffer.from(`${line}\r\n${formatFields(fields)}\r\n`, 'latin1');
  const isRaw = !hasParsedBody(request);
  if (isRaw) socket.unshift(Buffer.concat([plain, head]));
  const connection = isRaw ? socket : replayOn(socket, plain, request);
  // The server calls this after its response. Closing at once would reset a client that is still sending its body.
  server.emit('connection', Object.assign(connection, { destroySoon: () => closeAfterSending(connection) }));
  return true;
}

/** Returns a connection on which the request arrives again, with its body. `stream` carries only what follows that. */
function replayOn(stream: Duplex, head: Buffer, request: IncomingMessage): Duplex {
  const isChunked = request.headers['transfer-encoding'] !== undefined;
  async function* bytes(): AsyncGenerator<Buffer | string> {
    yield head;
    for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>)
      yield* isChunked ? [`${chunk.length.toString(16)}\r\n`, chunk, '\r\n'] : [chunk];
    if (isChunked) yield `0\r\n${formatFields(toHeaderPairs(request.rawTrailers))}\r\n`;
    yield* stream;
  }
  const pair = { readable: Readable.from(bytes(), { objectMode: false }), writable: stream };
  // Node.js documents a pair of its own streams, but the type declarations list only a pair of web streams.
  const connection = Duplex.from(pair as unknown as ReadableWritablePair);
  const real: Socket = request.socket;
  connection.once('close', () => real.destroy());
  // The server's listener for the first request would destroy the socket. It adds a new one to this connection.
  real.removeAllListeners('timeout').on('timeout', () => connection.emit('timeout'));
  const { remoteAddress, remotePort, remoteFamily, localAddress, localPort } = real;
  const methods = { setTimeout: real.setTimeout.bind(real), address: real.address.bind(real) };
  const options = { setNoDelay: real.setNoDelay.bind(real), setKeepAlive: real.setKeepAlive.bind(real) };
  return Object.assign(
    connection,
    { remoteAddress, remotePort, remoteFamily, localAddress, localPort },
    methods,
    options,
  );
}
