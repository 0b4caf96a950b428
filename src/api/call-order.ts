/**
 * Makes the calls that use the same keys take turns, in the order in which they were made. Sending them in that order
 * would not be enough: requests use several connections, are retried, and are handled concurrently by the server.
 */
import { PipelineWindow } from './pipeline-window.ts';
import { Turn } from './turn.ts';

/** A key, or the keys from `start` up to but excluding `end`. */
export type Span = string | { readonly start: string; readonly end: string };

/** The latest calls that use a span. They wait for the earlier ones, which later calls can therefore ignore. */
interface Users<Id> {
  readonly span: Span;
  writer: Turn<Id> | undefined;
  readers: Set<Turn<Id>> | undefined;
  /** The number of writers that have not left yet, including the earlier ones. */
  writers: number;
  /** How long the last writer that has left took. */
  lagMs: number;
}

/** `Id` identifies an attempt of a pipelined write. */
export class CallOrder<Id> {
  readonly window: PipelineWindow;
  readonly #now: () => number;
  readonly #keys: Map<string, Users<Id>> = new Map();
  readonly #ranges: Map<string, Users<Id>> = new Map();

  constructor(now: () => number) {
    this.#now = now;
    this.window = new PipelineWindow(now);
  }

  /** Registers a call, which must end its turn. Calls that only read the same keys do not wait for each other. */
  enter(writes: readonly Span[], reads: readonly Span[] = []): Turn<Id> {
    const earlier: Turn<Id>[] = [];
    for (const span of writes) this.#collect(span, true, earlier);
    for (const span of reads) this.#collect(span, false, earlier);
    const written = writes.map((span) => this.#usersOf(span));
    const enteredAt = this.#now();
    const turn: Turn<Id> = new Turn(earlier, this.window, () => {
      for (const users of written) {
        users.writers -= 1;
        users.lagMs = this.#now() - enteredAt;
        this.#leave(users.span, turn);
      }
      for (const span of reads) this.#leave(span, turn);
    });
    for (const span of reads) {
      const users = this.#usersOf(span);
      users.readers = (users.readers ?? new Set<Turn<Id>>()).add(turn);
    }
    for (const users of written) {
      users.writer = turn;
      users.readers = undefined;
      users.writers += 1;
    }
    return turn;
  }

  /** Returns a turn that is first when the current calls have ended. Later calls do not wait for it. */
  afterAll(): Turn<Id> {
    const users = [...this.#keys.values(), ...this.#ranges.values()];
    const current = users.flatMap(({ writer, readers = [] }) => [...(writer ? [writer] : []), ...readers]);
    return new Turn(current, this.window, () => undefined);
  }

  /** Returns the number of unfinished writes to a key, and how long the last finished one took. */
  backlogOf(key: string): { readonly writers: number; readonly lagMs: number } {
    return this.#keys.get(key) ?? { writers: 0, lagMs: 0 };
  }

  #usersOf(span: Span): Users<Id> {
    const all = this.#mapOf(span);
    const users = all.get(nameOf(span)) ?? { span, writer: undefined, readers: undefined, writers: 0, lagMs: 0 };
    all.set(nameOf(span), users);
    return users;
  }

  #collect(span: Span, isWrite: boolean, earlier: Turn<Id>[]): void {
    const add = (users: Users<Id> | undefined): void => {
      if (users === undefined || !overlaps(span, users.span)) return;
      if (users.writer !== undefined) earlier.push(users.writer);
      if (isWrite) for (const reader of users.readers ?? []) earlier.push(reader);
    };
    if (typeof span === 'string') add(this.#keys.get(span));
    else this.#keys.forEach(add);
    this.#ranges.forEach(add);
  }

  #leave(span: Span, turn: Turn<Id>): void {
    const users = this.#mapOf(span).get(nameOf(span));
    if (users === undefined) return;
    if (users.writer === turn) users.writer = undefined;
    users.readers?.delete(turn);
    if (users.writer === undefined && (users.readers?.size ?? 0) === 0) this.#mapOf(span).delete(nameOf(span));
  }

  #mapOf(span: Span): Map<string, Users<Id>> {
    return typeof span === 'string' ? this.#keys : this.#ranges;
  }
}

function nameOf(span: Span): string {
  return typeof span === 'string' ? span : JSON.stringify(span);
}

function overlaps(a: Span, b: Span): boolean {
  if (typeof a === 'string') return typeof b === 'string' ? a === b : b.start <= a && a < b.end;
  return typeof b === 'string' ? overlaps(b, a) : a.start < b.end && b.start < a.end;
}
