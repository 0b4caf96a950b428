/** Limits the transactions that a node's tasks have under way. */
import type { TaskKv } from '../api/task-store.ts';

/**
 * A failover starts thousands of tasks at once, which would otherwise exceed the client's limit, and make the
 * application's own writes fail too.
 */
const IN_FLIGHT_MAX = 1_024;
const SLOTS: WeakMap<TaskKv, Slots> = new WeakMap();

/** Admits calls in the order of their arrival. */
class Slots {
  #free = IN_FLIGHT_MAX;
  #arrived: (() => void)[] = [];
  /** The calls that arrived earlier, with the oldest at the end. */
  #due: (() => void)[] = [];

  async run<Result>(call: () => Promise<Result>): Promise<Result> {
    if (this.#free > 0) this.#free -= 1;
    else await new Promise<void>((resolve) => this.#arrived.push(resolve));
    try {
      return await call();
    } finally {
      if (this.#due.length === 0) [this.#due, this.#arrived] = [this.#arrived.reverse(), this.#due];
      const next = this.#due.pop();
      if (next === undefined) this.#free += 1;
      else next();
    }
  }
}

export function inSlot<Result>(kv: TaskKv, call: () => Promise<Result>): Promise<Result> {
  const slots = SLOTS.getOrInsertComputed(kv, () => new Slots());
  return slots.run(call);
}
