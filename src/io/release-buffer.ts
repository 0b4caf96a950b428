/**
 * Immediately frees the whole buffer that `bytes` is a view of, unless it is shared. All its views become empty. A
 * thread that allocates little else rarely collects garbage, and would hold on to tens of megabytes of buffers.
 */
export function releaseBuffer({ buffer }: Uint8Array): void {
  if (!(buffer instanceof ArrayBuffer) || buffer.byteLength === 0) return;
  try {
    buffer.transfer(0);
  } catch {
    // A buffer that cannot be detached, such as the pool of small `Buffer`s, is left to the garbage collector.
  }
}
