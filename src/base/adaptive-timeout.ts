/**
 * A timeout that is short, so that a lost attempt is soon repeated, except for the peers with which it has expired. They
 * may be behind a slow link, on which no number of short attempts would succeed.
 */

/** Beyond this number of slow peers, the oldest is forgotten. */
const PEERS_MAX = 4_096;

export class AdaptiveTimeout {
  readonly #shortMs: number;
  readonly #longMs: number;
  readonly #slowPeers: Set<string> = new Set();

  constructor(shortMs: number, longMs: number) {
    this.#shortMs = shortMs;
    this.#longMs = longMs;
  }

  msFor(peer: string): number {
    return this.#slowPeers.has(peer) ? this.#longMs : this.#shortMs;
  }

  onExpired(peer: string): void {
    this.#slowPeers.add(peer);
    if (this.#slowPeers.size > PEERS_MAX) this.#slowPeers.delete(this.#slowPeers.values().next().value as string);
  }

  onCompleted(peer: string, elapsedMs: number): void {
    if (elapsedMs < this.#shortMs / 2) this.#slowPeers.delete(peer);
  }
}
