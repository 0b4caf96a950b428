/** Decodes Huffman-coded header strings (RFC 7541 5.2 and appendix B), four bits at a time. */
import { once } from '../../../base/once.ts';

/**
 * The symbols in hexadecimal, grouped by code length in bits. The code is canonical, so the lengths fully determine it.
 */
const SYMBOLS: readonly (readonly [bits: number, symbols: string])[] = [
  [5, '30 31 32 61 63 65 69 6f 73 74'],
  [6, '20 25 2d 2e 2f 33 34 35 36 37 38 39 3d 41 5f 62 64 66 67 68 6c 6d 6e 70 72 75'],
  [7, '3a 42 43 44 45 46 47 48 49 4a 4b 4c 4d 4e 4f 50 51 52 53 54 55 56 57 59 6a 6b 71 76 77 78 79 7a'],
  [8, '26 2a 2c 3b 58 5a'],
  [10, '21 22 28 29 3f'],
  [11, '27 2b 7c'],
  [12, '23 3e'],
  [13, '00 24 40 5b 5d 7e'],
  [14, '5e 7d'],
  [15, '3c 60 7b'],
  [19, '5c c3 d0'],
  [20, '80 82 83 a2 b8 c2 e0 e2'],
  [21, '99 a1 a7 ac b0 b1 b3 d1 d8 d9 e3 e5 e6'],
  [22, '81 84 85 86 88 92 9a 9c a0 a3 a4 a9 aa ad b2 b5 b9 ba bb bd be c4 c6 e4 e8 e9'],
  [23, '01 87 89 8a 8b 8c 8d 8f 93 95 96 97 98 9b 9d 9e a5 a6 a8 ae af b4 b6 b7 bc bf c5 e7 ef'],
  [24, '09 8e 90 91 94 9f ab ce d7 e1 ec ed'],
  [25, 'c7 cf ea eb'],
  [26, 'c0 c1 c8 c9 ca cd d2 d5 da db ee f0 f2 f3 ff'],
  [27, 'cb cc d3 d4 d6 dd de df f1 f4 f5 f6 f7 f8 fa fb fc fd fe'],
  [28, '02 03 04 05 06 07 08 0b 0c 0e 0f 10 11 12 13 14 15 17 18 19 1a 1b 1c 1d 1e 1f 7f dc f9'],
  [30, '0a 0d 16 100'],
];
/**
 * The EOS symbol, which never appears in a string. A prefix of its code is used as padding, but the complete code is a
 * decoding error.
 */
const END_OF_STRING = 0x100;
const SHORTEST_CODE_BITS = 5;
const PADDING_BITS_MAX = 7;

/**
 * The bit layout of a transition table entry. An entry holds the next node, a flag for whether a symbol was decoded,
 * and the symbol itself.
 */
const EMITS = 0x100;
const FAILS = 0x200;
const SYMBOL_SHIFT = 16;

interface Codes {
  /** The transition table, indexed by the tree node times 16 plus the next four bits. */
  readonly steps: Uint32Array;
  /** A flag for each tree node, set to 1 if a string may end at that node. */
  readonly ends: Uint8Array;
}

const loadCodes: () => Codes = once(buildCodes);

/** Decodes a string with one character per byte. Returns undefined if the bits are not a valid Huffman encoding. */
export function decodeHuffman(bytes: Buffer, from: number, to: number): string | undefined {
  const { steps, ends } = loadCodes();
  const text = Buffer.allocUnsafe(Math.ceil(((to - from) * 8) / SHORTEST_CODE_BITS));
  let size = 0;
  let node = 0;
  for (let at = from; at < to; at++) {
    const byte = bytes[at] as number;
    const high = steps[node * 16 + (byte >>> 4)] as number;
    if ((high & EMITS) !== 0) text[size++] = high >>> SYMBOL_SHIFT;
    const low = steps[(high & 0xff) * 16 + (byte & 15)] as number;
    if ((low & EMITS) !== 0) text[size++] = low >>> SYMBOL_SHIFT;
    if (((high | low) & FAILS) !== 0) return undefined;
    node = low & 0xff;
  }
  return ends[node] === 1 ? text.toString('latin1', 0, size) : undefined;
}

function buildCodes(): Codes {
  const children = buildTree();
  const steps = new Uint32Array(children.length * 8);
  for (let node = 0; node < children.length / 2; node++)
    for (let bits = 0; bits < 16; bits++) steps[node * 16 + bits] = stepFrom(children, node, bits);
  const ends = new Uint8Array(children.length / 2);
  for (let node = 0, depth = 0; depth <= PADDING_BITS_MAX; depth++) {
    ends[node] = 1;
    node = children[node * 2 + 1] as number;
  }
  return { steps, ends };
}

/**
 * Returns the two children of each inner node. A child is either another inner node or the bitwise complement of a
 * symbol.
 */
function buildTree(): Int32Array {
  const children = new Int32Array(END_OF_STRING * 2);
  let nodes = 1;
  let code = 0;
  let length = 0;
  for (const [bits, symbols] of SYMBOLS) {
    code *= 2 ** (bits - length);
    length = bits;
    for (const symbol of symbols.split(' ')) {
      let node = 0;
      for (let bit = bits - 1; bit > 0; bit--) {
        const branch = node * 2 + ((code >>> bit) & 1);
        if (children[branch] === 0) children[branch] = nodes++;
        node = children[branch] as number;
      }
      children[node * 2 + (code & 1)] = ~Number.parseInt(symbol, 16);
      code += 1;
    }
  }
  return children;
}

/**
 * Computes one entry of the transition table. Four bits decode to at most one symbol, because the shortest code has
 * five bits.
 */
function stepFrom(children: Int32Array, from: number, bits: number): number {
  let node = from;
  let result = 0;
  for (let bit = 3; bit >= 0; bit--) {
    const child = children[node * 2 + ((bits >>> bit) & 1)] as number;
    if (~child === END_OF_STRING) return FAILS;
    if (child < 0) result = EMITS | (~child << SYMBOL_SHIFT);
    node = Math.max(0, child);
  }
  return result | node;
}
