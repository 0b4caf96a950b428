/**
 * Applies all of a process's waiting increments of one counter with a single compare-and-swap. If other processes
 * are adding too, it also tries the values that they are likely to leave (counter-guesses.ts).
 *
 * When those guesses fail, a busy process would win every race, because it knows the current value without reading it.
 * A process that keeps losing therefore writes to a second key, which makes the winner pause.
 */
import { InvalidArgumentError } from '../base/arguments.ts';
import { OutcomeUnknownError } from '../api/handle-errors.ts';
import type { KeyValue, Revision, StoreCompare, StoreOperation, StoreQuery } from '../model/kv/kv.ts';
import type { Context } from './context.ts';
import { Gaps, type Guess, type Receipt, tryingGuesses, wasCorrect } from './counter-guesses.ts';
import { LostError, StoreRefusedError } from './errors.ts';
import { pause } from './store/outage-retry.ts';
import { conflictBackoffMs } from './retry-policy.ts';
import type { Session } from './session.ts';
import { decodeText, encodeText, firstIn, getting, putting, reading, unchanged } from './store/store.ts';
import { errorMessage } from '../model/text/error-text.ts';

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

interface Sums {
  readonly sums: readonly number[];
  /** The last sum that is a safe integer. The other increments are skipped. */
  readonly value: number;
}

interface Outcome {
  /** The counter before the attempt. Its revision matters only if the attempt has failed. */
  readonly found: Stored;
  readonly writtenAt?: Revision;
  readonly turn?: KeyValue | undefined;
}

export class CounterWriter {
  readonly #context: Context;
  readonly #key: string;
  /** Holds the round-trip time of the last process that requested a turn, in milliseconds. */
  readonly #turnKey: string;
  readonly #onIdle: () => void;
  readonly #waiting: Increment[] = [];
  readonly #gaps: Gaps = new Gaps();
  #stored: Stored | undefined;
  /** Requests for a turn up to this revision were made before this process's last write. */
  #wroteAt: Revision = Number.POSITIVE_INFINITY;
  #mayGuess = true;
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
      this.#stored ??= await this.#read();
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
    const otherwise = wantsTurn
      ? [putting(this.#turnKey, encodeText(this.#roundTripMs.toFixed(1)), session.lease)]
      : [];
    const guesses = this.#guess(batch, stored);
    const sentAt = clocks.monotonic();
    const outcome = await (guesses.length > 1
      ? this.#tryGuesses(session, guesses, otherwise)
      : this.#swap(session, stored, addUp(batch, stored.value), otherwise));
    this.#roundTripMs = clocks.monotonic() - sentAt;
    this.#gaps.record(outcome.found.value - stored.value);
    if (outcome.writtenAt === undefined) return this.#onConflict(outcome.found);
    const { sums, value } = addUp(batch, outcome.found.value);
    this.#onWritten({ value, revision: outcome.writtenAt }, outcome.turn);
    for (const [at, { resolve, reject }] of this.#waiting.splice(0, batch.length).entries()) {
      const sum = sums[at] as number;
      if (Number.isSafeInteger(sum)) resolve(sum);
      else reject(new InvalidArgumentError(`the counter cannot be set to ${sum}, which is not a safe integer`));
    }
  }

  async #swap(session: Session, stored: Stored, { sums, value }: Sums, otherwise: StoreOperation[]): Promise<Outcome> {
    const operations = [getting(this.#turnKey)];
    if (sums.some(Number.isSafeInteger)) operations.push(putting(this.#key, encodeText(`${value}`)));
    const { succeeded, revision, results } = await session.write({
      compares: [unchanged(this.#key, stored.revision)],
      operations,
      otherwise: [getting(this.#key), ...otherwise],
    });
    const first = firstIn(results[0]);
    return succeeded ? { found: stored, writtenAt: revision, turn: first } : { found: parseCounter(first) };
  }

  #guess(batch: readonly Increment[], stored: Stored): Guess[] {
    const gaps = this.#mayGuess ? this.#gaps.likely() : [];
    if (gaps.length === 0) return [];
    const key = encodeText(this.#key);
    return [0, ...gaps].flatMap((gap) => {
      const before = stored.value + gap;
      const { sums, value: after } = addUp(batch, before);
      const compare: StoreCompare =
        gap === 0
          ? unchanged(key, stored.revision)
          : { key, target: 'value', relation: 'equal', operand: encodeText(`${before}`) };
      return Number.isSafeInteger(before) && sums.every(Number.isSafeInteger) ? { compare, before, after } : [];
    });
  }

  async #tryGuesses(session: Session, guesses: readonly Guess[], otherwise: StoreOperation[]): Promise<Outcome> {
    const number = session.takeNumber();
    const receipt = { key: this.#context.key(`.writes/${session.lease}-receipt-${number}`), lease: session.lease };
    const reads = [getting(this.#key), getting(this.#turnKey)];
    const operations = [...reads, ...tryingGuesses(guesses, otherwise, receipt)];
    const { succeeded, revision, results } = await session
      .write({ compares: [], operations })
      .catch((error: unknown) => {
        if (!(error instanceof StoreRefusedError)) throw error;
        // The store may allow too few operations, or have no space for the receipt, and still accept a plain write.
        this.#mayGuess = false;
        return { succeeded: false, revision: 0, results: [] };
      });
    const [counter, turn, tried] = results;
    const isLost = succeeded && tried === undefined;
    const replaced = isLost ? await this.#readReceipt(receipt, revision) : undefined;
    // After an unknown outcome, the number is not reused, because a delayed copy of the write may change the receipt.
    session.giveNumber(number);
    if (replaced !== undefined) return { found: { value: replaced, revision: 0 }, writtenAt: revision };
    if (tried === undefined) return { found: await this.#read() };
    const found = parseCounter(firstIn(counter));
    return wasCorrect(tried) ? { found, writtenAt: revision, turn: firstIn(turn) } : { found };
  }

  /** Returns the value that a write without a response has replaced, or undefined if it has not changed the counter. */
  async #readReceipt({ key }: Receipt, revision: Revision): Promise<number | undefined> {
    const why = 'an attempt got no response, and its result could not be read';
    const find = async (query: StoreQuery): Promise<KeyValue | undefined> => {
      const { kvs } = await this.#context.store.read(query).catch((cause: unknown) => {
        throw new OutcomeUnknownError(`${why}: ${errorMessage(cause)}`, { cause });
      });
      return kvs.find(({ modRevision }) => modRevision === revision);
    };
    // The receipt outlasts a compaction, and the history outlasts the receipt's lease.
    const receipt = (await find(reading(key))) ?? (await find(reading(key, { revision })));
    if (receipt === undefined) throw new OutcomeUnknownError(why);
    return receipt.value.length === 0 ? undefined : parseCounter(receipt).value;
  }

  async #read(): Promise<Stored> {
    return parseCounter((await this.#context.store.read(reading(this.#key))).kvs[0]);
  }

  #onConflict(current: Stored): void {
    this.#stored = current;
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

function addUp(batch: readonly Increment[], before: number): Sums {
  let value = before;
  const sums = batch.map(({ step }) => {
    const sum = value + step;
    if (Number.isSafeInteger(sum)) value = sum;
    return sum;
  });
  return { sums, value };
}

export function counterKey(context: Context, name: string): string {
  return context.key(`.counter/${name}`);
}

export function parseCounter(kv: KeyValue | undefined): Stored {
  return { value: kv === undefined ? 0 : Number(decodeText(kv.value)), revision: kv?.modRevision ?? 0 };
}
