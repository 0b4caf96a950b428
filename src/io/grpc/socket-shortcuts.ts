/**
 * Fast paths for socket reads and writes that can complete immediately. For a small message, Node.js streams cost more
 * than the system call, because they queue a tick for each read and write. Operations that would block, or that these
 * fast paths do not support, go through the stream.
 */
import { writeSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';

/**
 * The maximum size of a direct write. Larger writes often cannot complete immediately, so they do not benefit from the
 * fast path.
 */
const DIRECT_WRITE_BYTES_MAX = 16_384;

/** Works like `socket.on('data', receive)`, provided that this is the socket's only reader. */
export function readDirectly(socket: Duplex, receive: (bytes: Buffer) => void): void {
  socket.on('data', receive);
  if (!(socket instanceof Socket)) return;
  const push = socket.push.bind(socket);
  socket.push = (bytes: Buffer | null): boolean => {
    if (bytes === null || socket.readableFlowing !== true || socket.readableLength > 0) return push(bytes);
    receive(bytes);
    return true;
  };
}

/** Writes as much as the kernel accepts immediately, and returns the rest. */
export function writeDirectly(socket: Duplex, pieces: readonly Uint8Array[]): readonly Uint8Array[] {
  const bytes = pieces.length === 1 ? pieces[0] : undefined;
  if (bytes === undefined || bytes.length > DIRECT_WRITE_BYTES_MAX || socket.writableLength > 0) return pieces;
  const fd = descriptorOf(socket);
  if (fd < 0) return pieces;
  try {
    const count = writeSync(fd, bytes);
    return count === bytes.length ? [] : [bytes.subarray(count)];
  } catch {
    // The socket's buffer is full or the connection is broken, so let the stream queue the data or report the error.
    return pieces;
  }
}

/**
 * Returns the file descriptor of an open connection without TLS (TLS sockets are a subclass). Returns -1 otherwise, and
 * always on Windows. Never cache the result, because after a close the number can refer to another file.
 */
function descriptorOf(socket: Duplex): number {
  if (socket.constructor !== Socket) return -1;
  const { connecting, _handle: handle } = socket as Socket & { readonly _handle?: { readonly fd?: number } | null };
  return connecting ? -1 : (handle?.fd ?? -1);
}
