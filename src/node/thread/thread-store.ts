/** The application's end of the store traffic with a node's thread. */
import type { DirectStore, OnStoreResponse, SubmitOptions } from '../../api/direct-store.ts';
import { callListener } from '../../api/guarded-calls.ts';
import type { KvEvent } from '../../model/kv/kv.ts';
import type { StoreRequest, StoreResponse, WatchOutcome, WatchRequest } from '../../model/kv/store-request.ts';
import { ResponseAssembler } from '../../wire/kv/response-chunks.ts';
import {
  type Batch,
  BatchWriter,
  readBatch,
  type StoreOutput,
  type ToStore,
  WINDOW_WEIGHT,
  weightOf,
} from './store-batches.ts';

const STOPPED = 'the node has stopped';

interface OpenWatch {
  readonly listener: (outcome: WatchOutcome) => void;
  /** The events so far of an outcome that arrives in parts. */
  readonly parts: (readonly KvEvent[])[];
}

export class ThreadStore implements DirectStore {
  readonly #writer: BatchWriter<ToStore>;
  readonly #waiting: Map<number, OnStoreResponse> = new Map();
  readonly #assemblers: Map<number, ResponseAssembler> = new Map();
  readonly #watches: Map<number, OpenWatch> = new Map();
  /** The weight of the events that have not been acknowledged. */
  #weight = 0;
  #lastId = 0;
  #isOver = false;

  constructor(send: (batch: Batch<ToStore>) => void) {
    this.#writer = new BatchWriter(send);
  }

  submit(request: StoreRequest, onResponse: OnStoreResponse, options?: SubmitOptions): () => void {
    const id = ++this.#lastId;
    if (this.#isOver)
      queueMicrotask(() => onResponse({ kind: 'refused', code: 'STOPPED', reason: STOPPED }, undefined));
    else {
      this.#writer.add(id, {
        kind: 'request',
        request,
        leaderWaitMs: options?.leaderWaitMs,
        delivery: options?.delivery,
      });
      this.#waiting.set(id, onResponse);
    }
    return () => {
      if (this.#waiting.has(id)) this.#writer.add(id, { kind: 'cancel' });
    };
  }

  watch(request: WatchRequest, listener: (outcome: WatchOutcome) => void): { close(): void } {
    const id = ++this.#lastId;
    this.#watches.set(id, { listener, parts: [] });
    if (this.#isOver) queueMicrotask(() => this.#onOutcome(id, { kind: 'ended', reason: STOPPED }));
    else this.#writer.add(id, { ...request, kind: 'watch' });
    return {
      close: () => {
        if (this.#watches.delete(id)) this.#writer.add(id, { kind: 'cancel' });
      },
    };
  }

  /** Sends the waiting requests now, so that a message that is posted next does not overtake them. */
  flush(): void {
    this.#writer.flush();
  }

  receive(output: StoreOutput): void {
    readBatch(output, (id, value) => {
      if (value.kind === 'events') this.#acknowledge(value.events);
      if (value.kind === 'events' || value.kind === 'compacted' || value.kind === 'ended') this.#onOutcome(id, value);
      else if (value.kind === 'chunk') {
        const assembler = this.#assemblers.getOrInsertComputed(id, () => new ResponseAssembler());
        assembler.add(value.chunk);
      } else {
        const onResponse = this.#waiting.get(id);
        const response = value.kind === 'assembled' ? (this.#assemblers.get(id)?.finish() as StoreResponse) : value;
        this.#waiting.delete(id);
        this.#assemblers.delete(id);
        onResponse?.(response, output.cluster);
      }
    });
  }

  /** Handles the thread's exit. */
  end(): void {
    this.#isOver = true;
    for (const onResponse of this.#waiting.values()) onResponse({ kind: 'unknown', reason: STOPPED }, undefined);
    this.#waiting.clear();
    this.#assemblers.clear();
    for (const id of [...this.#watches.keys()]) this.#onOutcome(id, { kind: 'ended', reason: STOPPED });
  }

  #acknowledge(events: readonly KvEvent[]): void {
    for (const event of events) this.#weight += weightOf(event);
    if (this.#weight < WINDOW_WEIGHT / 2) return;
    const handled = { kind: 'handled', weight: this.#weight } as const;
    this.#weight = 0;
    // A port delivers messages for as long as they arrive, so an immediate reply would starve the timers.
    setImmediate(() => this.#writer.add(0, handled));
  }

  #onOutcome(id: number, outcome: WatchOutcome & { readonly isPartial?: boolean }): void {
    const watch = this.#watches.get(id);
    if (watch === undefined) return;
    if (outcome.kind !== 'events') this.#watches.delete(id);
    else if (outcome.isPartial === true || watch.parts.length > 0) {
      watch.parts.push(outcome.events);
      if (outcome.isPartial !== true)
        callListener(watch.listener, { ...outcome, events: watch.parts.splice(0).flat() });
      return;
    }
    callListener(watch.listener, outcome);
  }
}
