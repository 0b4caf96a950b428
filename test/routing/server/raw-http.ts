/** Sends exactly the given bytes as an HTTP request, and parses the response with Node's client. */
import { type IncomingMessage, request } from 'node:http';
import type { Socket } from 'node:net';
import { Duplex, finished } from 'node:stream';

export interface RawResponse {
  /** The status code, or 0 if the connection closed before a response arrived. */
  readonly status: number;
  readonly phrase: string;
  /** The headers as `name: value` with lowercase names, sorted by name. Repeated headers keep their order. */
  readonly headers: readonly string[];
  readonly trailers: readonly string[];
  /** The status and headers of each 1xx response. */
  readonly interim: readonly string[];
  /** The body. After a 101, it is everything received until the server closed its side. */
  readonly body: Buffer;
  readonly isComplete: boolean;
}

export function fieldLines(raw: readonly string[]): string[] {
  const fields = raw.flatMap((name, at) => (at % 2 === 0 ? [{ name: name.toLowerCase(), value: raw[at + 1] }] : []));
  return fields
    .sort((a, b) => (a.name === b.name ? 0 : a.name < b.name ? -1 : 1))
    .map(({ name, value }) => `${name}: ${value}`);
}

export function headerOf({ headers }: RawResponse, name: string): string | undefined {
  return headers.find((line) => line.startsWith(`${name}: `))?.slice(name.length + 2);
}

/**
 * Writes `bytes`, encoding a string as Latin-1, and closes the socket after the response. `onUpgrade` is called after
 * a 101.
 */
export function rawExchange(socket: Socket, bytes: string | Buffer, onUpgrade?: () => void): Promise<RawResponse> {
  // The request that Node's client writes is discarded.
  const reader = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() });
  socket.on('data', (chunk) => reader.push(chunk));
  // A reset shows up as a missing or incomplete response.
  socket.on('error', () => undefined);
  for (const event of ['end', 'close']) socket.once(event, () => reader.readableEnded || reader.push(null));
  socket.write(bytes, 'latin1');
  const method = bytes.slice(0, 5).toString() === 'HEAD ' ? 'HEAD' : 'GET';
  const parser = request({ method, createConnection: () => reader, maxHeaderSize: 1024 * 1024 });
  parser.maxHeadersCount = 0;
  const interim: string[] = [];
  parser.on('information', ({ statusCode, rawHeaders }) =>
    interim.push([statusCode, ...fieldLines(rawHeaders)].join('|')),
  );
  return new Promise((resolve) => {
    let hasBegun = false;
    const end = (message: IncomingMessage | undefined, chunks: readonly Buffer[], isComplete: boolean): void => {
      socket.destroy();
      resolve({
        status: message?.statusCode ?? 0,
        phrase: message?.statusMessage ?? '',
        headers: fieldLines(message?.rawHeaders ?? []),
        trailers: fieldLines(message?.rawTrailers ?? []),
        interim,
        body: Buffer.concat(chunks),
        isComplete,
      });
    };
    const read = (message: IncomingMessage, body: NodeJS.ReadableStream, chunks: Buffer[]): void => {
      hasBegun = true;
      body.on('data', (chunk: Buffer) => chunks.push(chunk));
      finished(body, { writable: false }, (broken) => end(message, chunks, !broken));
    };
    parser.on('response', (message) => read(message, message, []));
    parser.on('upgrade', (message, tunnel, head) => {
      read(message, tunnel, [head]);
      onUpgrade?.();
    });
    parser.on('error', () => hasBegun || end(undefined, [], false));
    parser.end();
  });
}
