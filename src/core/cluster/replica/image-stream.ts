/** Produces and consumes images of the replicated state in parts (raft.md 10.5). */
import { assert } from '../../../base/assert.ts';
import { ByteWriter, EMPTY_BYTES } from '../../../base/bytes.ts';
import type { DecodeError } from '../../../base/errors.ts';
import { IncomingBytes } from '../../../base/incoming-bytes.ts';
import type { Steps } from '../../../base/steps.ts';
import { type OpenImage, type ReadImage, readImage } from './replicated-state.ts';

/** The number of keys, or KiB of values, per step, and the number of steps that one read may take. */
const STEP_MAX = 256;
const STEPS_PER_READ = 16;
/** An image is outdated once this much data, and more than its own size, has been overwritten or deleted. */
const OUTDATED_BYTES: number = 256 * 1024 * 1024;
/** A reader should advance this many times faster than the store is written to, after an initial allowance. */
const PACE_FACTOR = 8;
const PACE_ALLOWANCE_BYTES: number = 8 * 1024 * 1024;

/** Serializes an image from the live store, only as far as it is read. It must be closed. */
export class ImageStream {
  readonly #image: OpenImage;
  readonly #partBytes: number;
  /** The bytes that have been produced, starting at offset `#outAt`. */
  #out: ByteWriter = new ByteWriter();
  #outAt = 0;
  #steps: Steps<void>;
  #release: (() => void) | undefined;

  constructor(image: OpenImage, partBytes: number) {
    this.#image = image;
    this.#partBytes = partBytes;
    this.#steps = image.write(this.#out, STEP_MAX);
    this.#release = image.hold();
  }

  get length(): number {
    return this.#image.size;
  }

  /** Whether the store has changed so much that the old versions that this image needs take too much memory. */
  get isOutdated(): boolean {
    return this.#image.supersededSince() > Math.max(OUTDATED_BYTES, this.length);
  }

  /** Returns true if a reader at `offset` should hurry, because old versions and the log pile up until then. */
  isBehind(offset: number): boolean {
    return (this.#image.writtenSince() - PACE_ALLOWANCE_BYTES) * PACE_FACTOR > offset;
  }

  /**
   * Returns a copy of up to `count` parts at `offset`, which must be below the length. Each part takes a few
   * milliseconds. It returns no bytes if that was not enough to get to the offset, and must then be repeated.
   */
  read(offset: number, count = 1): Uint8Array {
    assert(this.#release !== undefined, 'a closed image must not be read');
    if (offset < this.#outAt) {
      this.#out = new ByteWriter();
      this.#outAt = 0;
      this.#steps = this.#image.write(this.#out, STEP_MAX);
    }
    const out = this.#out;
    for (let steps = 0; ; steps++) {
      const skipped = Math.min(offset - this.#outAt, out.size);
      out.discard(skipped);
      this.#outAt += skipped;
      if (steps === count * STEPS_PER_READ || out.size >= count * this.#partBytes) break;
      if (this.#steps.next().done !== true) continue;
      assert(this.#outAt + out.size === this.length, 'an image must have the size that was measured');
    }
    return this.#outAt === offset ? out.copyOfStart(count * this.#partBytes) : EMPTY_BYTES;
  }

  /** All parts in order. */
  get parts(): Iterable<Uint8Array> {
    return this.#eachPart();
  }

  *#eachPart(): Generator<Uint8Array> {
    for (let offset = 0; offset < this.length;) {
      const part = this.read(offset);
      offset += part.length;
      yield part;
    }
  }

  close(): void {
    this.#release?.();
    this.#release = undefined;
  }
}

/** Decodes an image as its parts arrive. */
export class ImageDecoder {
  readonly #input: IncomingBytes;
  readonly #steps: Steps<ReadImage | DecodeError>;
  #offset = 0;
  #result: ReadImage | DecodeError | undefined;

  /** If `keepsKeys` is false, the decoder only checks that the image is readable. */
  constructor(size: number, keepsKeys = true) {
    this.#input = new IncomingBytes(size);
    this.#steps = readImage(this.#input, keepsKeys);
  }

  /** The number of bytes that have arrived. */
  get offset(): number {
    return this.#offset;
  }

  /** The outcome, once all parts have arrived. */
  get result(): ReadImage | DecodeError | undefined {
    return this.#offset >= this.#input.size ? this.#result : undefined;
  }

  push(part: Uint8Array): void {
    this.#offset += part.length;
    if (this.#result !== undefined) return;
    this.#input.push(part);
    while (this.#result === undefined && !this.#input.isWaiting) this.#result = this.#steps.next().value ?? undefined;
  }
}
