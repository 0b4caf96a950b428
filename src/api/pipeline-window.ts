/**
 * Limits the writes that one client has in flight behind other writes (turn.ts). The window grows while the store
 * accepts them promptly, so that a burst does not time out on a slow link. It shrinks when the store rejects one,
 * because all writes behind that one were sent in vain.
 */

/** A write counts as its size plus this. */
const WRITE_BYTES = 128;
const INITIAL_BYTES: number = 32 * 1_024;
const BYTES_MAX: number = 8 * 1_024 * 1_024;
const PROMPT_MS = 1_000;
/** The weight of a past rejection halves after about 700 accepted writes. */
const REJECTION_DECAY = 0.999;

export interface WindowSlot {
  release(isAccepted: boolean): void;
}

export class PipelineWindow {
  /** How long the last accepted write took. */
  roundTripMs = 0;
  readonly #now: () => number;
  /** The callbacks of the writes that wait for space, and how much they need. */
  readonly #waiting: Map<() => void, number> = new Map();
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

  /** Returns undefined if the write does not fit, and may then call `onOpen` later. */
  take(bytes: number, onOpen: () => void): WindowSlot | undefined {
    const charge = bytes + WRITE_BYTES;
    if (this.#used + charge <= this.#size) return this.#slot(charge, this.#used + charge);
    if (charge <= this.#size) this.#waiting.set(onOpen, charge);
    return undefined;
  }

  /** A write that follows no other needs no space, but it shows what the link can carry. */
  bypass(bytes: number): WindowSlot {
    return this.#slot(0, bytes + WRITE_BYTES);
  }

  stopWaiting(onOpen: () => void): void {
    this.#waiting.delete(onOpen);
  }

  onRejected(): void {
    this.#rejections += 1;
    this.shrink();
  }

  shrink(): void {
    this.#size /= 2;
  }

  /** `inFlightBytes` is the size of the write and of those that are in flight before it. */
  #slot(charge: number, inFlightBytes: number): WindowSlot {
    const takenAt = this.#now();
    this.#used += charge;
    return {
      release: (isAccepted) => {
        if (isAccepted) this.#onAccepted(inFlightBytes, this.#now() - takenAt);
        this.#used -= charge;
        this.#wakeNext();
      },
    };
  }

  #onAccepted(inFlightBytes: number, tookMs: number): void {
    this.roundTripMs = tookMs;
    this.#rejections *= REJECTION_DECAY;
    // The window also recovers while it is not used, so that the next burst is not slow.
    const recovered = Math.min(INITIAL_BYTES, this.#size + WRITE_BYTES);
    this.#size = Math.min(
      tookMs < PROMPT_MS ? BYTES_MAX : INITIAL_BYTES,
      Math.max(this.#size, recovered, 2 * inFlightBytes),
    );
  }

  #wakeNext(): void {
    let free = this.#size - this.#used;
    for (const [onOpen, charge] of this.#waiting) {
      free -= charge;
      if (free < 0) return;
      this.#waiting.delete(onOpen);
      onOpen();
    }
  }
}
