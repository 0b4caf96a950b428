/** Tells HTTP/2 from HTTP/1.1 on a port that speaks both. */
import type { Duplex } from 'node:stream';
import { matchesPreface } from './http2/protocol.ts';

/** No method of HTTP/1.1 begins like the preface of HTTP/2, `PRI * HTTP/2.0`. */
const DECIDING_BYTES = 'PRI'.length;

export interface FirstBytes {
  /** What has come so far is handed over: at least three bytes. */
  readonly onHttp2: (bytes: Buffer) => void;
  /** The connection is as if nothing had been read of it. */
  readonly onOther: () => void;
}

/** A connection that says nothing for `limitMs` is closed. Answers a function that closes it earlier. */
export function readFirstBytes(socket: Duplex, limitMs: number, { onHttp2, onOther }: FirstBytes): () => void {
  let first: Buffer = Buffer.alloc(0);
  let late: NodeJS.Immediate | undefined;
  // The immediate comes after sockets were read: after a pause of the process, no client is late whose bytes had arrived.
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
