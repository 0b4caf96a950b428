/** An integer counter that all processes share. */
import { type Check, InvalidArgumentError, optional, wholeNumber } from '../base/arguments.ts';
import { checkArguments } from '../api/checked-methods.ts';
import type { Context } from './context.ts';
import { type Transaction, transaction } from './transaction.ts';

const STEP: Check = wholeNumber(-Number.MAX_SAFE_INTEGER);

export class Counter {
  static {
    checkArguments(Counter, { rejecting: { add: { step: optional(STEP) } }, throwing: {} });
  }

  readonly #context: Context;
  readonly #key: string;

  constructor(context: Context, name: string) {
    this.#context = context;
    this.#key = `.counter/${name}`;
  }

  /** Adds `step` to the counter, and resolves with the new value. */
  add(step = 1): Promise<number> {
    return transaction(this.#context, async (tx) => {
      const sum = (await this.#read(tx)) + step;
      if (!Number.isSafeInteger(sum))
        throw new InvalidArgumentError(`the counter cannot be set to ${sum}, which is not a safe integer`);
      tx.put(this.#key, `${sum}`);
      return sum;
    });
  }

  get(): Promise<number> {
    return transaction(this.#context, (tx) => this.#read(tx));
  }

  async #read(tx: Transaction): Promise<number> {
    return Number((await tx.get(this.#key))?.text ?? 0);
  }
}
