/** Distinguishes HTTP/2 from HTTP/1.1 on a port that serves both. */
import type { Duplex } from 'node:stream';
import { matchesPreface } from './http2/protocol.ts';

/** No HTTP/1.1 method starts like the HTTP/2 preface, `PRI * HTTP/2.0`. */
const DECIDING_BYTES = 'PRI'.length;

export interface FirstBytes {
  /** Called for HTTP/2 with the data received so far, which is at least three bytes. */
  readonly onHttp2: (bytes: Buffer) => void;
  /** Called for any other protocol, after the data has been pushed back into the socket. */
  readonly onOther: () => void;
}

/**
 * Detects the protocol, and closes a connection that sends nothing for `limitMs`. Returns a function that closes it
 * earlier.
 */
export function readFirstBytes(socket: Duplex, limitMs: number, { onHttp2, onOther }: FirstBytes): () => void {
  let first: Buffer = Buffer.alloc(0);
  let late: NodeJS.Immediate | undefined;
  // The `setImmediate` callback runs after pending socket reads. If the process has stalled, a client whose data has
  // already arrived therefore does not time out.
  const timer = setTimeout(() => {
    late = setImmediate(() => socket.destroy());
  }, limitMs);
  const onError = (): void => void socket.destroy();
  const stop = (): void => {
    clearTimeout(timer);
    clearImmediate(late);
    socket.off('data', onData).off('error', onError).off('close', stop);
  };
  const onData = (bytes: Buffer): void => {
    first = first.length === 0 ? bytes : Buffer.concat([first, bytes]);
    const isHttp2 = matchesPreface(first.subarray(0, DECIDING_BYTES));
    if (isHttp2 && first.length < DECIDING_BYTES) return;
    stop();
    if (isHttp2) return onHttp2(first);
    socket.unshift(first);
    onOther();
  };
  socket.on('data', onData).on('error', onError).on('close', stop);
  return () => {
    stop();
    socket.destroy();
  };
}
