/**
 * Applies all of a process's waiting increments of one counter with a single compare-and-swap. A busy process knows the
 * current value without reading it, and would win every race. A process that has lost therefore writes to a second key,
 * which makes the winner pause.
 */
import { InvalidArgumentError } from '../base/arguments.ts';
import { utf8 } from '../base/bytes.ts';
import type { KeyValue, Revision, StoreOperation } from '../model/kv/kv.ts';
import type { Context } from './context.ts';
import { LostError } from './errors.ts';
import { pause } from './store/outage-retry.ts';
import { conflictBackoffMs } from './retry-policy.ts';
import { decodeText, firstIn, getting, putting, reading, unchanged } from './store/store.ts';

/** The first attempt notifies the winner, and the second may still lose to the winner's last write. */
const ATTEMPTS_PER_ROUND = 3;
const YIELD_MS_MAX = 1_000;
/** Changing the winner wastes a round, so a process pauses for up to 2^6 round trips before it requests a turn. */
const TURN_DOUBLINGS = 6;

interface Increment {
  readonly step: number;
  readonly resolve: (sum: number) => void;
  readonly reject: (error: unknown) => void;
}

interface Stored {
  readonly value: number;
  readonly revision: Revision;
}

export class CounterWriter {
  readonly #context: Context;
  readonly #key: string;
  /** Holds the round-trip time of the last process that requested a turn, in milliseconds. */
  readonly #turnKey: string;
  readonly #onIdle: () => void;
  readonly #waiting: Increment[] = [];
  #stored: Stored | undefined;
  /** Requests for a turn up to this revision were made before this process's last write. */
  #wroteAt: Revision = Number.POSITIVE_INFINITY;
  #conflicts = 0;
  #roundTripMs = 0;
  #pauseMs = 0;

  constructor(context: Context, name: string, onIdle: () => void) {
    this.#context = context;
    this.#key = counterKey(context, name);
    this.#turnKey = context.key(`.counter-turn/${name}`);
    this.#onIdle = onIdle;
    context.timers.soon(() => void this.#run());
  }

  add(step: number): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ step, resolve, reject });
    });
  }

  async #run(): Promise<void> {
    const context = this.#context;
    if (this.#waiting.length === 0) return this.#onIdle();
    const wantsTurn = this.#pauseMs > 0;
    if (wantsTurn) await pause(context, this.#pauseMs);
    this.#pauseMs = 0;
    const batch = [...this.#waiting];
    try {
      this.#stored ??= parseCounter((await context.store.read(reading(this.#key))).kvs[0]);
      await this.#attempt(batch, this.#stored, wantsTurn);
    } catch (error) {
      this.#stored = undefined;
      // If the lease expired before the write, nothing has changed.
      if (!(error instanceof LostError)) for (const { reject } of this.#waiting.splice(0, batch.length)) reject(error);
    }
    // Let the callers add their next increments first.
    context.timers.soon(() => void this.#run());
  }

  async #attempt(batch: readonly Increment[], stored: Stored, wantsTurn: boolean): Promise<void> {
    const { clocks } = this.#context;
    const session = await this.#context.session();
    let { value } = stored;
    const sums = batch.map(({ step }) => {
      const sum = value + step;
      if (Number.isSafeInteger(sum)) value = sum;
      return sum;
    });
    const operations: StoreOperation[] = [getting(this.#turnKey)];
    if (sums.some(Number.isSafeInteger)) operations.push(putting(this.#key, utf8(`${value}`)));
    const otherwise = [getting(this.#key)];
    if (wantsTurn) otherwise.push(putting(this.#turnKey, utf8(this.#roundTripMs.toFixed(1)), session.lease));
    const sentAt = clocks.monotonic();
    const compares = [unchanged(this.#key, stored.revision)];
    const { succeeded, revision, results } = await session.write({ compares, operations, otherwise });
    this.#roundTripMs = clocks.monotonic() - sentAt;
    if (!succeeded) return this.#onConflict(firstIn(results[0]));
    this.#onWritten({ value, revision }, firstIn(results[0]));
    for (const [at, { resolve, reject }] of this.#waiting.splice(0, batch.length).entries()) {
      const sum = sums[at] as number;
      if (Number.isSafeInteger(sum)) resolve(sum);
      else reject(new InvalidArgumentError(`the counter cannot be set to ${sum}, which is not a safe integer`));
    }
  }

  #onConflict(current: KeyValue | undefined): void {
    this.#stored = parseCounter(current);
    this.#wroteAt = Number.POSITIVE_INFINITY;
    this.#conflicts += 1;
    if (this.#conflicts % ATTEMPTS_PER_ROUND === 0)
      this.#pauseMs = conflictBackoffMs(TURN_DOUBLINGS + this.#conflicts / ATTEMPTS_PER_ROUND, this.#roundTripMs);
  }

  #onWritten(stored: Stored, turn: KeyValue | undefined): void {
    if (turn !== undefined && turn.modRevision > this.#wroteAt) {
      const neededMs = Math.min(YIELD_MS_MAX, ATTEMPTS_PER_ROUND * (Number(decodeText(turn.value)) || 0));
      this.#pauseMs = neededMs + conflictBackoffMs(TURN_DOUBLINGS, this.#roundTripMs);
    }
    this.#stored = stored;
    this.#wroteAt = stored.revision;
    this.#conflicts = 0;
  }
}

export function counterKey(context: Context, name: string): string {
  return context.key(`.counter/${name}`);
}

export function parseCounter(kv: KeyValue | undefined): Stored {
  return { value: kv === undefined ? 0 : Number(decodeText(kv.value)), revision: kv?.modRevision ?? 0 };
}
