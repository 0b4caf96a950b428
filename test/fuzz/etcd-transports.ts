/**
 * Clients for both transports of the etcd port. Unlike the Node.js clients, they can send arbitrary headers and
 * protocol versions.
 */
import { createHash } from 'node:crypto';
import type { Socket } from 'node:net';
import { ROUTES } from '../../src/servers/etcd-api/http/routes.ts';
import { FrameReader } from '../../src/io/grpc/http2/frame-reader.ts';
import { HpackDecoder } from '../../src/io/grpc/http2/hpack-decoder.ts';
import { DEFAULT_WINDOW, FLAG, FRAME, FRAME_BYTES_MAX, PREFACE, SETTING } from '../../src/io/grpc/http2/protocol.ts';
import { frame, message, numbers, setting } from '../io/grpc/frame-client.ts';
import type { Header } from './awkward-values.ts';
import { type EtcdRequest, varint } from './etcd-requests.ts';

export interface Exchange extends EtcdRequest {
  readonly transport: 'gRPC' | 'HTTP/1.1' | 'HTTP/1.0' | 'HTTP/0.9';
  readonly headers: readonly Header[];
}

export interface Answer {
  /**
   * The status, which is `OK`, an error code with its message, or `closed` if the connection closed without a status.
   */
  readonly status: string;
  /** A digest of the body, excluding the response headers because they identify the node. */
  readonly body: string;
}

const CLOSED: Answer = { status: 'closed', body: '' };
const URLS: ReadonlyMap<string, string> = new Map([...ROUTES].map(([url, path]) => [path, url]));
const WINDOW = 2 ** 30;

/** Sends one request on the socket, and resolves when the socket has closed. */
export function exchange(socket: Socket, sent: Exchange): Promise<Answer> {
  const readResponse = sent.transport === 'gRPC' ? sendGrpc(socket, sent) : sendHttp(socket, sent);
  // The node may close a connection before it has read the whole request.
  socket.on('error', () => socket.destroy());
  return new Promise((resolve) => socket.once('close', () => resolve(readResponse())));
}

function sendHttp(socket: Socket, { path, messages, transport, headers }: Exchange): () => Answer {
  const body = Buffer.from(messages.map(({ json }) => json).join('\n'));
  const all: Header[] = [
    ['host', 'node'],
    ...headers,
    ['content-length', String(body.length)],
    ['connection', 'close'],
  ];
  const lines = [`POST ${URLS.get(path)} ${transport}`, ...all.map(([name, value]) => `${name}: ${value}`)];
  socket.write(Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), body]));
  const pieces: Buffer[] = [];
  socket.on('data', (piece: Buffer) => pieces.push(piece));
  return () => {
    const text = Buffer.concat(pieces).toString('latin1').replace('HTTP/1.1 100 Continue\r\n\r\n', '');
    const code = /^HTTP\/1\.1 (\d+)/.exec(text)?.[1];
    if (code === undefined) return CLOSED;
    // JSON never contains a raw carriage return, so every match is chunk framing.
    const content = text.slice(text.indexOf('\r\n\r\n') + 2).replaceAll(/\r\n(?:[0-9a-f]+\r\n)?/g, '');
    if (code !== '200') return { status: `${code} ${content}`, body: '' };
    return { status: 'OK', body: digest(content.replaceAll(/"header":\{[^}]*\}/g, '')) };
  };
}

function sendGrpc(socket: Socket, { path, messages, headers }: Exchange): () => Answer {
  let unsent = Buffer.concat(messages.map(({ proto }) => message(proto)));
  let isSent = false;
  /** The flow control windows of the connection and of its only stream. */
  const windows: [number, number] = [DEFAULT_WINDOW, DEFAULT_WINDOW];
  const sendData = (): void => {
    while (!isSent && Math.min(...windows) > 0) {
      const piece = unsent.subarray(0, Math.min(FRAME_BYTES_MAX, ...windows));
      unsent = unsent.subarray(piece.length);
      isSent = unsent.length === 0;
      windows[0] -= piece.length;
      windows[1] -= piece.length;
      socket.write(frame('data', isSent ? FLAG.endStream : 0, 1, piece));
    }
  };
  const decoder = new HpackDecoder(65_536);
  const fields = new Map<string, string>();
  const pieces: Buffer[] = [];
  const reader = new FrameReader({
    onFrame: (type, flags, id, bytes, from, to) => {
      if (type === FRAME.data) pieces.push(Buffer.from(bytes.subarray(from, to)));
      if (type === FRAME.headers)
        for (const { name, value } of decoder.decode(bytes, from, to)) fields.set(name, value);
      if (type === FRAME.windowUpdate) windows[id === 0 ? 0 : 1] += bytes.readUInt32BE(from);
      const isEnd = type === FRAME.headers && (flags & FLAG.endStream) !== 0;
      if (isEnd || type === FRAME.rstStream || type === FRAME.goaway) socket.destroy();
      else sendData();
    },
  });
  socket.on('data', (bytes: Buffer) => reader.read(bytes));
  const head: Header[] = [
    [':method', 'POST'],
    [':scheme', 'http'],
    [':path', path],
    ['content-type', 'application/grpc'],
  ];
  const opening = [PREFACE, setting(SETTING.initialWindowSize, WINDOW), frame('windowUpdate', 0, 0, numbers(WINDOW))];
  socket.write(Buffer.concat([...opening, frame('headers', FLAG.endHeaders, 1, headerBlock([...head, ...headers]))]));
  sendData();
  return () => {
    const code = fields.get('grpc-status');
    if (code === undefined) return CLOSED;
    if (code !== '0') return { status: `${code} ${fields.get('grpc-message')}`, body: '' };
    // Skip the five-byte prefix and the response header, which is field 1 and has a one-byte length.
    const body = Buffer.concat(pieces);
    return { status: 'OK', body: digest(body.subarray(7 + (body[6] ?? 0))) };
  };
}

/** Encodes headers as literal fields of any length (RFC 7541 6.2.2). */
function headerBlock(headers: readonly Header[]): Buffer {
  const literal = (text: string): Buffer[] => [
    ...(text.length < 127 ? [Buffer.of(text.length)] : [Buffer.of(127), varint(text.length - 127)]),
    Buffer.from(text, 'latin1'),
  ];
  return Buffer.concat(
    headers.flatMap(([name, value]) => [Buffer.of(0), ...literal(name.toLowerCase()), ...literal(value)]),
  );
}

function digest(content: string | Buffer): string {
  return `${content.length} bytes, ${createHash('sha1').update(content).digest('hex')}`;
}
