/** Adds a process's items to one queue in the order of the calls, one batch at a time. */
import type { Turn } from '../../api/call-order.ts';
import { UnreachableError } from '../../client/client-errors.ts';
import type { Revision, StoreOperation } from '../../model/kv.ts';
import { LARGE_ITEM_BYTES } from '../../model/recipe-keys.ts';
import type { Context } from '../context.ts';
import { StoreRefusedError } from '../errors.ts';
import { isUnusedId, type QueueKeys, queueKeys, timerKey } from './queue-keys.ts';
import { puttingItem } from './queue-log.ts';
import { encodeText, putting } from '../store/store.ts';
import { BATCH_BYTES_MAX, BATCH_PARTS_MAX } from '../store/write-batches.ts';

/** The size that the due time of a large delayed item is padded to. It exceeds the size of the item's first log. */
const PADDED_DUE_BYTES = 128;

export interface NewItem {
  readonly id: string;
  readonly mayBeDuplicate: boolean;
  readonly value: Uint8Array;
  /** The due time, if the item is delayed. */
  readonly due: number | undefined;
}

export interface Addition {
  /** Undefined if the response was lost. */
  readonly added: boolean | undefined;
  readonly revision: Revision;
}

interface Pending {
  readonly item: NewItem;
  readonly turn: Turn;
  readonly resolve: (addition: Addition) => void;
  readonly reject: (error: unknown) => void;
}

interface Batch {
  readonly operations: StoreOperation[];
  /** For each item, the index of its first operation, or undefined if an earlier item in the batch has its ID. */
  readonly starts: (number | undefined)[];
}

export class QueueProducer {
  readonly #context: Context;
  readonly #keys: QueueKeys;
  readonly #onIdle: () => void;
  readonly #waiting: Pending[] = [];
  #batchItemsMax: number = BATCH_PARTS_MAX;

  constructor(context: Context, name: string, onIdle: () => void) {
    this.#context = context;
    this.#keys = queueKeys(context, name);
    this.#onIdle = onIdle;
    context.timers.soon(() => void this.#run());
  }

  /** The item also waits for earlier calls that free its ID or clear the queue. */
  add(item: NewItem): Promise<Addition> {
    const { all, items } = this.#keys;
    const turn = this.#context.order.enter([], item.mayBeDuplicate ? [all, items + item.id] : [all]);
    return new Promise((resolve, reject) => {
      this.#waiting.push({ item, turn, resolve, reject });
    });
  }

  async #run(): Promise<void> {
    const [first] = this.#waiting;
    if (first === undefined) return this.#onIdle();
    await first.turn.ready;
    const { operations, starts } = this.#nextBatch();
    try {
      const subject = this.#keys.items + first.item.id;
      const { revision, results } = await this.#context.commit({ compares: [], operations, subject });
      this.#batchItemsMax = Math.min(BATCH_PARTS_MAX, 2 * this.#batchItemsMax);
      for (const [at, { turn, resolve }] of this.#waiting.splice(0, starts.length).entries()) {
        const start = starts[at];
        const result = start === undefined ? false : results[start];
        turn.end();
        resolve({ added: result && (result.kind !== 'txn' || result.succeeded), revision });
      }
    } catch (error) {
      this.#onFailed(starts.length, error);
    }
    // Let the callers add their next items first.
    this.#context.timers.soon(() => void this.#run());
  }

  /** A refusal is narrowed down to one item. An outage fails all waiting items at the same time. */
  #onFailed(count: number, error: unknown): void {
    if (error instanceof StoreRefusedError && count > 1) {
      this.#batchItemsMax = count >> 1;
      return;
    }
    const outage = error instanceof UnreachableError ? error : undefined;
    for (const { turn, reject } of this.#waiting.splice(0, outage === undefined ? count : this.#waiting.length)) {
      turn.end(outage);
      reject(error);
    }
  }

  #nextBatch(): Batch {
    const { operations, starts }: Batch = { operations: [], starts: [] };
    const ids = new Set<string>();
    let [bytes, rank, lastId] = [0, 0, ''];
    for (const { item, turn } of this.#waiting) {
      if (turn.ready !== undefined || starts.length >= this.#batchItemsMax) break;
      if (ids.has(item.id)) {
        starts.push(undefined);
        continue;
      }
      if (item.due === undefined) [rank, lastId] = [rank + Number(item.id < lastId), item.id];
      const own = this.#operationsOf(item, rank);
      bytes += item.value.length;
      if (starts.length > 0 && (bytes > BATCH_BYTES_MAX || operations.length + own.length > BATCH_PARTS_MAX)) break;
      ids.add(item.id);
      starts.push(operations.length);
      operations.push(...own);
    }
    return { operations, starts };
  }

  #operationsOf({ id, mayBeDuplicate, value, due }: NewItem, rank: number): StoreOperation[] {
    const keys = this.#keys;
    if (due === undefined && !mayBeDuplicate) return puttingItem(keys, id, value, rank);
    const padding = value.length > LARGE_ITEM_BYTES ? PADDED_DUE_BYTES : 0;
    const success =
      due === undefined
        ? puttingItem(keys, id, value, rank)
        : [putting(timerKey(keys, due, id), value), putting(keys.delayed + id, encodeText(`${due}`.padEnd(padding)))];
    // The conditions are nested, so that a duplicate does not fail its batch. With the padding, they also make a
    // delayed item's request larger than the one that later moves it, so an item that is too large is rejected now.
    return [{ kind: 'txn', compares: isUnusedId(keys, id), success, failure: [] }];
  }
}
