/** Adds a process's items to one queue in the order of the calls, in pipelined batches. */
import type { Turn } from '../../api/turn.ts';
import { UnreachableError } from '../../client/client-errors.ts';
import type { Revision, StoreOperation } from '../../model/kv/kv.ts';
import type { Timer } from '../../model/ports/timers.ts';
import { LARGE_ITEM_BYTES } from '../../model/workloads/recipe-keys.ts';
import type { Context } from '../context.ts';
import { StoreRefusedError } from '../errors.ts';
import { isOverLimit, writeAlone, writeInTurn } from '../ordered-writes.ts';
import { isUnusedId, type QueueKeys, queueKeys, timerKey } from './queue-keys.ts';
import { puttingItem } from './queue-log.ts';
import { encodeText, putting } from '../store/store.ts';
import { BATCH_BYTES_MAX, BATCH_PARTS_MAX, type Committed, type LaneWrite } from '../store/write-batches.ts';
import { STORED_ERROR_CHARS_MAX } from '../../model/text/error-text.ts';

/** The size that the due time of a large delayed item is padded to. It exceeds the size of the item's first log. */
const PADDED_DUE_BYTES = 128;
/** With a request limit of at least 256 KiB, a store accepts a smaller item with all that its life adds. */
const RESERVING_ITEM_BYTES: number = 128 * 1024;
/** The size of a dead letter's log. JSON takes up to six bytes for each character of the error. */
const FAILURE_LOG_BYTES: number = 6 * STORED_ERROR_CHARS_MAX + 100;
/** No later request for an item has more keys than this, and none of them takes more than this beyond the item's key. */
const LATER_KEYS_MAX = 10;
const KEY_OVERHEAD_BYTES = 64;
const LINGER_MS_MIN = 5;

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
  readonly turn: Turn<LaneWrite>;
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
  #isScheduled = false;
  #unfinishedBatches = 0;
  /** The turn of the newest batch, until it has been sent. Items that are added meanwhile share the next batch. */
  #unsent: Turn<LaneWrite> | undefined;
  /** Runs while a batch that is not full waits for more items. */
  #linger: Timer | undefined;

  constructor(context: Context, name: string, onIdle: () => void) {
    this.#context = context;
    this.#keys = queueKeys(context, name);
    this.#onIdle = onIdle;
  }

  /** The item also waits for earlier calls that free its ID or clear the queue. */
  add(item: NewItem): Promise<Addition> {
    const { all, items } = this.#keys;
    const turn = this.#context.order.enter([], item.mayBeDuplicate ? [all, items + item.id] : [all]);
    return new Promise((resolve, reject) => {
      this.#waiting.push({ item, turn, resolve, reject });
      this.#schedule();
    });
  }

  /** Lets the callers add their next items first. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#context.timers.soon(() => {
      this.#isScheduled = false;
      const [first] = this.#waiting;
      if (first === undefined) {
        if (this.#unfinishedBatches === 0) this.#onIdle();
      } else if (!first.turn.isFirst) void first.turn.changed().then(() => this.#schedule());
      else if (this.#isBatchDue()) void this.#sendBatch();
    });
  }

  #isBatchDue(): boolean {
    if (this.#unsent !== undefined) return false;
    if (this.#linger === undefined) return true;
    if (this.#waiting.length >= this.#batchItemsMax) return true;
    return this.#waiting.reduce((bytes, { item }) => bytes + item.value.length, 0) >= BATCH_BYTES_MAX;
  }

  async #sendBatch(): Promise<void> {
    let batch = this.#batchOf(this.#waiting);
    const members = this.#waiting.splice(0, batch.starts.length);
    const turn = this.#context.order.enter([`batches of ${this.#keys.items}`]);
    this.#unfinishedBatches += 1;
    this.#unsent = turn;
    while (members.length > 0) {
      const count = batch.starts.length;
      try {
        const committed = await this.#write(batch, turn, members);
        this.#onAdded(members.splice(0, count), batch, committed);
      } catch (error) {
        // A refusal is narrowed down to one item. An outage fails all waiting items at the same time.
        if (error instanceof StoreRefusedError && count > 1) this.#batchItemsMax = count >> 1;
        else if (error instanceof UnreachableError) {
          turn.outage = error;
          fail([...members.splice(0), ...this.#waiting.splice(0)], error, error);
        } else {
          const reason = explain(error, (members[0] as Pending).item);
          fail(members.splice(0, count), reason);
        }
      }
      batch = this.#batchOf(members);
    }
    turn.end();
    this.#unfinishedBatches -= 1;
    if (this.#unfinishedBatches === 0) this.#endLinger();
    this.#allowNext(turn);
  }

  /** If a batch has been split, the next one may follow only its last part. */
  async #write({ operations, starts }: Batch, turn: Turn<LaneWrite>, members: readonly Pending[]): Promise<Committed> {
    const write = { compares: [], operations, subject: this.#keys.items + members[0]?.item.id };
    if (starts.length < members.length) return await writeAlone(this.#context, turn, write);
    const onSent = (): void => {
      this.#startLinger();
      this.#allowNext(turn);
    };
    return await writeInTurn(this.#context, turn, { ...write, onSent });
  }

  /** The next batch collects items for half a round trip, so that a busy queue needs few requests. */
  #startLinger(): void {
    const { order, timers } = this.#context;
    this.#linger?.cancel();
    this.#linger = timers.after(Math.max(LINGER_MS_MIN, Math.ceil(order.window.roundTripMs / 2)), () =>
      this.#endLinger(),
    );
  }

  #endLinger(): void {
    this.#linger?.cancel();
    this.#linger = undefined;
    this.#schedule();
  }

  #allowNext(turn: Turn<LaneWrite>): void {
    if (this.#unsent === turn) this.#unsent = undefined;
    this.#schedule();
  }

  #onAdded(members: readonly Pending[], { starts }: Batch, { revision, results }: Committed): void {
    this.#batchItemsMax = Math.min(BATCH_PARTS_MAX, 2 * this.#batchItemsMax);
    for (const [at, { turn, resolve }] of members.entries()) {
      const start = starts[at];
      const result = start === undefined ? false : results[start];
      turn.end();
      const added = result && (result.kind !== 'txn' || result.succeeded);
      resolve({ added, revision });
    }
  }

  #batchOf(candidates: readonly Pending[]): Batch {
    const { operations, starts }: Batch = { operations: [], starts: [] };
    const ids = new Set<string>();
    let bytes = 0;
    let rank = 0;
    let lastId = '';
    for (const { item, turn } of candidates) {
      if (!turn.isFirst || starts.length >= this.#batchItemsMax) break;
      if (ids.has(item.id)) {
        starts.push(undefined);
        continue;
      }
      if (item.due === undefined) [rank, lastId] = [rank + Number(item.id < lastId), item.id];
      const own = this.#operationsOf(item, rank);
      if (item.value.length > RESERVING_ITEM_BYTES) own.push(reserving(this.#keys, item.id));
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

/**
 * Returns an operation that does nothing, but makes the request as large as the one that turns the item into a dead
 * letter. Only the store knows its size limit, so this is how it rejects an item that could never be moved.
 */
function reserving({ errors }: QueueKeys, id: string): StoreOperation {
  const key = errors + id;
  const padding = new Uint8Array(FAILURE_LOG_BYTES + LATER_KEYS_MAX * (Buffer.byteLength(key) + KEY_OVERHEAD_BYTES));
  return { kind: 'txn', compares: [], success: [], failure: [putting(key, padding)] };
}

function explain(error: unknown, { value }: NewItem): unknown {
  if (value.length <= RESERVING_ITEM_BYTES || !isOverLimit(error)) return error;
  return new StoreRefusedError(
    `${error.message}: the item has ${value.length} bytes, and must be smaller than a request by 8 KiB, or more with long names, to leave room for its dead letter`,
  );
}

function fail(members: readonly Pending[], error: unknown, outage?: Error): void {
  for (const { turn, reject } of members) {
    turn.end(outage);
    reject(error);
  }
}
