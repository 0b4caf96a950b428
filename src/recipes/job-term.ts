/** Tracks a job's `Term`, and whether the job was interrupted. */
import type { Hold, Term } from './hold.ts';

export class JobTerm {
  readonly #hold: Hold;
  readonly #signal: AbortSignal;
  #isObserved = false;

  /** The job's signal is aborted when the hold is lost, or when `stopped` is aborted. */
  constructor(hold: Hold, stopped: AbortSignal) {
    this.#hold = hold;
    this.#signal = AbortSignal.any([hold.signal, stopped]);
  }

  get isAborted(): boolean {
    return this.#signal.aborted;
  }

  /**
   * Whether the job may have returned early because it was aborted. A job that honors its signal may return normally
   * with its work half done, so its result is discarded after an abort. This does not apply to a job that has never
   * used `signal` or `held`.
   */
  get mayHaveEndedEarly(): boolean {
    return this.#isObserved && this.isAborted;
  }

  /** Adds the properties of a {@link Term} to the job's argument. */
  addTo<Fields extends object>(fields: Fields): Fields & Term {
    const observe = (): AbortSignal => {
      this.#isObserved = true;
      return this.#signal;
    };
    return {
      ...fields,
      token: this.#hold.token,
      get signal(): AbortSignal {
        return observe();
      },
      held: () => !observe().aborted && this.#hold.held(),
    };
  }
}
