/**
 * Limits the writes that one client has in flight behind other writes (turn.ts). The window grows while the store
 * accepts them promptly, so that a burst does not time out on a slow link. It shrinks when the store rejects one,
 * because all writes behind that one were sent in vain.
 */

/** A write counts as its size plus this. */
const WRITE_BYTES = 1_024;
const INITIAL_BYTES: number = 256 * WRITE_BYTES;
const BYTES_MAX: number = 8_192 * WRITE_BYTES;
const PROMPT_MS = 1_000;
/** The weight of a past rejection halves after about 700 accepted writes. */
const REJECTION_DECAY = 0.999;

export interface WindowSlot {
  release(isAccepted: boolean): void;
}

export class PipelineWindow {
  readonly #now: () => number;
  readonly #waiting: Set<() => void> = new Set();
  #size: number = INITIAL_BYTES;
  #used = 0;
  #rejections = 0;

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Roughly the number of rejections during the last thousand accepted writes. */
  get recentRejections(): number {
    return this.#rejections;
  }

  /** Returns undefined if the window is full, and calls `onOpen` later. The last write may exceed the window. */
  take(bytes: number, onOpen: () => void): WindowSlot | undefined {
    if (this.#used >= this.#size) {
      this.#waiting.add(onOpen);
      return undefined;
    }
    const charge = bytes + WRITE_BYTES;
    const takenAt = this.#now();
    this.#used += charge;
    this.#wakeNext();
    return {
      release: (isAccepted) => {
        if (isAccepted) this.#onAccepted(charge, this.#now() - takenAt);
        this.#used -= charge;
        this.#wakeNext();
      },
    };
  }

  stopWaiting(onOpen: () => void): void {
    this.#waiting.delete(onOpen);
  }

  onRejected(): void {
    this.#rejections += 1;
    this.#size = Math.max(WRITE_BYTES, this.#size / 2);
  }

  #onAccepted(charge: number, tookMs: number): void {
    this.#rejections *= REJECTION_DECAY;
    const needsMore = tookMs < PROMPT_MS && 2 * this.#used >= this.#size;
    if (needsMore || this.#size < INITIAL_BYTES) this.#size = Math.min(BYTES_MAX, this.#size + charge);
  }

  #wakeNext(): void {
    const [onOpen] = this.#waiting;
    if (onOpen === undefined || this.#used >= this.#size) return;
    this.#waiting.delete(onOpen);
    onOpen();
  }
}
