/** Saves a changing value in the background, and retries until the latest one is saved. */
import { backoffMs } from '../../base/backoff.ts';

const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 10_000;

export class StateWriter<T> {
  readonly #write: (value: T) => Promise<void>;
  readonly #onError: (error: unknown) => void;
  #unsaved: { readonly value: T; failures: number } | undefined;
  #writing: Promise<void> = Promise.resolve();
  #retryTimer: NodeJS.Timeout | undefined;
  #isClosed = false;

  /** Calls of `write` never overlap. `onError` receives each value's first failure, and one while closing. */
  constructor(write: (value: T) => Promise<void>, onError: (error: unknown) => void) {
    this.#write = write;
    this.#onError = onError;
  }

  save(value: T): void {
    this.#unsaved = { value, failures: 0 };
    this.#enqueue();
  }

  /** Makes a last attempt if the latest value is not saved yet, and stops retrying. */
  close(): Promise<void> {
    this.#isClosed = true;
    this.#enqueue();
    return this.#writing;
  }

  #enqueue(): void {
    this.#writing = this.#writing.then(() => this.#attempt());
  }

  async #attempt(): Promise<void> {
    clearTimeout(this.#retryTimer);
    const unsaved = this.#unsaved;
    if (unsaved === undefined) return;
    try {
      await this.#write(unsaved.value);
      if (this.#unsaved === unsaved) this.#unsaved = undefined;
    } catch (error) {
      if (unsaved.failures === 0 || this.#isClosed) this.#onError(error);
      if (this.#isClosed) return;
      const delayMs = backoffMs(unsaved.failures++, RETRY_MS_MIN, RETRY_MS_MAX);
      this.#retryTimer = setTimeout(() => this.#enqueue(), delayMs).unref();
    }
  }
}
