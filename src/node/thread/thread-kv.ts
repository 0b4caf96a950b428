/**
 * Sends a large key-value result to the application's thread in chunks. Cloning it as one message would stall the node.
 */
import type { KvDone } from '../../api/kv/kv-errors.ts';
import { BusyError } from '../../api/kv/kv-errors.ts';
import { ChunkPump } from '../../io/chunk-pump.ts';
import { ListExpiredError } from '../../model/item-list.ts';
import { answerChunks } from '../../wire/kv/answer-chunks.ts';

/** Resolves after the last chunk has been passed to `send`, or as soon as the request has been aborted. */
export function sendInChunks(done: KvDone, signal: AbortSignal, send: (chunk: Uint8Array) => void): Promise<void> {
  function* chunks(): Generator<Uint8Array, void, undefined> {
    yield yield* answerChunks({ kind: 'reply', reply: done });
  }
  return new Promise((resolve, reject) => {
    const isReady = (): boolean => {
      if (!signal.aborted) return true;
      pump.stop();
      resolve();
      return false;
    };
    const fail = (error: unknown): void =>
      reject(error instanceof ListExpiredError ? new BusyError(error.message) : (error as Error));
    const pump = new ChunkPump(chunks(), { isReady, write: send, end: resolve, fail }, () => done.lists?.release());
  });
}
