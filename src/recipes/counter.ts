/** An integer counter that all processes share. */
import { type Check, optional, wholeNumber } from '../base/arguments.ts';
import { checkArguments } from '../api/checked-methods.ts';
import type { Context } from './context.ts';
import { counterKey, CounterWriter, parseCounter } from './counter-writer.ts';
import { SharedByName } from './shared-by-name.ts';
import { reading } from './store/store.ts';

const STEP: Check = wholeNumber(-Number.MAX_SAFE_INTEGER);
const WRITERS: SharedByName<CounterWriter> = new SharedByName((...parts) => new CounterWriter(...parts));

/** An integer that all processes share. Its calls can fail like those of `Coordination`. */
export class Counter {
  static {
    checkArguments(Counter, { rejecting: { add: { step: optional(STEP) } }, throwing: {} });
  }

  readonly #context: Context;
  readonly #name: string;

  constructor(context: Context, name: string) {
    this.#context = context;
    this.#name = name;
  }

  /** Adds `step` to the counter, and resolves with the new value. */
  add(step = 1): Promise<number> {
    return this.#context.guardCall(WRITERS.get(this.#context, this.#name).add(step));
  }

  async get(): Promise<number> {
    const context = this.#context;
    const { kvs } = await context.guardCall(context.store.read(reading(counterKey(context, this.#name))));
    return parseCounter(kvs[0]).value;
  }
}
