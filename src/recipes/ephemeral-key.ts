/** A key that exists for as long as this process is alive. It is recreated if it is lost. */
import { textOrBytes } from '../base/arguments.ts';
import { checkArguments } from '../api/checked-methods.ts';
import { TimedOutError } from '../client/client-errors.ts';
import { toKvBytes, type KvBytes } from '../api/kv/kv-arguments.ts';
import type { Context } from './context.ts';
import type { LostError } from './errors.ts';
import { callGuarded } from './failure-reports.ts';
import { Hold } from './hold.ts';
import { pause } from './outage-retry.ts';
import type { Session } from './session.ts';
import { created, putting, reading } from './store.ts';
import { takeTurn } from './wait-queue.ts';
import { Waiting, type WaitOptions } from './waiting.ts';

const RETRY_MS = 1_000;

export interface EphemeralOptions extends WaitOptions {
  /**
   * Called when the key has been or may have been removed, because the lease was lost or the key was deleted. Default:
   * none.
   */
  readonly onLost?: (error: LostError) => void;
  /** Called when the key has been recreated after it was lost. Default: none. */
  readonly onRestored?: () => void;
}

export class EphemeralKey implements AsyncDisposable {
  static {
    checkArguments(EphemeralKey, { rejecting: { set: { value: textOrBytes } }, throwing: {} });
  }

  readonly key: string;
  readonly #context: Context;
  readonly #options: EphemeralOptions;
  readonly #ended: AbortController = new AbortController();
  #value: Uint8Array;
  #session: Session | undefined;
  #hold: Hold | undefined;

  /** Resolves when the key has been created. If another process holds the key, this waits until it is removed. */
  static async make(
    context: Context,
    key: string,
    value: KvBytes,
    options: EphemeralOptions = {},
  ): Promise<EphemeralKey> {
    const ephemeralKey = new EphemeralKey(context, { key, value: toKvBytes(value), options });
    await ephemeralKey.#create(options);
    return ephemeralKey;
  }

  private constructor(
    context: Context,
    { key, value, options }: { readonly key: string; readonly value: Uint8Array; readonly options: EphemeralOptions },
  ) {
    this.#context = context;
    this.key = key;
    this.#value = value;
    this.#options = options;
  }

  /** Changes the value. If the key is currently lost, it gets the latest value when it is recreated. */
  async set(value: KvBytes): Promise<void> {
    this.#value = toKvBytes(value);
    const [session, hold] = [this.#session, this.#hold];
    if (session === undefined || hold?.held() !== true) return;
    try {
      await session.commit([created(this.key, hold.token)], [putting(this.key, this.#value, session.lease)]);
    } catch (error) {
      if (!session.signal.aborted) throw error;
    }
  }

  /** Deletes the key. */
  async release(): Promise<void> {
    this.#ended.abort();
    await this.#hold?.release();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  async #create(options: WaitOptions): Promise<void> {
    const context = this.#context;
    const waiting = new Waiting(context, options);
    if (await this.#tryCreate()) return;
    const timeout = new TimedOutError(`the key ${this.key} already exists`);
    // Only the first waiter watches the key, so that its deletion does not start a race between all of them.
    const waiter = { what: this.key, name: this.key, room: context.room('ephemeral', this.key), value: context.me };
    await using turn = await takeTurn(context, waiter, options, waiting).catch((error: unknown) => {
      throw error instanceof TimedOutError ? timeout : error;
    });
    const range = reading(this.key);
    do {
      const { kvs, revision: after } = await context.store.read(range);
      if (kvs.length > 0 && !(await waiting.event({ ...range, after, without: 'put' }, turn.signal))) throw timeout;
    } while (!(await this.#tryCreate()));
  }

  async #tryCreate(): Promise<boolean> {
    const session = await this.#context.session();
    const value = this.#value;
    const put = putting(this.key, value, session.lease);
    const { succeeded, revision } = await session.commit([created(this.key, 0)], [put]);
    if (!succeeded) return false;
    this.#session = session;
    this.#keep(new Hold({ name: this.key, session, key: this.key, token: revision }));
    if (value !== this.#value) await this.set(this.#value);
    return true;
  }

  #keep(hold: Hold): void {
    this.#hold = hold;
    const onLost = (): void => {
      if (this.#context.closed.aborted) return;
      callGuarded(`onLost of ${this.key}`, () => this.#options.onLost?.(hold.signal.reason as LostError));
      void this.#restore();
    };
    if (hold.signal.aborted) onLost();
    else hold.signal.addEventListener('abort', onLost, { once: true });
  }

  async #restore(): Promise<void> {
    const { signal } = this.#ended;
    while (!signal.aborted && !this.#context.closed.aborted) {
      try {
        await this.#create({ signal });
        if (signal.aborted) await this.#hold?.release();
        else callGuarded(`onRestored of ${this.key}`, () => this.#options.onRestored?.());
        return;
      } catch {
        // The store is unreachable or is temporarily rejecting requests. `onLost` has already been called, so there is
        // nothing more to report.
        await pause(this.#context, RETRY_MS);
      }
    }
  }
}
