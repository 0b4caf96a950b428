/** A key that exists for as long as this process is alive. It is recreated if it is lost. */
import { textOrBytes } from '../base/arguments.ts';
import { checkArguments } from '../api/checked-methods.ts';
import { TimedOutError } from '../client/client-errors.ts';
import { toKvBytes, type KvBytes } from '../api/kv/kv-arguments.ts';
import type { Context, WaitOptions } from './context.ts';
import type { LostError } from './errors.ts';
import { callGuarded } from './failure-reports.ts';
import { Hold } from './hold.ts';
import { BACKLOG_WRITES_MAX, isOverloaded, writeInOrder } from './ordered-writes.ts';
import { pause } from './store/outage-retry.ts';
import type { Session } from './session.ts';
import { stallReporter } from './stall-reports.ts';
import { type Caller, created, putting, reading } from './store/store.ts';
import { takeTurn } from './locks/wait-queue.ts';
import { Waiting } from './waiting.ts';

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

const BACKLOG_BYTES_MAX: number = 64 * 1_024 * 1_024;
/** Under overload, a current value matters more than a complete history. */
const LAG_MS_MAX = 1_000;

/** The result of `ephemeral` or `announce`: a key that exists while this process is alive. */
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
  /** While the key is overloaded, the write of the latest value that follows the backlog. */
  #afterBacklog: Promise<void> | undefined;

  /**
   * Resolves when the key has been created. If another process holds the key, this waits until it is removed.
   * @internal
   */
  static async make(
    context: Context,
    key: string,
    value: KvBytes,
    options: EphemeralOptions = {},
    waiting: Waiting = new Waiting(context, options),
  ): Promise<EphemeralKey> {
    const ephemeralKey = new EphemeralKey(context, { key, value: toKvBytes(value), options });
    await ephemeralKey.#create(options, waiting);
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
    const { writers } = this.#context.order.backlogOf(this.key);
    const isFull = writers >= BACKLOG_WRITES_MAX || writers * this.#value.length >= BACKLOG_BYTES_MAX;
    if (isFull || isOverloaded(this.#context, this.key, LAG_MS_MAX)) this.#afterBacklog ??= this.#writeAfterBacklog();
    await this.#context.guardCall(this.#afterBacklog ?? this.#write());
  }

  async #writeAfterBacklog(): Promise<void> {
    this.#context.warnOnce(
      'ephemeral backlog',
      `${this.#what} is set faster than the store can apply the values, so only the latest one is written until it has caught up`,
    );
    const turn = this.#context.order.enter([], [this.key]);
    await turn.untilFirst();
    turn.end();
    this.#afterBacklog = undefined;
    await this.#write();
  }

  async #write(): Promise<void> {
    const session = this.#session;
    if (session === undefined || this.#hold?.held() !== true) return;
    const compares = [created(this.key, this.#hold.token)];
    const operations = [putting(this.key, this.#value, session.lease)];
    try {
      await writeInOrder(this.#context, { writes: [this.key] }, { compares, operations, session });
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

  async #create(options: WaitOptions, waiting: Waiting): Promise<void> {
    const context = this.#context;
    if (await this.#tryCreate(waiting)) return;
    const timeout = new TimedOutError(`${this.#what} already exists`);
    // Only the first waiter watches the key, so that its deletion does not start a race between all of them.
    const waiter = {
      what: this.#what,
      name: this.key,
      keyPrefix: context.keyPrefix('ephemeral', this.key),
      value: context.me,
    };
    const turn = await takeTurn(context, waiter, options, waiting).catch((error: unknown) => {
      throw error instanceof TimedOutError ? timeout : error;
    });
    const range = reading(this.key);
    try {
      do {
        const { kvs, revision: after } = await waiting.read(this.#what, range);
        if (kvs.length > 0 && !(await waiting.event({ ...range, after, without: 'put' }, turn.signal))) throw timeout;
      } while (!(await this.#tryCreate(waiting)));
    } finally {
      await waiting.cleanUp(turn.release());
    }
  }

  get #what(): string {
    return `the key ${this.key}`;
  }

  async #tryCreate(waiting: Waiting): Promise<boolean> {
    const value = this.#value;
    const creating = this.#put(value, waiting.caller(this.#what));
    const stored = await waiting.bound(this.#what, creating, (late) => late?.hold.release());
    if (stored === undefined) return false;
    this.#session = stored.session;
    this.#keep(stored.hold);
    if (value !== this.#value) await this.set(this.#value);
    return true;
  }

  /** Resolves with undefined if the key exists. */
  async #put(value: Uint8Array, caller: Caller | undefined): Promise<{ session: Session; hold: Hold } | undefined> {
    const { key } = this;
    const session = await this.#context.session();
    const write = { compares: [created(key, 0)], operations: [putting(key, value, session.lease)], caller };
    const { succeeded, revision } = await session.write(write);
    return succeeded ? { session, hold: new Hold({ name: key, session, key, token: revision }) } : undefined;
  }

  #keep(hold: Hold): void {
    this.#hold = hold;
    const onLost = (): void => {
      if (this.#context.released.aborted) return;
      callGuarded(`onLost of ${this.key}`, () => this.#options.onLost?.(hold.signal.reason as LostError));
      void this.#restore();
    };
    if (hold.signal.aborted) onLost();
    else hold.signal.addEventListener('abort', onLost, { once: true });
  }

  async #restore(): Promise<void> {
    const { signal } = this.#ended;
    const reportStall = stallReporter(this.#context, `restoring ${this.#what}`);
    while (!signal.aborted && !this.#context.closed.aborted) {
      try {
        await this.#create({ signal }, new Waiting(this.#context, { signal }));
        if (signal.aborted) await this.#hold?.release();
        else callGuarded(`onRestored of ${this.key}`, () => this.#options.onRestored?.());
        return;
      } catch (error) {
        if (signal.aborted) return;
        reportStall(error);
        await pause(this.#context, RETRY_MS);
      }
    }
  }
}
