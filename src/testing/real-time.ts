/**
 * Provides real time for a test cluster. A test may have replaced the timer functions, `Date`, `performance` and
 * `process.hrtime`, even before this module was loaded, so none of them is used. Fake timers do not affect
 * `process.uptime`, message ports or `Atomics.waitAsync`.
 */
import { MessageChannel } from 'node:worker_threads';

const BATCH = 16;

/** Returns the monotonic time in milliseconds. */
export function realNow(): number {
  return process.uptime() * 1_000;
}

/**
 * Schedules calls to a function on the event loop. It keeps the process alive from the first scheduled call until
 * `release`.
 */
export class Alarm {
  readonly #ring: () => void;
  /** This cell is never notified, so a wait on it always times out. */
  readonly #cell: Int32Array = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  #channel: MessageChannel | undefined;
  #isPosted = false;
  #postCount = 0;
  #dueAt = Number.POSITIVE_INFINITY;

  /** `ring` may also be called early or more often than requested. */
  constructor(ring: () => void) {
    this.#ring = ring;
  }

  /** Fires the alarm after all pending promise callbacks have run. */
  soon(): void {
    if (this.#isPosted) return;
    this.#isPosted = true;
    // A port delivers up to 1,000 messages in one event loop turn. Alternating between the two ports lets the test's
    // own I/O run in between.
    this.#postCount += 1;
    this.#open()[Math.floor(this.#postCount / BATCH) % 2 === 0 ? 'port1' : 'port2'].postMessage(undefined);
  }

  after(ms: number): void {
    const dueAt = realNow() + ms;
    this.#open();
    if (this.#dueAt <= dueAt + 1) return;
    this.#dueAt = dueAt;
    void Promise.resolve(Atomics.waitAsync(this.#cell, 0, 0, Math.ceil(ms)).value).then(() => {
      if (this.#dueAt !== dueAt) return;
      this.#dueAt = Number.POSITIVE_INFINITY;
      if (this.#channel !== undefined) this.soon();
    });
  }

  release(): void {
    this.#channel?.port1.close();
    this.#channel = undefined;
    this.#isPosted = false;
  }

  #open(): MessageChannel {
    if (this.#channel !== undefined) return this.#channel;
    this.#channel = new MessageChannel();
    const onMessage = (): void => {
      this.#isPosted = false;
      this.#ring();
    };
    this.#channel.port1.on('message', onMessage);
    this.#channel.port2.on('message', onMessage);
    return this.#channel;
  }
}
