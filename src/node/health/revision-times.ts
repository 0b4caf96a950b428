/** Estimates when the store reached a revision, because keys have no timestamps. */
import type { Revision } from '../../model/kv/kv.ts';

const MARKS_MAX = 1_024;
/** A mark is dropped if its neighbors are at most this fraction of their age apart. */
const PRECISION = 0.05;

interface Mark {
  readonly revision: Revision;
  readonly at: number;
}

export class RevisionTimes {
  /** Oldest first. */
  #marks: Mark[] = [];

  note(revision: Revision, now: number): void {
    const latest = this.#marks.at(-1)?.revision;
    if (revision === latest) return;
    // The store has been replaced.
    if (revision < (latest ?? 0)) this.#marks = [];
    this.#marks.push({ revision, at: now });
    if (this.#marks.length <= MARKS_MAX) return;
    const kept: Mark[] = [];
    for (const [index, mark] of [...this.#marks.entries()].reverse()) {
      const newer = kept.at(-1);
      const older = this.#marks[index - 1];
      if (newer === undefined || older === undefined || newer.at - older.at > PRECISION * (now - older.at))
        kept.push(mark);
    }
    this.#marks = kept.reverse();
  }

  /** Returns a lower bound for the time since the revision was written. */
  ageMs(revision: Revision, now: number): number {
    return now - (this.#marks.find((mark) => mark.revision >= revision)?.at ?? now);
  }

  /** Returns false for a revision that existed before the first mark, and may therefore have any age. */
  hasWitnessed(revision: Revision): boolean {
    return revision > (this.#marks[0]?.revision ?? revision);
  }
}
