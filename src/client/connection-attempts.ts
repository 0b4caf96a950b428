/** Lets a client try the next node while a slow connection attempt continues. The first one to succeed is used. */
import type { ClientConnection } from './client-connection.ts';

/** `open` must have a timeout, which also limits the number of pending attempts. */
type Open = (address: string, signal: AbortSignal) => Promise<ClientConnection>;

export interface Connected {
  readonly address: string;
  readonly connection: ClientConnection;
}

export class ConnectionAttempts {
  readonly #open: Open;
  readonly #onError: (error: Error) => void;
  readonly #pending: Set<AbortController> = new Set();
  #connected: Connected | undefined;
  #endWait: () => void = () => undefined;

  constructor(open: Open, onError: (error: Error) => void) {
    this.#open = open;
    this.#onError = onError;
  }

  /**
   * Resolves with a connection to this address or an earlier one, which the caller must close. Resolves with undefined
   * if this attempt fails, or after `waitMs`.
   */
  async connect(address: string, waitMs: number): Promise<Connected | undefined> {
    if (this.#connected === undefined) {
      const waited = this.wait(waitMs);
      void this.#attempt(address).then(this.#endWait);
      await waited;
    }
    const connected = this.#connected;
    this.#connected = undefined;
    return connected;
  }

  /** Resolves after `ms`, or as soon as there is a connection. */
  wait(ms: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.#connected !== undefined) return resolve();
      const timer = setTimeout(resolve, ms);
      this.#endWait = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  /** Ends the wait and the attempts. */
  cancel(): void {
    for (const attempt of this.#pending) attempt.abort();
    this.#connected?.connection.close();
    this.#connected = undefined;
    this.#endWait();
  }

  async #attempt(address: string): Promise<void> {
    const attempt = new AbortController();
    this.#pending.add(attempt);
    try {
      const connection = await this.#open(address, attempt.signal).finally(() => this.#pending.delete(attempt));
      if (attempt.signal.aborted) return connection.close();
      this.cancel();
      this.#connected = { address, connection };
    } catch (error) {
      if (!attempt.signal.aborted) this.#onError(error as Error);
    }
  }
}
