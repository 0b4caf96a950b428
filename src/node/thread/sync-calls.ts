/**
 * Synchronous calls from the application's thread to the node's thread, for reads such as `view()`. The caller blocks
 * in `Atomics.wait`, and the node responds between two turns, typically within tens of microseconds. The node never
 * blocks on the application.
 */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { type SyncResponse, type SyncRequest, WORD_RESPONSES } from './thread-messages.ts';

/**
 * The timeout for a call, which is longer than any normal turn of the node's loop. After a timeout, further calls do
 * not block until the late response has arrived.
 */
const TIMEOUT_MS = 1_000;

interface Numbered<T> {
  readonly number: number;
  readonly content: T;
}

export class SyncCalls {
  readonly #port: MessagePort;
  readonly #words: Int32Array;
  #lastNumber = 0;
  #lastResponded = 0;

  constructor(port: MessagePort, words: SharedArrayBuffer) {
    this.#port = port;
    this.#words = new Int32Array(words);
  }

  /**
   * Sends a request and blocks until the response arrives. Returns undefined if the node does not respond in time,
   * because it has exited or its thread is blocked.
   */
  call(syncRequest: SyncRequest, limitMs: number = TIMEOUT_MS): SyncResponse | undefined {
    this.#receive();
    const timeoutMs = this.#lastResponded === this.#lastNumber ? limitMs : 0;
    this.#lastNumber += 1;
    this.#port.postMessage({ number: this.#lastNumber, content: syncRequest } satisfies Numbered<SyncRequest>);
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      // Read the counter before the port, so that a response that arrives in between ends the wait immediately.
      const responses = Atomics.load(this.#words, WORD_RESPONSES);
      const response = this.#receive();
      const leftMs = deadline - performance.now();
      if (response !== undefined || leftMs <= 0) return response;
      Atomics.wait(this.#words, WORD_RESPONSES, responses, leftMs);
    }
  }

  close(): void {
    this.#port.close();
  }

  /** Returns the response to the latest request, if it has arrived. Late responses to older requests are dropped. */
  #receive(): SyncResponse | undefined {
    for (let next = receiveMessageOnPort(this.#port); next !== undefined; next = receiveMessageOnPort(this.#port)) {
      const response = next.message as Numbered<SyncResponse>;
      this.#lastResponded = response.number;
      if (response.number === this.#lastNumber) return response.content;
    }
    return undefined;
  }
}

/** Serves synchronous calls in the node's thread until the port is closed. */
export function serveSyncCalls(
  port: MessagePort,
  words: SharedArrayBuffer,
  respond: (syncRequest: SyncRequest) => SyncResponse,
): void {
  const counts = new Int32Array(words);
  port.on('message', ({ number, content }: Numbered<SyncRequest>) => {
    port.postMessage({ number, content: respond(content) } satisfies Numbered<SyncResponse>);
    Atomics.add(counts, WORD_RESPONSES, 1);
    Atomics.notify(counts, WORD_RESPONSES);
  });
}
