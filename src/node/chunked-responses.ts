/** Copies a large response out of the store, as a sequence of chunks (`response-chunks.ts`). */
import { ChunkPump } from '../io/chunk-pump.ts';
import type { Reader } from '../model/kv/item-list.ts';
import type { KvReply } from '../model/kv/kv.ts';
import type { StoreResponse } from '../model/kv/store-request.ts';
import type { ForwardedResponse } from '../wire/kv/reply.ts';
import { ResponseAssembler, responseChunks } from '../wire/kv/response-chunks.ts';

type Done = Extract<StoreResponse, { kind: 'done' }>;

/** A caller that accepts lists which remain in the store, and is therefore not limited by the node's heap. */
export const STREAMING_READER: Reader = { isOver: false, delivery: 'streamed' };

function* chunksOf(done: Done): Generator<Uint8Array, void, undefined> {
  const { revision, result } = done;
  const isLease = result.kind === 'lease' || result.kind === 'leases';
  const response: ForwardedResponse = isLease
    ? { kind: 'store', revision, result }
    : { kind: 'reply', reply: done as KvReply };
  yield yield* responseChunks(response);
}

/**
 * Passes the chunks to `send` over several iterations of the event loop, because cloning the response as one message
 * would stall the node. Resolves after the last chunk, or as soon as the request has been aborted.
 */
export function sendInChunks(done: Done, send: (chunk: Uint8Array) => void, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, fail) => {
    const isReady = (): boolean => {
      if (signal?.aborted !== true) return true;
      pump.stop();
      resolve();
      return false;
    };
    const pump = new ChunkPump(chunksOf(done), { isReady, write: send, end: resolve, fail }, () =>
      done.lists?.release(),
    );
  });
}

export function assembledResponse(assembler: ResponseAssembler): StoreResponse {
  const response = assembler.finish();
  return (response.kind === 'reply' ? response.reply : { ...response, kind: 'done' }) as StoreResponse;
}

/** Returns a response that owns its lists, for a caller in the node's thread. */
export function withOwnLists(response: StoreResponse): StoreResponse {
  if (response.kind !== 'done' || response.lists === undefined) return response;
  const assembler = new ResponseAssembler();
  try {
    for (const chunk of chunksOf(response)) assembler.add(chunk);
  } finally {
    response.lists.release();
  }
  return assembledResponse(assembler);
}
