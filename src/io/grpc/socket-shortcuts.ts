/**
 * Reads and writes of a socket that nothing holds up. For a small message the streams of Node.js cost more than the system call: they queue a tick
 * for each read and each write. Whatever must wait goes through the stream, as does everything where these shortcuts do not apply.
 */
import { writeSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';

/** Larger writes often have to wait, and gain nothing. */
const AT_ONCE_BYTES_MAX = 16_384;

/** Like `socket.on('data', receive)` for the only reader of a socket. */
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

/** Writes what the kernel takes at once, and returns the rest. */
export function writeDirectly(socket: Duplex, pieces: readonly Uint8Array[]): readonly Uint8Array[] {
  const bytes = pieces.length === 1 ? pieces[0] : undefined;
  if (bytes === undefined || bytes.length > AT_ONCE_BYTES_MAX || socket.writableLength > 0) return pieces;
  const fd = descriptorOf(socket);
  if (fd < 0) return pieces;
  try {
    const count = writeSync(fd, bytes);
    return count === bytes.length ? [] : [bytes.subarray(count)];
  } catch {
    // Full or broken: the stream waits, or reports it.
    return pieces;
  }
}

/** Of an open connection without TLS, which is a subclass; else -1, as always on Windows. Never kept: after a close the number is that of another file. */
function descriptorOf(socket: Duplex): number {
  if (socket.constructor !== Socket) return -1;
  const { connecting, _handle: handle } = socket as Socket & { readonly _handle?: { readonly fd?: number } | null };
  return connecting ? -1 : (handle?.fd ?? -1);
}
