/**
 * Detects a hung node loop. Gossip wakes the loop several times a second, so its turn counter must change between
 * checks. The limit is a number of checks rather than a duration, so that a process that was suspended gets a chance to
 * catch up.
 */
import type { NodeHandle } from '../../api/node-handle.ts';

const CHECK_INTERVAL_MS = 2_500;
const STALLED_CHECKS_MAX = 4;

export class LoopWatch {
  readonly #handle: NodeHandle;
  readonly #timer: NodeJS.Timeout;
  readonly #unsubscribe: () => void;
  #turns: number;
  #stalledChecks = 0;
  #stopped = false;

  constructor(handle: NodeHandle) {
    this.#handle = handle;
    this.#turns = handle.stats().loop.turns;
    this.#timer = setInterval(() => this.#check(), CHECK_INTERVAL_MS).unref();
    this.#unsubscribe = handle.subscribe((event) => {
      if (event.kind === 'stopped') this.#stopped = true;
    });
  }

  get turns(): boolean {
    return !this.#stopped && this.#stalledChecks < STALLED_CHECKS_MAX;
  }

  #check(): void {
    const { turns } = this.#handle.stats().loop;
    this.#stalledChecks = turns === this.#turns ? this.#stalledChecks + 1 : 0;
    this.#turns = turns;
  }

  close(): void {
    clearInterval(this.#timer);
    this.#unsubscribe();
  }
}
