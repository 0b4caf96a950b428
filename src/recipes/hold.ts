/** Represents a lock, a permit or leadership that a process holds. */
import type { Revision } from '../model/kv/kv.ts';
import { LostError } from './errors.ts';
import type { Session } from './session.ts';
import { StopSignal } from './stop-signal.ts';

/** The period during which a job or a service has the exclusive right to run. */
export interface Term {
  /** The fencing token, which is higher than any previous run's token. */
  readonly token: Revision;
  /** Aborted when the work must stop, because another process may start it. */
  readonly signal: AbortSignal;
  /**
   * Returns true if the work may still continue, based on the local clock. Once it has returned false, it never returns
   * true again.
   */
  held(): boolean;
}

export interface HoldDependencies {
  readonly name: string;
  readonly session: Session;
  readonly key: string;
  /** The revision that created the key. */
  readonly token: Revision;
  /** Called when the key has been removed after a release. */
  readonly onRemoved?: () => void;
}

/** A lock, a permit or leadership that this process holds until it is released or lost. */
export class Hold implements Term, AsyncDisposable {
  /** The name that was used to acquire the hold. */
  readonly name: string;
  /** The key that represents the hold in the store. */
  readonly key: string;
  /** The fencing token, which is higher than any previous holder's token. */
  readonly token: Revision;
  readonly #deps: HoldDependencies;
  readonly #lost: StopSignal = new StopSignal();
  readonly #unguard: () => void;
  #isReleased = false;

  constructor(deps: HoldDependencies) {
    this.name = deps.name;
    this.key = deps.key;
    this.token = deps.token;
    this.#deps = deps;
    this.#unguard = deps.session.guard(deps.key, (error) => this.#lose(error));
    if (deps.session.signal.aborted) this.#lose(deps.session.signal.reason as LostError);
  }

  /**
   * Aborted when the hold is lost, with a {@link LostError} that explains the cause. Releasing the hold does not abort
   * it.
   */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  /**
   * Returns true if the hold is still valid, based on the local clock. Once it has returned false, it never returns
   * true again.
   */
  held(): boolean {
    return !this.#isReleased && this.#deps.session.held() && this.#lost.reason === undefined;
  }

  /**
   * Releases the hold, so that the next waiter can acquire it. Resolves when the store has recorded the release or the
   * lease has expired. It never rejects, and further calls have no effect.
   */
  async release(): Promise<void> {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.#unguard();
    await this.#deps.session.remove(this.key, this.token);
    this.#deps.onRemoved?.();
  }

  /**
   * Releases the hold by a write of the caller's, which deletes the key and resolves with whether it still existed.
   * If this rejects, `release` is still needed. It is static so that applications do not find it on their holds.
   * @internal
   */
  static async releaseBy(hold: Hold, write: () => Promise<boolean>): Promise<void> {
    const { signal } = hold.#deps.session;
    hold.#unguard();
    if (!(await write())) throw signal.aborted ? signal.reason : toLostError(hold);
    hold.#isReleased = true;
    hold.#deps.onRemoved?.();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  #lose(error: LostError): void {
    this.#unguard();
    this.#lost.abort(error);
  }
}

/** Returns the error that explains why a hold was lost. */
export function toLostError(hold: Hold): LostError {
  return hold.signal.aborted ? (hold.signal.reason as LostError) : new LostError('its key was deleted');
}
