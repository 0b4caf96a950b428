/** A minimal client for unary gRPC calls over node:http2, which generates the same load for every server. */
import { type ClientHttp2Session, connect } from 'node:http2';
import type { ConnectionOptions } from 'node:tls';

const HEADERS = { ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers' } as const;
const PREFIX_BYTES = 5;

/** A single connection, on which calls may complete in any order. */
export class UnaryClient {
  readonly #session: ClientHttp2Session;

  constructor(address: string, tls?: ConnectionOptions) {
    this.#session = connect(`${tls ? 'https' : 'http'}://${address}`, {
      ...tls,
      maxSessionMemory: 64,
      settings: { initialWindowSize: 16 * 1024 * 1024 },
    });
    this.#session.on('error', () => undefined);
  }

  /** Rejects unless the status is OK. */
  call(path: string, message: Uint8Array): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      const stream = this.#session.request({ ...HEADERS, ':path': path });
      const pieces: Buffer[] = [];
      let status = '';
      stream.on('response', (headers) => {
        status = String(headers['grpc-status'] ?? '');
      });
      stream.on('trailers', (headers) => {
        status = String(headers['grpc-status'] ?? '');
      });
      stream.on('data', (piece: Buffer) => pieces.push(piece));
      stream.on('error', reject);
      stream.on('end', () => {
        const whole = pieces.length === 1 ? (pieces[0] as Buffer) : Buffer.concat(pieces);
        if (status === '0') resolve(whole.subarray(PREFIX_BYTES));
        else reject(new Error(`gRPC status ${status}`));
      });
      stream.end(framed(message));
    });
  }

  close(): void {
    this.#session.destroy();
  }
}

function framed(message: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(PREFIX_BYTES + message.length);
  frame[0] = 0;
  frame.writeUInt32BE(message.length, 1);
  frame.set(message, PREFIX_BYTES);
  return frame;
}
