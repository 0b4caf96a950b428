/** Bytes that wait to be written to a connection: small frames lie side by side in one buffer, large payloads are not copied. */

/** A buffer is made for some turns of the event loop of the size of the last one. */
const BUFFER_BYTES = { min: 1_024, max: 65_536 } as const;
const TURNS_IN_BUFFER = 8;
const NOTHING: Buffer = Buffer.alloc(0);

export class OutputBuffer {
  /** Where {@link reserve} gives room. */
  bytes: Buffer = NOTHING;
  readonly #onFilled: () => void;
  /** Of `bytes`, what has been written and not been taken. */
  #from = 0;
  #to = 0;
  #pieces: Uint8Array[] = [];
  #piecesBytes = 0;
  #lastTaken = 0;

  /** `onFilled` is called when the first bytes come after {@link take}. */
  constructor(onFilled: () => void) {
    this.#onFilled = onFilled;
  }

  get size(): number {
    return this.#piecesBytes + this.#to - this.#from;
  }

  /** The index in `bytes` from which on the caller writes `count` bytes at once. */
  reserve(count: number): number {
    if (this.size === 0) this.#onFilled();
    if (this.#to + count > this.bytes.length) this.#renew(count);
    const at = this.#to;
    this.#to += count;
    return at;
  }

  /** Appends memory that nobody changes any more. */
  share(bytes: Uint8Array): void {
    if (this.size === 0) this.#onFilled();
    this.#closePiece();
    this.#pieces.push(bytes);
    this.#piecesBytes += bytes.length;
  }

  /** All that waits, in order. */
  take(): Uint8Array[] {
    this.#closePiece();
    const pieces = this.#pieces;
    this.#lastTaken = this.#piecesBytes;
    this.#pieces = [];
    this.#piecesBytes = 0;
    return pieces;
  }

  /** Gives back memory that a silent connection does not need. */
  release(): void {
    if (this.size > 0) return;
    this.bytes = NOTHING;
    this.#from = 0;
    this.#to = 0;
  }

  #closePiece(): void {
    if (this.#to === this.#from) return;
    this.#pieces.push(this.bytes.subarray(this.#from, this.#to));
    this.#piecesBytes += this.#to - this.#from;
    this.#from = this.#to;
  }

  /** What waits in the full buffer moves along, so that one turn is one piece, unless it is much. */
  #renew(count: number): void {
    const waiting = this.#to - this.#from;
    const isMoved = waiting <= BUFFER_BYTES.max / 4;
    if (!isMoved) this.#closePiece();
    const wanted = Math.max((waiting + this.#lastTaken) * TURNS_IN_BUFFER, BUFFER_BYTES.min);
    const renewed = Buffer.allocUnsafeSlow(Math.max(Math.min(wanted, BUFFER_BYTES.max), waiting + count));
    this.#to = isMoved ? this.bytes.copy(renewed, 0, this.#from, this.#to) : 0;
    this.#from = 0;
    this.bytes = renewed;
  }
}
