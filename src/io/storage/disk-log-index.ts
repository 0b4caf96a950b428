/** The index of a log without its data: the range of entries, and their terms as runs. Used by writer and recovery. */
import { assert, present } from '../../base/assert.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import type { LogId } from '../../model/log.ts';

interface TermRun {
  readonly term: Term;
  readonly first: number;
}

export class DiskLogIndex {
  #first: number;
  #next: number;
  /** The entry before the first one: the end of the snapshot, or zero. */
  #base: LogId;
  readonly #runs: TermRun[] = [];

  /** An empty log that continues at index `first`. */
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

  /** Why the entry cannot be appended; undefined when it can. */
  refusalOf(index: number, term: number): string | undefined {
    if (index !== this.#next) return `entry ${index} follows entry ${this.#next - 1}`;
    if (term < this.tail.term) return `entry ${index} of term ${term} follows one of term ${this.tail.term}`;
    return undefined;
  }

  append(index: number, term: Term): void {
    const refusal = this.refusalOf(index, term);
    assert(refusal === undefined, refusal ?? 'an entry must directly follow the previous one');
    const run = this.#runs[this.#runs.length - 1];
    if (run === undefined || run.term !== term) this.#runs.push({ term, first: index });
    this.#next = index + 1;
  }

  /** Removes `from` and all later entries. Below the first entry, the log starts over there. */
  truncate(from: number): void {
    if (from >= this.#next) return;
    if (from <= this.#first) {
      if (from < this.#first) this.#base = { term: 0 as Term, index: (from - 1) as LogIndex };
      this.#first = from;
      this.#runs.length = 0;
    }
    while (
      this.#runs.length > 0 &&
      present(this.#runs[this.#runs.length - 1], 'the run of entries must exist').first >= from
    )
      this.#runs.pop();
    this.#next = from;
  }

  /** Entries before `keepFrom` were removed: drops their runs, but keeps the term of `keepFrom - 1`. */
  forgetBefore(keepFrom: number): void {
    while ((this.#runs[1]?.first ?? Number.POSITIVE_INFINITY) < keepFrom) this.#runs.shift();
  }
}
