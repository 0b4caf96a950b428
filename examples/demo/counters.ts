/**
 * The sessions that a node owns: served from memory, with every change written to a store together with the fencing token. The store refuses an
 * owner that was paused and has been replaced, which keeps sessions consistent.
 */
import type { Ownership } from '../../src/index.ts';

export interface Session {
  readonly value: number;
  /** Completed steps: a repeated step is recognized by its number. */
  readonly step: number;
}

interface Cached extends Session {
  /** Fencing token under which it was loaded: with another one it may have changed. */
  readonly token: number;
}

export class Counters {
  readonly #store: string;
  readonly #sessions: Map<string, Cached> = new Map();
  /** Additions to one session run one after the other. */
  readonly #turns: Map<string, Promise<unknown>> = new Map();

  /** `store`: the URL of the {@link Store}. */
  constructor(store: string) {
    this.#store = store;
  }

  /** Adds one to the session, once per step. Rejects when the store refuses because the session has another owner. */
  add(session: string, step: number, { shard, epoch: token }: Ownership): Promise<Session> {
    const before = this.#turns.get(session) ?? Promise.resolve();
    const turn = before.catch(() => undefined).then(() => this.#add(session, step, { shard, token }));
    this.#turns.set(session, turn);
    return turn;
  }

  async #add(session: string, step: number, at: { readonly shard: number; readonly token: number }): Promise<Session> {
    const cached = this.#sessions.get(session);
    const known = cached?.token === at.token ? cached : await this.#ask(session, { ...at });
    if (step <= known.step) return known;
    const next = { value: known.value + 1, step };
    await this.#ask(session, { ...at, ...next });
    this.#sessions.set(session, { ...next, token: at.token });
    return next;
  }

  async #ask(session: string, write: object): Promise<Session> {
    const body = JSON.stringify(write);
    const answer = await fetch(`${this.#store}/${encodeURIComponent(session)}`, { method: 'POST', body });
    if (!answer.ok) throw new Error(`the store rejected the write: ${answer.status} ${await answer.text()}`);
    return (await answer.json()) as Session;
  }
}
