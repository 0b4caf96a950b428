/**
 * Manages the sessions that a node owns. They are served from memory, and every change is written to a store together
 * with the fencing token. The store rejects writes from an owner that was paused and has since been replaced, which
 * keeps the sessions consistent.
 */
import type { Ownership } from '../../src/index.ts';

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
    const before = this.#pending.get(session) ?? Promise.resolve();
    const turn = before.catch(() => undefined).then(() => this.#add(session, step, { shard, token }));
    this.#pending.set(session, turn);
    return turn;
  }

  async #add(session: string, step: number, at: { readonly shard: number; readonly token: number }): Promise<Session> {
    const cached = this.#sessions.get(session);
    const known = cached?.token === at.token ? cached : await this.#callStore(session, { ...at });
    if (step <= known.step) return known;
    const next = { value: known.value + 1, step };
    await this.#callStore(session, { ...at, ...next });
    this.#sessions.set(session, { ...next, token: at.token });
    return next;
  }

  async #callStore(session: string, write: object): Promise<Session> {
    const body = JSON.stringify(write);
    const answer = await fetch(`${this.#store}/${encodeURIComponent(session)}`, { method: 'POST', body });
    if (!answer.ok) throw new Error(`the store rejected the write: ${answer.status} ${await answer.text()}`);
    return (await answer.json()) as Session;
  }
}
