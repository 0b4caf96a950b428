/**
 * Counts connections to the management port that violate the TLS or HTTP/2 protocol, and logs them at a limited rate.
 */
import type { Logger } from '../../model/ports/logger.ts';

/** The minimum interval between two log lines about malformed connections. */
const LOG_EVERY_MS = 10_000;

export class MalformedConnections {
  readonly #logger: Logger | undefined;
  #count = 0;
  #unlogged = 0;
  #loggedAt = Number.NEGATIVE_INFINITY;

  constructor(logger: Logger | undefined) {
    this.#logger = logger;
  }

  get count(): number {
    return this.#count;
  }

  record(from: string, reason: string): void {
    this.#count += 1;
    const now = performance.now();
    if (now - this.#loggedAt < LOG_EVERY_MS) {
      this.#unlogged += 1;
      return;
    }
    this.#logger?.log('warn', 'malformedConnection', { from, reason, notLogged: this.#unlogged });
    this.#loggedAt = now;
    this.#unlogged = 0;
  }
}
