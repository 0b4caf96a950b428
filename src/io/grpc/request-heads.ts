/** Decodes a connection's header blocks. Clients send the same block for many calls, so decoded blocks are cached. */
import { HpackDecoder } from './http2/hpack-decoder.ts';
import { OVERSIZED_HEAD, readRequestHead, type RequestHead } from './request-head.ts';

interface KnownBlock {
  /** One character per byte. A `Buffer` would keep a whole slab of the buffer pool alive. */
  readonly block: string;
  /** The version of the decoder's table when the block was decoded. The block's meaning depends on the table. */
  readonly version: number;
  readonly head: RequestHead | undefined;
}

/** The cache is small because a client alternates between only a few methods. */
const KNOWN_BLOCKS = 4;
const KNOWN_BLOCK_BYTES_MAX = 256;

export class RequestHeads {
  readonly #decoder: HpackDecoder;
  readonly #known: KnownBlock[] = [];
  #oldest = 0;

  constructor(headerBytesMax: number) {
    this.#decoder = new HpackDecoder(headerBytesMax);
  }

  /** Returns undefined for a malformed request. Throws the same errors as {@link HpackDecoder.decode}. */
  read(bytes: Buffer, from: number, to: number): RequestHead | undefined {
    for (const known of this.#known)
      if (known.version === this.#decoder.version && isSame(known.block, bytes, from, to)) return known.head;
    const { version } = this.#decoder;
    const fields = this.#decoder.decode(bytes, from, to);
    if (this.#decoder.isTruncated) return OVERSIZED_HEAD;
    const head = readRequestHead(fields);
    if (this.#decoder.version === version && to - from <= KNOWN_BLOCK_BYTES_MAX) {
      this.#known[this.#oldest] = { block: bytes.toString('latin1', from, to), version, head };
      this.#oldest = (this.#oldest + 1) % KNOWN_BLOCKS;
    }
    return head;
  }

  /** Decodes a block only to keep the table in sync. This is used for trailers, and for headers of closed streams. */
  skip(bytes: Buffer, from: number, to: number): void {
    this.#decoder.decode(bytes, from, to);
  }
}

/** Compares the bytes in JavaScript, because blocks are only about ten bytes long and a native call would be slower. */
function isSame(block: string, bytes: Buffer, from: number, to: number): boolean {
  if (block.length !== to - from) return false;
  for (let i = 0; i < block.length; i++) if (block.charCodeAt(i) !== bytes[from + i]) return false;
  return true;
}
