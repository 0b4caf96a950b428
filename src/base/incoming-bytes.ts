/** Lets a decoder that is written as a generator read input that arrives in parts, without holding all of it. */
import { ByteReader, EMPTY_BYTES } from './bytes.ts';
import { DecodeError } from './errors.ts';
import type { Steps } from './steps.ts';

/** No single read needs this much input, so one that still fails has met malformed data. */
const READ_BYTES_MAX: number = 512 * 1024 * 1024;

export class IncomingBytes {
  readonly size: number;
  #buffer: Uint8Array;
  /** The bytes that have arrived and have not been discarded yet. */
  #window: Uint8Array;
  #windowAt = 0;
  #reader: ByteReader;
  #isWaiting = false;

  /** `input` is either the whole input, or the size of the input that {@link push} will supply. */
  constructor(input: Uint8Array | number) {
    this.size = typeof input === 'number' ? input : input.length;
    this.#buffer = EMPTY_BYTES;
    this.#window = typeof input === 'number' ? EMPTY_BYTES : input;
    this.#reader = new ByteReader(this.#window);
  }

  /** The number of bytes that have been read. */
  get at(): number {
    return this.#windowAt + this.#reader.at;
  }

  /** Whether the last read needs more input. */
  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  /** Appends a copy of the next part. Views that earlier reads have returned become invalid. */
  push(part: Uint8Array): void {
    const unread = this.#window.subarray(this.#reader.at);
    const length = unread.length + part.length;
    const mustGrow = length > this.#buffer.length;
    if (mustGrow) this.#buffer = new Uint8Array(2 * length);
    if (mustGrow || this.#reader.at > 0) this.#buffer.set(unread);
    this.#buffer.set(part, unread.length);
    this.#windowAt = this.at;
    this.#window = this.#buffer.subarray(0, length);
    this.#reader = new ByteReader(this.#window);
    this.#isWaiting = false;
  }

  /**
   * Returns the result of `read`, which must have no side effects. If it fails before all input has arrived, nothing is
   * consumed and the result is undefined. Otherwise its {@link DecodeError} is thrown.
   */
  tryRead<T>(read: (reader: ByteReader) => T): T | undefined {
    const { at } = this.#reader;
    try {
      return read(this.#reader);
    } catch (error) {
      const { length } = this.#window;
      const isFinal = this.#windowAt + length >= this.size || length - at > READ_BYTES_MAX;
      if (!(error instanceof DecodeError) || isFinal) throw error;
      this.#reader = new ByteReader(this.#window, at);
      this.#isWaiting = true;
      return undefined;
    }
  }

  /** Like {@link tryRead}, but yields until the input has arrived. */
  *read<T>(read: (reader: ByteReader) => T): Steps<T> {
    for (;;) {
      const result = this.tryRead(read);
      if (!this.#isWaiting) return result as T;
      yield;
    }
  }
}
