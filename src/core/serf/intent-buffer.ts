/**
 * Buffers intents for unknown members, because gossip may deliver a member's leave intent before this node has learned
 * of the member (serf-wire.md 14.5).
 */
import { assert } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';

export interface BufferedIntent {
  readonly kind: 'join' | 'leave';
  readonly lamportTime: number;
  readonly at: MonotonicMs;
}

export class IntentBuffer {
  readonly #entriesMax: number;
  /** The intents, keyed by member name, oldest first. */
  readonly #intents: Map<string, BufferedIntent> = new Map();

  constructor(entriesMax: number) {
    this.#entriesMax = entriesMax;
  }

  get size(): number {
    return this.#intents.size;
  }

  get(name: string): BufferedIntent | undefined {
    return this.#intents.get(name);
  }

  /** Stores the intent if it is newer than the stored one. Returns true if it was stored. */
  offer(name: string, intent: BufferedIntent): boolean {
    const held = this.#intents.get(name);
    if (held !== undefined && intent.lamportTime <= held.lamportTime) return false;
    this.#intents.delete(name);
    this.#intents.set(name, intent);
    if (this.#intents.size > this.#entriesMax) {
      const oldest = this.#intents.keys().next();
      if (!oldest.done) this.#intents.delete(oldest.value);
    }
    return true;
  }

  forgetBefore(at: MonotonicMs): void {
    for (const [name, intent] of this.#intents) if (intent.at < at) this.#intents.delete(name);
  }

  check(): void {
    assert(this.#intents.size <= this.#entriesMax, 'the intent buffer must not exceed its limit');
  }
}
