/** What all recipes of one coordination share. */
import { randomInt } from 'node:crypto';
import { hostname } from 'node:os';
import type { LeaseId, StoreCompare, StoreOperation } from '../model/kv.ts';
import { timersOf } from '../api/timers-of.ts';
import type { LocalProcesses } from '../io/platform/local-processes.ts';
import type { Timers } from '../model/ports/timers.ts';
import { CoordinationClosedError, LostError } from './errors.ts';
import type { Clocks } from './lease-clock.ts';
import type { ScheduleParts } from './schedule.ts';
import { manyListeners, Session } from './session.ts';
import { reading, type Store } from './store.ts';

/** Largest range of `randomInt`. */
const LEASE_IDS = 2 ** 48 - 1;

/** `close` waits at most this long for the store to record the outcome of scheduled runs. */
const CLOSE_WAIT_MS = 500;

export interface ContextParts {
  readonly store: Store;
  readonly clocks: Clocks;
  /** Default: those of the process. */
  readonly timers?: Timers | undefined;
  /** Only with an embedded node. */
  readonly processes?: LocalProcesses | undefined;
  readonly namespace: string;
  readonly ttlSeconds: number;
}

/** The key under which a node of `funknode/testing` has an {@link OpenContext}. Such a node has no client endpoint to connect to. */
export const OPEN_CONTEXT: unique symbol = Symbol('openContext');

export type OpenContext = (options: Pick<ContextParts, 'namespace' | 'ttlSeconds'>) => Context;

export class Context {
  readonly store: Store;
  /** Who this is, for people: stands in the keys that it holds. */
  readonly me: string = `${hostname()}:${process.pid}`;
  readonly #parts: ContextParts;
  readonly #closed: AbortController = manyListeners(new AbortController());
  /** Work that `close` waits for. */
  readonly #unfinished: Set<Promise<unknown>> = new Set();
  #isDisconnected = false;
  #session: Session | undefined;
  #opening: Promise<Session> | undefined;

  constructor(parts: ContextParts) {
    this.#parts = parts;
    this.store = parts.store;
  }

  /** Fires when the coordination is closed. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  /** `close` has finished. */
  get isDisconnected(): boolean {
    return this.#isDisconnected;
  }

  get ttlMs(): number {
    return this.#parts.ttlSeconds * 1_000;
  }

  get clocks(): Clocks {
    return this.#parts.clocks;
  }

  get processes(): LocalProcesses | undefined {
    return this.#parts.processes;
  }

  get timers(): Timers {
    return timersOf(this.#parts);
  }

  /** Returns what a new schedule runs with. A test cluster overrides this, so that a test can trigger the schedule. */
  prepareSchedule(parts: ScheduleParts, _timezone: string | undefined): [Context, ScheduleParts] {
    return [this, parts];
  }

  /** The key in the store of a key of the application. */
  key(name: string): string {
    return `${this.#parts.namespace}/${name}`;
  }

  /** Prefix of the keys of a recipe, apart from those of the application. A slash in a name would put `a/b` into the room of `a`. */
  room(recipe: string, name: string): string {
    return `${this.#parts.namespace}/.${recipe}/${name.replace(/[%/]/g, encodeURIComponent)}/`;
  }

  /** A living session: a new one when the last was lost. Rejects when the store cannot be reached or refuses. */
  async session(): Promise<Session> {
    this.closed.throwIfAborted();
    if (this.#session?.held() === true) return this.#session;
    this.#opening ??= this.#open().finally(() => {
      this.#opening = undefined;
    });
    return await this.#opening;
  }

  /** Writes once. False: a compare was false, and nothing changed. */
  async write(compares: readonly StoreCompare[], operations: readonly StoreOperation[]): Promise<boolean> {
    for (;;) {
      const session = await this.session();
      try {
        return (await session.commit(compares, operations)).succeeded;
      } catch (error) {
        // The lease was over before the write: nothing has changed.
        if (!(error instanceof LostError) || this.closed.aborted) throw error;
      }
    }
  }

  /** Whether a lease belongs to the living session of another coordination that has written something. */
  async isOtherSessionAlive(lease: LeaseId): Promise<boolean> {
    if (lease === this.#session?.lease) return false;
    const lanes = reading({ prefix: `${this.#lanes}${lease}-` }, { keysOnly: true, limit: 1 });
    return (await this.store.read(lanes)).kvs.length > 0;
  }

  /** A lease that nobody renews: a key that is attached to it disappears after that time. */
  async grantTimer(ms: number): Promise<LeaseId> {
    const lease = newLeaseId();
    await this.store.grant(lease, Math.ceil(ms / 1_000));
    return lease;
  }

  /** Makes `close` wait a short time for `work`, before it revokes the lease and disconnects. */
  async delayClose(work: Promise<void>): Promise<void> {
    this.#unfinished.add(work);
    await work.finally(() => this.#unfinished.delete(work));
  }

  async close(waitMs: number = CLOSE_WAIT_MS): Promise<void> {
    if (this.closed.aborted) return;
    this.#closed.abort(new CoordinationClosedError('the coordination was closed'));
    // When it cannot be opened, there is nothing to close; its caller hears why.
    await this.#opening?.catch(() => undefined);
    await this.#session?.close(() => this.#awaitUnfinished(waitMs));
    this.#isDisconnected = true;
    this.store.close();
  }

  async #awaitUnfinished(limitMs: number): Promise<void> {
    if (limitMs === 0 || this.#unfinished.size === 0) return;
    await new Promise<void>((resolve) => {
      const timer = this.timers.after(limitMs, resolve);
      void Promise.allSettled(this.#unfinished).then(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  get #lanes(): string {
    return this.key('.writes/');
  }

  async #open(): Promise<Session> {
    const { store, clocks, timers, ttlSeconds } = this.#parts;
    this.#session = await Session.open({ store, clocks, timers, lease: newLeaseId(), lanes: this.#lanes }, ttlSeconds);
    return this.#session;
  }
}

function newLeaseId(): LeaseId {
  return String(randomInt(1, LEASE_IDS));
}
