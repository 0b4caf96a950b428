/**
 * Makes the calls that use the same keys take turns, in the order in which they were made. Sending them in that order
 * would not be enough: requests use several connections, are retried, and are handled concurrently by the server.
 */

/** A key, or the keys from `start` up to but excluding `end`. */
export type Span = string | { readonly start: string; readonly end: string };

/** The latest calls that use a span. They wait for the earlier ones, which later calls can therefore ignore. */
interface Users {
  readonly span: Span;
  writer: Turn | undefined;
  readers: Set<Turn> | undefined;
}

export class Turn {
  /** Resolves when the earlier calls have ended, with an error that one has passed on. Undefined if there are none. */
  ready: Promise<Error | undefined> | undefined;
  readonly #onEnded: () => void;
  #ended: Promise<Error | undefined> | undefined;
  #resolve: ((error: Error | undefined) => void) | undefined;

  constructor(earlier: readonly Turn[], onEnded: () => void) {
    this.#onEnded = onEnded;
    if (earlier.length > 0)
      this.ready = Promise.all(earlier.map((turn) => turn.#whenEnded())).then((errors) => {
        this.ready = undefined;
        return errors.find((error) => error !== undefined);
      });
  }

  /** If the call ends before its turn, later calls still wait for the earlier ones. */
  end(error?: Error): void {
    if (this.ready !== undefined) return void this.ready.then((earlier) => this.end(error ?? earlier));
    this.#onEnded();
    this.#resolve?.(error);
  }

  #whenEnded(): Promise<Error | undefined> {
    this.#ended ??= new Promise((resolve) => {
      this.#resolve = resolve;
    });
    return this.#ended;
  }
}

export class CallOrder {
  readonly #keys: Map<string, Users> = new Map();
  readonly #ranges: Map<string, Users> = new Map();

  /** Registers a call, which must end its turn. Calls that only read the same keys do not wait for each other. */
  enter(writes: readonly Span[], reads: readonly Span[] = []): Turn {
    const earlier: Turn[] = [];
    for (const span of writes) this.#collect(span, true, earlier);
    for (const span of reads) this.#collect(span, false, earlier);
    const turn: Turn = new Turn(earlier, () => {
      for (const span of writes) this.#leave(span, turn);
      for (const span of reads) this.#leave(span, turn);
    });
    for (const span of reads) {
      const users = this.#mapOf(span).get(nameOf(span)) ?? { span, writer: undefined, readers: undefined };
      users.readers = (users.readers ?? new Set<Turn>()).add(turn);
      this.#mapOf(span).set(nameOf(span), users);
    }
    for (const span of writes) this.#mapOf(span).set(nameOf(span), { span, writer: turn, readers: undefined });
    return turn;
  }

  /** Returns a turn that is ready when the current calls have ended. Later calls do not wait for it. */
  afterAll(): Turn {
    const users = [...this.#keys.values(), ...this.#ranges.values()];
    return new Turn(
      users.flatMap(({ writer, readers = [] }) => [...(writer ? [writer] : []), ...readers]),
      () => undefined,
    );
  }

  #collect(span: Span, isWrite: boolean, earlier: Turn[]): void {
    const add = (users: Users | undefined): void => {
      if (users === undefined || !overlaps(span, users.span)) return;
      if (users.writer !== undefined) earlier.push(users.writer);
      if (isWrite) for (const reader of users.readers ?? []) earlier.push(reader);
    };
    if (typeof span === 'string') add(this.#keys.get(span));
    else this.#keys.forEach(add);
    this.#ranges.forEach(add);
  }

  #leave(span: Span, turn: Turn): void {
    const users = this.#mapOf(span).get(nameOf(span));
    if (users === undefined) return;
    if (users.writer === turn) users.writer = undefined;
    users.readers?.delete(turn);
    if (users.writer === undefined && (users.readers?.size ?? 0) === 0) this.#mapOf(span).delete(nameOf(span));
  }

  #mapOf(span: Span): Map<string, Users> {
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
