/**
 * Lets several processes add to a counter in the same round trip. The etcd API cannot add, but a transaction can test
 * several values in turn. Between two writes of a process, the others usually add a small multiple of one amount,
 * such as 1 or their number of callers, so it can guess what its next write will find.
 */
import { EMPTY_BYTES } from '../base/bytes.ts';
import type { KvResult, LeaseId, StoreCompare, StoreOperation } from '../model/kv/kv.ts';
import { encodeText, putting } from './store/store.ts';

const GAPS_KEPT = 16;
/** Each guess makes the request larger, and every voter has to decode it. */
const GUESSES_MAX = 16;
/** The guesses reach this many units beyond the recent gaps, because further processes may start to add. */
const SPARE_GUESSES = 2;

/** Remembers the gaps, which are the amounts that other processes have added between this one's attempts. */
export class Gaps {
  readonly #recent: number[] = [];

  record(gap: number): void {
    if (this.#recent.push(gap) > GAPS_KEPT) this.#recent.shift();
  }

  /** Returns the first multiples of the gaps' common unit, or nothing if they would have missed most of the gaps. */
  likely(): number[] {
    const gaps = this.#recent.filter((gap) => gap > 0 && Number.isSafeInteger(gap));
    const unit = gaps.reduce(greatestCommonDivisor, 0);
    const covered = gaps.map((gap) => gap / unit).filter((units) => units <= GUESSES_MAX);
    if (2 * covered.length <= gaps.length) return [];
    const length = Math.min(GUESSES_MAX, Math.max(...covered) + SPARE_GUESSES);
    return Array.from({ length }, (_, at) => (at + 1) * unit);
  }
}

function greatestCommonDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestCommonDivisor(b, a % b);
}

export interface Guess {
  /** Tests that the counter has the value `before`. */
  readonly compare: StoreCompare;
  readonly before: number;
  readonly after: number;
}

/** A key that holds the value that a write has replaced, or nothing if all guesses were wrong. */
export interface Receipt {
  readonly key: string;
  readonly lease: LeaseId;
}

/** Returns the operations that apply the first correct guess, or else perform `otherwise`. */
export function tryingGuesses(
  guesses: readonly Guess[],
  otherwise: readonly StoreOperation[],
  receipt: Receipt,
): readonly StoreOperation[] {
  const receiptKey = encodeText(receipt.key);
  return guesses.reduceRight<readonly StoreOperation[]>(
    (failure, { compare, before, after }) => {
      const success = [
        putting(compare.key, encodeText(`${after}`)),
        putting(receiptKey, encodeText(`${before}`), receipt.lease),
      ];
      return [{ kind: 'txn', compares: [compare], success, failure }];
    },
    [...otherwise, putting(receiptKey, EMPTY_BYTES, receipt.lease)],
  );
}

/** Returns true if the result of {@link tryingGuesses} shows that a guess was applied. */
export function wasCorrect(result: KvResult | undefined): boolean {
  return result?.kind === 'txn' && (result.succeeded || wasCorrect(result.results[0]));
}
