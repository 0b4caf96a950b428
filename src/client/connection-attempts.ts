/** Lets a client try the next node while a slow connection attempt continues. */
import type { Client } from '@grpc/grpc-js';
import { handshakeOf } from '../io/channels/channel.ts';
import type { ClientConnection } from './client-connection.ts';
import { UnreachableError } from './client-errors.ts';

/** `open` must have a timeout. */
export type Open = (
  address: string,
  signal: AbortSignal,
  onConnecting: (client: Client) => void,
) => Promise<ClientConnection>;

export interface Connected {
  readonly address: string;
  readonly connection: ClientConnection;
}

interface Attempt {
  readonly aborter: AbortController;
  client?: Client;
}

export class ConnectionAttempts {
  readonly #open: Open;
  readonly #onError: (error: Error) => void;
  /** The attempts by address, each until it fails or the caller takes its connection. */
  readonly #pending: Map<string, Attempt> = new Map();
  readonly #connected: Connected[] = [];
  /** The address that `connect` is waiting for. */
  #awaited: string | undefined;
  #endWait: () => void = () => undefined;

  constructor(open: Open, onError: (error: Error) => void) {
    this.#open = open;
    this.#onError = onError;
  }

  /**
   * Resolves with a connection to this address or an earlier one, which the caller must close. Resolves with undefined
   * if this attempt fails, or after `waitMs`. A host that has accepted the connection gets `busyMs` more, because another
   * attempt would add to an overload. The other attempts continue, because the node may prove unusable.
   */
  async connect(address: string, waitMs: number, busyMs: number): Promise<Connected | undefined> {
    if (this.#connected.length === 0 && !this.#pending.has(address)) void this.#attempt(address);
    this.#awaited = address;
    await this.wait(waitMs);
    const client = this.#pending.get(address)?.client;
    if (client !== undefined && handshakeOf(client)?.isAccepted) await this.wait(busyMs);
    this.#awaited = undefined;
    const connected = this.#connected.shift();
    if (connected !== undefined) this.#pending.delete(connected.address);
    else if (this.#pending.has(address)) this.#onError(new UnreachableError(`cannot connect to ${address}`));
    return connected;
  }

  /** Resolves after `ms`, or as soon as there is a connection. */
  wait(ms: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.#connected.length > 0) return resolve();
      const timer = setTimeout(resolve, ms);
      this.#endWait = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  /** Ends the wait and the attempts. */
  cancel(): void {
    for (const attempt of this.#pending.values()) attempt.aborter.abort();
    this.#pending.clear();
    for (const { connection } of this.#connected.splice(0)) connection.close();
    this.#endWait();
  }

  async #attempt(address: string): Promise<void> {
    const attempt: Attempt = { aborter: new AbortController() };
    const { signal } = attempt.aborter;
    this.#pending.set(address, attempt);
    try {
      const connection = await this.#open(address, signal, (client) => {
        attempt.client = client;
      });
      if (signal.aborted) return connection.close();
      this.#connected.push({ address, connection });
      this.#endWait();
    } catch (error) {
      if (signal.aborted) return;
      this.#pending.delete(address);
      this.#onError(error as Error);
      if (address === this.#awaited) this.#endWait();
    }
  }
}
