/**
 * Implements flap damping. Each time that a node fails and returns, its shards move twice. After its second failure
 * within `MEMORY_MS`, a node is therefore not assigned shards for a few seconds, and the time doubles with each further
 * failure. A new leader does not inherit this history.
 */
import { backoffMs } from '../../../base/backoff.ts';
import type { NodeId } from '../../../model/ids.ts';

/** How long a failure is remembered. */
const MEMORY_MS = 300_000;
/** The longest hold, as a multiple of the first. */
const HOLDS_MAX = 8;

interface FailureHistory {
  readonly deaths: number;
  readonly lastAt: number;
}

/** A period after a failure during which a node is not assigned any shards. */
export interface Hold {
  readonly node: NodeId;
  /** The number of recent failures, including this one. It is at least two. */
  readonly deaths: number;
  /** The duration, measured from the failure. */
  readonly forMs: number;
}

export class Flapping {
  readonly #firstHoldMs: number;
  readonly #histories: Map<NodeId, FailureHistory> = new Map();

  /** A value of 0 disables holds. */
  constructor(firstHoldMs: number) {
    this.#firstHoldMs = firstHoldMs;
  }

  /**
   * Records that an owner died without stopping gracefully. Returns undefined if it may get shards again immediately.
   */
  onDeath(node: NodeId, now: number): Hold | undefined {
    for (const [other, { lastAt }] of this.#histories) if (now - lastAt > MEMORY_MS) this.#histories.delete(other);
    const deaths = (this.#histories.get(node)?.deaths ?? 0) + 1;
    this.#histories.set(node, { deaths, lastAt: now });
    const forMs = this.#holdMs(deaths);
    return forMs > 0 ? { node, deaths, forMs } : undefined;
  }

  /** Forgets all failures, which ends all holds. */
  clear(): void {
    this.#histories.clear();
  }

  /** Returns the time at which the node's hold ends, or -Infinity if it has not failed recently. */
  heldUntil(node: NodeId): number {
    const past = this.#histories.get(node);
    return past === undefined ? Number.NEGATIVE_INFINITY : past.lastAt + this.#holdMs(past.deaths);
  }

  #holdMs(deaths: number): number {
    return deaths < 2 ? 0 : backoffMs(deaths - 2, this.#firstHoldMs, this.#firstHoldMs * HOLDS_MAX);
  }
}
