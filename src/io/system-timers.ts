/** Implements `Timers` with the real Node.js timers. */
import type { Timer, Timers } from '../model/ports/timers.ts';

class SystemTimer<Handle extends NodeJS.Timeout | NodeJS.Immediate> implements Timer {
  readonly #handle: Handle;
  readonly #clear: (handle: Handle) => void;

  constructor(handle: Handle, clear: (handle: Handle) => void) {
    this.#handle = handle;
    this.#clear = clear;
  }

  cancel(): void {
    const clear = this.#clear;
    clear(this.#handle);
  }

  keepAlive(isWanted: boolean): void {
    if (isWanted) this.#handle.ref();
    else this.#handle.unref();
  }
}

export const SYSTEM_TIMERS: Timers = {
  now: () => performance.now(),
  after: (ms, callback) => new SystemTimer(setTimeout(callback, ms), clearTimeout),
  soon: (callback) => new SystemTimer(setImmediate(callback), clearImmediate),
};
