/**
 * Looks for a better node while a reader continues to watch one that has no leader or keeps no shard map. The whole
 * cluster may be without a leader, and then all its readers search, so the attempts are spread out and back off.
 */
import { backoffMs, withJitter } from '../base/backoff.ts';
import type { Random } from '../base/random.ts';
import { type Connected, ConnectionAttempts, type Open } from './connection-attempts.ts';

/** The delay before the first round is longer than an election takes. Up to half of each delay is added as jitter. */
const BACKOFF_MS_MIN = 3_000;
const BACKOFF_MS_MAX = 20_000;
const NODES_PER_ROUND = 4;
const NEXT_NODE_AFTER_MS = 1_000;
const BUSY_NODE_MS = 2_000;

export interface NodeSearchOptions {
  readonly random: Random;
  /** Returns the addresses to try. It is called again once all of them have been tried. */
  readonly candidates: () => string[];
  /** Rejects if the node is no better than the watched one. */
  readonly open: Open;
  readonly onRoundFailed: () => void;
  /** Takes over the connection. */
  readonly onFound: (connected: Connected) => void;
}

export class NodeSearch {
  readonly #attempts: ConnectionAttempts;
  #isCanceled = false;

  constructor(options: NodeSearchOptions) {
    this.#attempts = new ConnectionAttempts(options.open, () => undefined);
    void this.#run(options);
  }

  cancel(): void {
    this.#isCanceled = true;
    this.#attempts.cancel();
  }

  async #run({ random, candidates, onFound, onRoundFailed }: NodeSearchOptions): Promise<void> {
    let untried: string[] = [];
    for (let round = 0; !this.#isCanceled; round++) {
      await this.#attempts.wait(
        withJitter(backoffMs(round, BACKOFF_MS_MIN, BACKOFF_MS_MAX), random.next(), { from: 1 }),
      );
      if (this.#isCanceled) return;
      if (untried.length === 0) untried = candidates();
      // A connection that nobody takes would end every wait at once.
      if (untried.length === 0) this.#attempts.cancel();
      for (const address of untried.splice(0, NODES_PER_ROUND)) {
        const connected = await this.#attempts.connect(address, NEXT_NODE_AFTER_MS, BUSY_NODE_MS);
        if (this.#isCanceled) return connected?.connection.close();
        if (connected === undefined) continue;
        this.cancel();
        return onFound(connected);
      }
      onRoundFailed();
    }
  }
}
