/**
 * An index of a log without its data. It tracks the range of entries and their run-length encoded terms. Both the
 * writer and recovery use it.
 */
import { assert, present } from '../../base/assert.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import type { LogId } from '../../model/cluster/log.ts';

interface TermRun {
  readonly term: Term;
  readonly first: number;
}

export class DiskLogIndex {
  #first: number;
  #next: number;
  /** The entry that precedes the first one. It is the snapshot's last entry, or entry zero if there is no snapshot. */
  #base: LogId;
  readonly #runs: TermRun[] = [];

  /** Creates an index for an empty log that starts at `first`. */
  constructor(first: number, base: LogId = { term: 0 as Term, index: (first - 1) as LogIndex }) {
    this.#first = first;
    this.#next = first;
    this.#base = base;
  }

  /** The index after the last entry. */
  get next(): LogIndex {
    return this.#next as LogIndex;
  }

  get tail(): LogId {
    const run = this.#runs[this.#runs.length - 1];
    return run === undefined ? this.#base : { term: run.term, index: (this.#next - 1) as LogIndex };
  }

  /** Returns the reason why the entry cannot be appended, or undefined if it can. */
  validateAppend(index: number, term: number): string | undefined {
    if (index !== this.#next) return `entry ${index} follows entry ${this.#next - 1}`;
    if (term < this.tail.term) return `entry ${index} with term ${term} follows an entry with term ${this.tail.term}`;
    return undefined;
  }

  append(index: number, term: Term): void {
    const refusal = this.validateAppend(index, term);
    assert(refusal === undefined, refusal ?? 'an entry must directly follow the previous one');
    const run = this.#runs[this.#runs.length - 1];
    if (run === undefined || run.term !== term) this.#runs.push({ term, first: index });
    this.#next = index + 1;
  }

  /**
   * Removes the entry at `from` and all later entries. If `from` is before the first entry, the log restarts at that
   * index.
   */
  truncate(from: number): void {
    if (from >= this.#next) return;
    if (from <= this.#first) {
      if (from < this.#first) this.#base = { term: 0 as Term, index: (from - 1) as LogIndex };
      this.#first = from;
      this.#runs.length = 0;
    }
    while (
      this.#runs.length > 0 &&
      present(this.#runs[this.#runs.length - 1], 'the log index must contain at least one range of entries').first >=
        from
    )
      this.#runs.pop();
    this.#next = from;
  }

  /** Drops the term runs for the removed entries before `keepFrom`, but keeps the term of entry `keepFrom - 1`. */
  forgetBefore(keepFrom: number): void {
    while ((this.#runs[1]?.first ?? Number.POSITIVE_INFINITY) < keepFrom) this.#runs.shift();
  }
}
