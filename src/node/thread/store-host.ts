/** The node's end of the store traffic with the application's thread. */
import type { StoreWatch } from '../../api/store-access.ts';
import { arrayList, isLargeResult, listBehind, ListExpiredError, type Reader } from '../../model/kv/item-list.ts';
import type { KvEvent } from '../../model/kv/kv.ts';
import type { StoreResponse, WatchOutcome, WatchRequest } from '../../model/kv/store-request.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import type { LocalStoreAccess } from '../local-store-access.ts';
import {
  type Batch,
  BatchWriter,
  type FromStore,
  readBatch,
  type StoreOutput,
  type ToStore,
  WINDOW_WEIGHT,
  weightOf,
} from './store-batches.ts';
import { ChunkPump } from '../../io/chunk-pump.ts';
import { allChunks } from '../../wire/kv/response-chunks.ts';

/** A large outcome is sent in parts of at most this size. */
const PART_EVENTS = 512;
const PART_BYTES: number = 512 * 1024;

export type HostedStore = Pick<LocalStoreAccess, 'submit' | 'watch' | 'clusterId'>;

interface Delivery {
  readonly id: number;
  readonly outcome: WatchOutcome;
  /** The number of events that have been sent. */
  sent: number;
}

export class StoreHost {
  readonly #store: HostedStore;
  readonly #writer: BatchWriter<FromStore>;
  /** The callers that are waiting for a response. */
  readonly #readers: Map<number, { isOver: boolean }> = new Map();
  readonly #watches: Map<number, StoreWatch> = new Map();
  /** The outcomes that wait for the window to open, in order. */
  readonly #deliveries: Delivery[] = [];
  /** The watches that are paused until the application has caught up. They then continue from the history. */
  readonly #paused: Set<StoreWatch> = new Set();
  /** The weight of the events that the application has not acknowledged. */
  #inFlight = 0;

  constructor(store: HostedStore, send: (output: StoreOutput) => void) {
    this.#store = store;
    this.#writer = new BatchWriter((batch) => send({ ...batch, cluster: store.clusterId }));
  }

  receive(batch: Batch<ToStore>): void {
    readBatch(batch, (id, value) => {
      if (value.kind === 'request') this.#submit(id, value);
      else if (value.kind === 'watch') this.#watch(id, value);
      else if (value.kind === 'handled') this.#onHandled(value.weight);
      else this.#cancel(id);
    });
  }

  /** Sends the responses so far, without waiting for the end of the turn. */
  flush(): void {
    this.#writer.flush();
  }

  #submit(
    id: number,
    { request, leaderWaitMs, delivery = 'transferred' }: Extract<ToStore, { kind: 'request' }>,
  ): void {
    const reader = { isOver: false, delivery };
    this.#readers.set(id, reader);
    this.#store.submit(request, (response) => this.#respond(id, response, reader), reader, leaderWaitMs);
  }

  #cancel(id: number): void {
    const reader = this.#readers.get(id);
    if (reader !== undefined) reader.isOver = true;
    this.#forget(id)?.close();
  }

  #watch(id: number, request: WatchRequest): void {
    const watch = this.#store.watch(request, (outcome) => {
      const delivery = { id, outcome, sent: 0 };
      if (this.#deliveries.length === 0 && this.#deliver(delivery)) return;
      this.#deliveries.push(delivery);
      if (outcome.kind !== 'events' || this.#paused.has(watch)) return;
      watch.pause();
      this.#paused.add(watch);
    });
    this.#watches.set(id, watch);
  }

  #onHandled(weight: number): void {
    this.#inFlight -= weight;
    const waiting = this.#deliveries.findIndex((delivery) => !this.#deliver(delivery));
    this.#deliveries.splice(0, waiting < 0 ? this.#deliveries.length : waiting);
    if (waiting >= 0) return;
    for (const watch of this.#paused) watch.resume();
    this.#paused.clear();
  }

  /** Sends as much as the window allows, and returns whether that was all. */
  #deliver(delivery: Delivery): boolean {
    const { id, outcome } = delivery;
    if (!this.#watches.has(id)) return true;
    if (outcome.kind !== 'events') {
      this.#forget(id);
      this.#writer.add(id, outcome);
      return true;
    }
    const list = listBehind(outcome) ?? arrayList<KvEvent>(outcome.events, ({ kv }) => kv.value.length);
    while (this.#inFlight < WINDOW_WEIGHT) {
      const events = list.length === 0 ? [] : list.read(delivery.sent, PART_EVENTS, PART_BYTES);
      delivery.sent += events.length;
      for (const event of events) this.#inFlight += weightOf(event);
      const isPartial = delivery.sent < list.length;
      this.#writer.add(id, { kind: 'events', revision: outcome.revision, events, isPartial });
      if (!isPartial) return true;
    }
    return false;
  }

  #forget(id: number): StoreWatch | undefined {
    const watch = this.#watches.get(id);
    this.#watches.delete(id);
    if (watch !== undefined) this.#paused.delete(watch);
    return watch;
  }

  /** A large response is sent over several iterations of the event loop, because one message would stall the node. */
  #respond(id: number, response: StoreResponse, reader: Reader): void {
    if (response.kind !== 'done' || !isLargeResult(response.result, response.lists)) return this.#finish(id, response);
    const isReady = (): boolean => {
      if (!reader.isOver) return true;
      pump.stop();
      this.#finish(id, { kind: 'unknown', reason: 'the request was canceled' });
      return false;
    };
    const fail = (error: unknown): void => {
      const reason = errorMessage(error);
      const isExpired = error instanceof ListExpiredError;
      this.#finish(id, isExpired ? { kind: 'refused', code: 'BUSY', reason } : { kind: 'unknown', reason });
    };
    const write = (chunk: Uint8Array): void => this.#writer.add(id, { kind: 'chunk', chunk });
    const end = (): void => this.#finish(id, { kind: 'assembled' });
    const pump = new ChunkPump(allChunks(response), { isReady, write, end, fail }, () => response.lists?.release());
  }

  #finish(id: number, last: FromStore): void {
    this.#readers.delete(id);
    this.#writer.add(id, last);
  }
}
