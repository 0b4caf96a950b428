import { MessageChannel, type MessagePort } from 'node:worker_threads';

/**
 * Frees buffers immediately. A thread that allocates little else rarely collects garbage, and would hold on to tens of
 * megabytes of them.
 */
export class BufferReleaser {
  readonly #closed: MessagePort = new MessageChannel().port1;

  constructor() {
    this.#closed.close();
  }

  /** Frees the whole buffer that `bytes` is a view of, unless it is shared. All its views become empty. */
  release({ buffer }: Uint8Array): void {
    if (!(buffer instanceof ArrayBuffer) || buffer.byteLength === 0) return;
    try {
      // A closed port still takes the buffer, and then drops it.
      this.#closed.postMessage(undefined, [buffer]);
    } catch {
      // A runtime that rejects this frees the buffer in its next garbage collection.
    }
  }
}
