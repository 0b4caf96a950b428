/** Limits the memory that unfinished calls take, so that a burst of them fails instead of exhausting the heap. */
import { getHeapStatistics } from 'node:v8';

/** A call with small arguments takes 4 KB in all, on the side that makes it and on the side that runs it. */
const CALL_BYTES = 3 * 1024;
/** An entity takes this much more while it loads or runs a method. */
const BUSY_ENTITY_BYTES = 7 * 1024;
/** The arguments are kept both encoded and in a message, or both encoded and decoded. */
const ARGUMENT_COPIES = 2;
/** A process can both make and run calls, and needs the other half of its heap for everything else. */
const HEAP_FRACTION = 1 / 4;

export class CallBudget {
  #freeBytes: number = getHeapStatistics().heap_size_limit * HEAP_FRACTION;

  get isUsedUp(): boolean {
    return this.#freeBytes <= 0;
  }

  take(bytes: number): void {
    this.#freeBytes -= bytes;
  }

  release(bytes: number): void {
    this.#freeBytes += bytes;
  }
}

export function callBytes(payload: string, wakesEntity = false): number {
  return CALL_BYTES + ARGUMENT_COPIES * payload.length + (wakesEntity ? BUSY_ENTITY_BYTES : 0);
}

export const BUDGET_USED_UP =
  'unfinished calls take a quarter of the heap: make fewer at once, or raise --max-old-space-size';
