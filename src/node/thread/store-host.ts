/** The node's end of the store traffic with the application's thread. */
import type { StoreWatch } from '../../api/store-access.ts';
import { ChunkPump } from '../../io/chunk-pump.ts';
import {
  arrayList,
  type ItemList,
  isLargeResult,
  ListExpiredError,
  listBehind,
  type PinnedLists,
  type Reader,
} from '../../model/kv/item-list.ts';
import type { KvEvent, KvReply } from '../../model/kv/kv.ts';
import type { StoreResponse, WatchOutcome, WatchRequest } from '../../model/kv/store-request.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import type { ForwardedResponse } from '../../wire/kv/reply.ts';
import { responseChunks } from '../../wire/kv/response-chunks.ts';
import type { LocalStoreAccess } from '../local-store-access.ts';
import { type Batch, BatchWriter, type FromStore, readBatch, type ToStore } from './store-batches.ts';
import type { ThreadEventQueue } from './thread-event-queue.ts';

/** The events that are encoded in one iteration of the event loop. */
const SLICE_EVENTS = 4_096;
const SLICE_BYTES: number = 1024 * 1024;
const READER: Reader = { isOver: false, delivery: 'streamed' };

export type HostedStore = Pick<LocalStoreAccess, 'submit' | 'watch' | 'clusterId'>;

interface Delivery {
  readonly id: number;
  readonly outcome: WatchOutcome;
  /** The number of events that have been sent. */
  sent: number;
}

export class StoreHost {
  readonly #store: HostedStore;
  readonly #queue: Pick<ThreadEventQueue, 'hasWaiting'>;
  readonly #writer: BatchWriter<FromStore>;
  readonly #watches: Map<number, StoreWatch> = new Map();
  /** The outcomes that have not been sent completely, in order. */
  readonly #deliveries: Delivery[] = [];
  /** The watches that are paused until the application has caught up. They lose no events. */
  readonly #paused: Set<StoreWatch> = new Set();
  #isDeliveryDue = false;
  #isBehind = false;

  constructor(store: HostedStore, queue: Pick<ThreadEventQueue, 'hasWaiting' | 'send'>) {
    this.#store = store;
    this.#queue = queue;
    this.#writer = new BatchWriter((batch) => queue.send({ kind: 'store', ...batch, cluster: store.clusterId }));
  }

  receive(batch: Batch<ToStore>): void {
    readBatch(batch, (id, value) => {
      if (value.kind === 'watch') this.#watch(id, value);
      else if (value.kind === 'unwatch') this.#forget(id)?.close();
      else this.#store.submit(value, (response) => this.#respond(id, response), READER);
    });
  }

  /** Sends what is waiting, as far as the application has caught up. */
  flush(): void {
    let sent = 0;
    let count = 0;
    let bytes = 0;
    while (sent < this.#deliveries.length && count < SLICE_EVENTS && bytes < SLICE_BYTES && !this.#queue.hasWaiting) {
      const delivery = this.#deliveries[sent] as Delivery;
      const { id, outcome } = delivery;
      if (outcome.kind !== 'events') {
        this.#writer.add(id, outcome);
        sent += 1;
        continue;
      }
      const list: ItemList<KvEvent> = listBehind(outcome) ?? arrayList(outcome.events, sizeOf);
      const events = list.length === 0 ? [] : list.read(delivery.sent, SLICE_EVENTS, SLICE_BYTES);
      delivery.sent += events.length;
      const isPartial = delivery.sent < list.length;
      this.#writer.add(id, { kind: 'events', revision: outcome.revision, events, isPartial });
      if (!isPartial) sent += 1;
      count += events.length;
      for (const event of events) bytes += sizeOf(event);
    }
    this.#deliveries.splice(0, sent);
    this.#writer.flush();
    this.#isBehind = this.#deliveries.length > 0;
    // While the queue waits for the application, its next `more` message calls this method.
    if (this.#isBehind && !this.#queue.hasWaiting) this.#flushWith(setImmediate);
    if (this.#isBehind) return;
    for (const watch of this.#paused) watch.resume();
    this.#paused.clear();
  }

  #flushWith(defer: (callback: () => void) => unknown): void {
    if (this.#isDeliveryDue) return;
    this.#isDeliveryDue = true;
    defer(() => {
      this.#isDeliveryDue = false;
      this.flush();
    });
  }

  #watch(id: number, request: WatchRequest): void {
    const watch = this.#store.watch(request, (outcome) => {
      this.#deliveries.push({ id, outcome, sent: 0 });
      if (outcome.kind !== 'events') this.#forget(id);
      else if (this.#isBehind && !this.#paused.has(watch)) {
        this.#paused.add(watch);
        watch.pause();
      }
      this.#flushWith(queueMicrotask);
    });
    this.#watches.set(id, watch);
  }

  #forget(id: number): StoreWatch | undefined {
    const watch = this.#watches.get(id);
    this.#watches.delete(id);
    if (watch !== undefined) this.#paused.delete(watch);
    return watch;
  }

  #respond(id: number, response: StoreResponse): void {
    if (response.kind !== 'done' || !isLargeResult(response.result, response.lists))
      return this.#writer.add(id, response);
    const { revision, result, lists } = response;
    const isLease = result.kind === 'lease' || result.kind === 'leases';
    const whole: ForwardedResponse = isLease
      ? { kind: 'store', revision, result }
      : { kind: 'reply', reply: response as KvReply };
    sendInChunks(whole, lists, undefined, (chunk) => this.#writer.add(id, { kind: 'chunk', chunk })).then(
      () => this.#writer.add(id, { kind: 'assembled' }),
      (error: unknown) => {
        const reason = errorMessage(error);
        this.#writer.add(
          id,
          error instanceof ListExpiredError ? { kind: 'refused', code: 'BUSY', reason } : { kind: 'unknown', reason },
        );
      },
    );
  }
}

function sizeOf({ kv, prev }: KvEvent): number {
  return kv.key.length + kv.value.length + (prev?.value.length ?? 0);
}

/**
 * Sends a large result to the application's thread in chunks. Cloning it as one message would stall the node. Resolves
 * after the last chunk has been passed to `send`, or as soon as the request has been aborted.
 */
export function sendInChunks(
  response: ForwardedResponse,
  lists: PinnedLists | undefined,
  signal: AbortSignal | undefined,
  send: (chunk: Uint8Array) => void,
): Promise<void> {
  function* chunks(): Generator<Uint8Array, void, undefined> {
    yield yield* responseChunks(response);
  }
  return new Promise((resolve, fail) => {
    const isReady = (): boolean => {
      if (signal?.aborted !== true) return true;
      pump.stop();
      resolve();
      return false;
    };
    const pump = new ChunkPump(chunks(), { isReady, write: send, end: resolve, fail }, () => lists?.release());
  });
}
