/**
 * Spreads the destruction of closed HTTP/2 sessions over several garbage collections. `node:http2` frees a session's
 * native state only when its handle is collected, which adds about 25 µs to the collection's pause. After thousands of
 * clients have disconnected together, that pause would be longer than the leader's lease allows.
 *
 * The handle is not public. If it cannot be found, as on other runtimes than Node.js, nothing is retained.
 */
import type { Http2Session } from 'node:http2';

/** The number of closed sessions that one collection may destroy. */
const COLLECTIBLE_MAX = 1_000;

export class ClosedSessions {
  readonly #collectibleMax: number;
  /** The handles of closed sessions that must survive the next collection. */
  readonly #retained: object[] = [];
  /** The number of handles that have been released, but not collected. */
  #collectible = 0;
  readonly #registry: FinalizationRegistry<undefined> = new FinalizationRegistry(() => this.#onCollected());

  constructor(collectibleMax: number = COLLECTIBLE_MAX) {
    this.#collectibleMax = collectibleMax;
  }

  /** Call this once for a session, while it is open. */
  track(session: Http2Session): void {
    const handle = handleOf(session);
    if (handle === undefined) return;
    // A new session replaces a retained one, so retention never raises the peak of memory use.
    this.#releaseOne();
    session.once('close', () => {
      this.#retained.push(handle);
      if (this.#collectible < this.#collectibleMax) this.#releaseOne();
    });
  }

  #onCollected(): void {
    this.#collectible -= 1;
    if (this.#collectible < this.#collectibleMax) this.#releaseOne();
  }

  #releaseOne(): void {
    const handle = this.#retained.pop();
    if (handle === undefined) return;
    this.#collectible += 1;
    this.#registry.register(handle, undefined);
  }
}

function handleOf(session: Http2Session): object | undefined {
  const symbol = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'kHandle');
  const handle: unknown = symbol && Reflect.get(session, symbol);
  return typeof handle === 'object' && handle !== null ? handle : undefined;
}
