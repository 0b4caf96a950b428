/**
 * Manages the sessions that a node owns. They are served from memory, and every change is written to a store together
 * with the fencing token. The store rejects writes from an owner that was paused and has since been replaced, which
 * keeps the sessions consistent.
 */
import type { Ownership } from '../../src/index.ts';

const STORE_TIMEOUT_MS = 10_000;

export interface Session {
  readonly value: number;
  /** The number of completed steps, which is used to detect a retried step. */
  readonly step: number;
}

interface Cached extends Session {
  /**
   * The fencing token at the time the session was loaded. If the current token differs, the session may have changed.
   */
  readonly token: number;
}

/** Accompanies every request to the store, so that it can reject those of a previous owner. */
interface Fence {
  readonly shard: number;
  readonly token: number;
}

export class Counters {
  readonly #store: string;
  readonly #sessions: Map<string, Cached> = new Map();
  /** The most recent pending increment for each session, used to serialize that session's increments. */
  readonly #pending: Map<string, Promise<unknown>> = new Map();

  /** `store` is the URL of the {@link Store}. */
  constructor(store: string) {
    this.#store = store;
  }

  /**
   * Increments the session's counter, at most once per step. Rejects if the store refuses the write because another
   * node now owns the session.
   */
  add(session: string, step: number, { shard, epoch: token }: Ownership): Promise<Session> {
    const previous = this.#pending.get(session) ?? Promise.resolve();
    const result = previous.catch(() => undefined).then(() => this.#add(session, step, { shard, token }));
    this.#pending.set(session, result);
    return result;
  }

  async #add(session: string, step: number, fence: Fence): Promise<Session> {
    const cached = this.#sessions.get(session);
    const known = cached?.token === fence.token ? cached : await this.#callStore(session, fence);
    if (step <= known.step) return known;
    const next = { value: known.value + 1, step };
    // If the write fails, it may still have taken effect, so the session must be loaded again.
    this.#sessions.delete(session);
    await this.#callStore(session, { ...fence, ...next });
    this.#sessions.set(session, { ...next, token: fence.token });
    return next;
  }

  async #callStore(session: string, request: Fence & Partial<Session>): Promise<Session> {
    const body = JSON.stringify(request);
    const signal = AbortSignal.timeout(STORE_TIMEOUT_MS);
    const response = await fetch(`${this.#store}/${encodeURIComponent(session)}`, { method: 'POST', body, signal });
    if (!response.ok) throw new Error(`the store rejected the write: ${response.status} ${await response.text()}`);
    return (await response.json()) as Session;
  }
}
