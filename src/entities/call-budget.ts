/** Limits the memory that unfinished calls take, so that a burst of them fails instead of exhausting the heap. */
import { getHeapStatistics } from 'node:v8';

/** The measured size of a call with small arguments, on the side that makes it or on the side that runs it. */
const CALL_BYTES = 3 * 1024;
/** The arguments are kept both encoded and in a message, or both encoded and decoded. */
const ARGUMENT_COPIES = 2;
/** A process can both make and run calls, and needs the other half of its heap for everything else. */
const HEAP_FRACTION = 1 / 4;

export class CallBudget {
  #freeBytes: number = getHeapStatistics().heap_size_limit * HEAP_FRACTION;

  get isUsedUp(): boolean {
    return this.#freeBytes <= 0;
  }

  take(payload: string): void {
    this.#freeBytes -= CALL_BYTES + ARGUMENT_COPIES * payload.length;
  }

  release(payload: string): void {
    this.#freeBytes += CALL_BYTES + ARGUMENT_COPIES * payload.length;
  }
}

export const BUDGET_USED_UP =
  'unfinished calls take a quarter of the heap: make fewer at once, or raise --max-old-space-size';
