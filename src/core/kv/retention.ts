/**
 * Determines how much history is retained. This is a function of the log, because revisions, log time and bytes written
 * are the same on all replicas.
 */
import type { HistoryLimits, Revision } from '../../model/kv/kv.ts';

export const NO_HISTORY: HistoryLimits = { revisions: 0, ageMs: 0, bytes: 0 };
/** The age and size limits are enforced with a granularity of 1/`STEPS` of the limit. */
const STEPS = 16;

/** The store's position at a point in time. */
export interface Mark {
  readonly revision: Revision;
  readonly timeMs: number;
  /** The total number of bytes written up to that point. */
  readonly written: number;
}

export class Retention {
  readonly limits: HistoryLimits;
  #marks: Mark[];

  constructor(limits: HistoryLimits = NO_HISTORY, marks: readonly Mark[] = []) {
    this.limits = limits;
    this.#marks = [...marks];
  }

  get isOn(): boolean {
    return this.limits.revisions > 0;
  }

  /** The marks, oldest first. */
  get marks(): readonly Mark[] {
    return this.#marks;
  }

  /** Returns the revision to compact to, given the store's current position `now`. */
  next(now: Mark): Revision {
    const { revisions, ageMs, bytes } = this.limits;
    let revision = now.revision - revisions;
    for (const mark of this.#marks) {
      const isTooOld = ageMs > 0 && now.timeMs - mark.timeMs >= ageMs;
      const isTooFar = bytes > 0 && now.written - mark.written > bytes;
      if (isTooOld || isTooFar) revision = Math.max(revision, mark.revision);
    }
    this.#marks = this.#marks.filter((mark) => mark.revision > revision);
    if (this.#isMarkDue(now)) this.#marks.push(now);
    return revision;
  }

  #isMarkDue({ revision, timeMs, written }: Mark): boolean {
    const { ageMs, bytes } = this.limits;
    const last = this.#marks.at(-1);
    if (last === undefined) return ageMs > 0 || bytes > 0;
    if (last.revision === revision) return false;
    const isLater = ageMs > 0 && timeMs - last.timeMs >= ageMs / STEPS;
    return isLater || (bytes > 0 && written - last.written >= bytes / STEPS);
  }
}
