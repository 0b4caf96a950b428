/** A service that delivers an event log to each customer's URL, in order. It is tested in a test cluster and in processes. */
import type { Task } from '../../src/tasks.ts';

export interface Customer {
  readonly url: string;
  /** Distinguishes a customer from an earlier one with the same key. */
  readonly account: string;
  readonly topics: readonly string[];
}

export interface Cursor {
  readonly position: number;
  readonly failures?: number;
  /** The ticket of the last rewind. */
  readonly ticket?: string;
}

export interface Delivery {
  readonly key: string;
  readonly customer: Customer;
  readonly cursor: Cursor;
}

export interface Dependencies {
  /** How long to wait for new events. */
  readonly pollMs: number;
  lastPosition(): number;
  /** Resolves with whether the customer has accepted the event after the cursor. */
  post(delivery: Delivery): Promise<boolean>;
}

/** The delays after the first, the second and every later failure. */
const BACKOFF_MS = [60_000, 600_000, 3_600_000] as const;

export function deliverEvents({ pollMs, lastPosition, post }: Dependencies): Task<string, Customer, Cursor> {
  return async ({ key, config: customer, state, signal, sleep }) => {
    let cursor = (await state.get()) ?? { position: 0 };
    try {
      while (!signal.aborted) {
        const { position, failures = 0 } = cursor;
        if (position >= lastPosition()) await sleep(pollMs);
        else if (await post({ key, customer, cursor })) {
          cursor = { ...cursor, position: position + 1, failures: 0 };
          await state.set(cursor);
        } else {
          cursor = { ...cursor, failures: failures + 1 };
          await sleep(BACKOFF_MS[failures] ?? BACKOFF_MS[2]);
        }
      }
    } finally {
      await state.set(cursor);
    }
  };
}
