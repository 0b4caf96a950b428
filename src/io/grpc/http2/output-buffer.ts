/**
 * Buffers the data to be written to a connection. Small frames are packed into one buffer, and large payloads are not
 * copied.
 */

/** A new buffer is sized to hold several event loop turns' worth of output, based on the last turn. */
const BUFFER_BYTES = { min: 1_024, max: 65_536 } as const;
const TURNS_IN_BUFFER = 8;
const NOTHING: Buffer = Buffer.alloc(0);

export class OutputBuffer {
  /** The buffer in which {@link reserve} allocates space. */
  bytes: Buffer = NOTHING;
  readonly #onFilled: () => void;
  /** The range of `bytes` that has been written but not taken yet. */
  #from = 0;
  #to = 0;
  #pieces: Uint8Array[] = [];
  #piecesBytes = 0;
  #lastTaken = 0;

  /** `onFilled` is called when the first bytes are added after {@link take}. */
  constructor(onFilled: () => void) {
    this.#onFilled = onFilled;
  }

  get size(): number {
    return this.#piecesBytes + this.#to - this.#from;
  }

  /** Reserves `count` bytes and returns their offset in `bytes`. The caller must fill them immediately. */
  reserve(count: number): number {
    if (this.size === 0) this.#onFilled();
    if (this.#to + count > this.bytes.length) this.#renew(count);
    const at = this.#to;
    this.#to += count;
    return at;
  }

  /** Appends bytes without copying them. They must not be modified afterward. */
  share(bytes: Uint8Array): void {
    if (this.size === 0) this.#onFilled();
    this.#closePiece();
    this.#pieces.push(bytes);
    this.#piecesBytes += bytes.length;
  }

  /** Removes and returns all buffered data, in order. */
  take(): Uint8Array[] {
    this.#closePiece();
    const pieces = this.#pieces;
    this.#lastTaken = this.#piecesBytes;
    this.#pieces = [];
    this.#piecesBytes = 0;
    return pieces;
  }

  /** Releases memory that an idle connection does not need. */
  release(): void {
    if (this.size > 0) return;
    this.bytes = NOTHING;
    this.#lastTaken = 0;
    this.#from = 0;
    this.#to = 0;
  }

  #closePiece(): void {
    if (this.#to === this.#from) return;
    this.#pieces.push(this.bytes.subarray(this.#from, this.#to));
    this.#piecesBytes += this.#to - this.#from;
    this.#from = this.#to;
  }

  /**
   * Allocates a new buffer. Unless the pending data is large, it is copied over so that the output of one event loop
   * turn stays contiguous.
   */
  #renew(count: number): void {
    const waiting = this.#to - this.#from;
    const isMoved = waiting <= BUFFER_BYTES.max / 4;
    if (!isMoved) this.#closePiece();
    const wanted = Math.max(2 * waiting, this.#lastTaken * TURNS_IN_BUFFER, BUFFER_BYTES.min);
    const renewed = Buffer.allocUnsafeSlow(Math.max(Math.min(wanted, BUFFER_BYTES.max), waiting + count));
    this.#to = isMoved ? this.bytes.copy(renewed, 0, this.#from, this.#to) : 0;
    this.#from = 0;
    this.bytes = renewed;
  }
}
