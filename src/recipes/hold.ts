/** What a process has: a lock, a permit, the leadership. */
import type { Revision, StoreCompare } from '../model/kv.ts';
import { LostError } from './errors.ts';
import type { Session } from './session.ts';

/** Under what a job or a service runs. */
export interface Term {
  /** The fencing token: higher than that of each former run. */
  readonly token: Revision;
  /** Fires when the work must end: another process may begin it. */
  readonly signal: AbortSignal;
  /** Whether the work may go on at this moment, by the clock. Once false, it stays so. */
  held(): boolean;
}

export interface HoldParts {
  readonly name: string;
  readonly session: Session;
  readonly key: string;
  /** The revision that created the key. */
  readonly token: Revision;
  /** A release deletes the key only if this is true. By default: the key is still the one that `token` created. */
  readonly releaseIf?: StoreCompare;
  /** The key is gone after a release. */
  readonly onRemoved?: () => void;
}

export class Hold implements Term, AsyncDisposable {
  /** As it was asked for. */
  readonly name: string;
  /** Its key in the store. */
  readonly key: string;
  /** The fencing token: higher than that of each former holder. */
  readonly token: Revision;
  readonly #parts: HoldParts;
  readonly #lost: AbortController = new AbortController();
  readonly #unguard: () => void;
  readonly #onSessionLost = (): void => this.#lose(this.#parts.session.signal.reason as LostError);
  #isReleased = false;

  constructor(parts: HoldParts) {
    this.name = parts.name;
    this.key = parts.key;
    this.token = parts.token;
    this.#parts = parts;
    this.#unguard = parts.session.guard(parts.key, (error) => this.#lose(error));
    if (parts.session.signal.aborted) this.#onSessionLost();
    else parts.session.signal.addEventListener('abort', this.#onSessionLost);
  }

  /** Fires when it is lost, with a {@link LostError} that says why; not when it is released. */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  /** Whether it is held at this moment, by the clock. Once false, it stays so. */
  held(): boolean {
    return !this.#isReleased && this.#parts.session.held() && !this.#lost.signal.aborted;
  }

  /** Lets the next one have it. Resolves when the store knows, or the lease is over. Never rejects; a second call does nothing. */
  async release(): Promise<void> {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.#forget();
    await this.#parts.session.remove(this.key, this.token, this.#parts.releaseIf);
    this.#parts.onRemoved?.();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  #lose(error: LostError): void {
    if (this.#isReleased) return;
    this.#forget();
    this.#lost.abort(error);
  }

  #forget(): void {
    this.#unguard();
    this.#parts.session.signal.removeEventListener('abort', this.#onSessionLost);
  }
}

/** Why it is not held any more. */
export function lossOf(hold: Hold): LostError {
  return hold.signal.aborted ? (hold.signal.reason as LostError) : new LostError('its key was deleted');
}
