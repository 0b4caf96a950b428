/** Decodes the header blocks of a connection. Clients send the same block for call after call: it is decoded once. */
import { HpackDecoder } from './http2/hpack-decoder.ts';
import { readRequestHead, type RequestHead } from './request-head.ts';

interface KnownBlock {
  readonly block: Buffer;
  /** Of the decoder's table, which gives the block its meaning. */
  readonly version: number;
  readonly head: RequestHead | undefined;
}

/** A client alternates between a few methods. */
const KNOWN_BLOCKS = 4;
const KNOWN_BLOCK_BYTES_MAX = 256;

export class RequestHeads {
  readonly #decoder: HpackDecoder;
  readonly #known: KnownBlock[] = [];
  #oldest = 0;

  constructor(headerBytesMax: number) {
    this.#decoder = new HpackDecoder(headerBytesMax);
  }

  /** Undefined for a malformed request. Throws what {@link HpackDecoder.decode} throws. */
  read(bytes: Buffer, from: number, to: number): RequestHead | undefined {
    for (const known of this.#known)
      if (known.version === this.#decoder.version && isSame(known.block, bytes, from, to)) return known.head;
    const { version } = this.#decoder;
    const head = readRequestHead(this.#decoder.decode(bytes, from, to));
    if (this.#decoder.version === version && to - from <= KNOWN_BLOCK_BYTES_MAX) {
      this.#known[this.#oldest] = { block: Buffer.from(bytes.subarray(from, to)), version, head };
      this.#oldest = (this.#oldest + 1) % KNOWN_BLOCKS;
    }
    return head;
  }

  /** Trailers, and headers of streams that are closed: they count for the table only. */
  skip(bytes: Buffer, from: number, to: number): void {
    this.#decoder.decode(bytes, from, to);
  }
}

/** Blocks are some ten bytes long: a call into the platform would cost more. */
function isSame(block: Buffer, bytes: Buffer, from: number, to: number): boolean {
  if (block.length !== to - from) return false;
  for (let i = 0; i < block.length; i++) if (block[i] !== bytes[from + i]) return false;
  return true;
}
