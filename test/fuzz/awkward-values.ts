/** Seeded generators of legal edge-case values, shared by the fuzzers for running nodes and routers. */
import { randomBelow, SeededRandom } from '../../src/base/random.ts';
import { budget, TEST_SEED } from '../budget.ts';

/** Names that every JavaScript object inherits, or that have a special meaning on one. */
export const PROPERTY_NAMES: readonly string[] = [
  '__proto__',
  'constructor',
  'prototype',
  'toString',
  'valueOf',
  'hasOwnProperty',
  '__defineGetter__',
  'toJSON',
  'then',
  'length',
];

export const STRINGS: readonly string[] = [
  ...PROPERTY_NAMES,
  ...[
    '',
    ' ',
    '\0',
    'a\0b',
    '\n',
    'a\r\nb: c',
    '\t',
    '\x7f',
    '\x1b[2J\x1b[31m',
    '\x9b31m',
    '\u2028',
    '\u202e',
    '\ufeff',
  ],
  ...['\ud800', 'a\udfff', '\udc00\ud800', '\uffff', '\ufffd', 'é', 'e\u0301', 'ÿ', 'İ', '日本語', '😀'],
  ...[
    '%',
    '%00',
    '%zz',
    '%c0%af',
    '%ed%a0%80',
    '%s%n',
    '.',
    '..',
    '../..',
    '/',
    '//',
    '\\',
    '?',
    '#',
    '*',
    '(',
    '[a-',
    '(a+)+$',
  ],
  ...['"', "'", '`', '$(x)', '$&', '<script>', '{}', '[]', ',', ':', ';', '=', '--help', '[::1]:0'],
  ...['null', 'undefined', 'true', 'NaN', 'Infinity', '-0', '-1', '0x10', '1e400', '18446744073709551616'],
];

/** Lengths at and around common limits. */
const LENGTHS: readonly number[] = [
  127, 128, 255, 256, 1_023, 1_025, 4_096, 16_385, 65_535, 65_536, 1_048_577, 4_194_305,
];
const DEPTHS: readonly number[] = [1, 2, 3, 8, 31, 33, 63, 65, 127, 129, 1_000, 5_000, 20_000, 100_000];

/** Small values, and the neighbors of every power of two that bounds an integer type. */
export const INTEGERS: readonly bigint[] = [
  ...[0n, 1n, -1n, 2n, 1_000n],
  ...[7n, 8n, 16n, 31n, 32n, 53n, 63n, 64n].flatMap((bits) =>
    [-1n, 0n, 1n].flatMap((step) => [2n ** bits + step, -(2n ** bits) + step]),
  ),
];

const FLOATS: readonly number[] = [-0, 0.5, -1.5, 1e21, 1e308, 5e-324, Number.NaN, Infinity, -Infinity];

export type Header = readonly [name: string, value: string];

/** Repeated, contradictory and unusual headers. None changes where an HTTP/1.1 body ends. */
export const HEADER_SETS: readonly (readonly Header[])[] = [
  ...PROPERTY_NAMES.map((name): Header[] => [[name, '1']]),
  ...PROPERTY_NAMES.map((name): Header[] => repeated(name, '1', '2')),
  repeated('host', 'a.invalid', 'b.invalid'),
  repeated('authorization', 'Basic', 'Bearer x'),
  repeated('content-type', 'application/json', 'text/plain; charset=utf-16'),
  repeated('accept', '*/*;q=x', 'application/openmetrics-text; version=9'),
  repeated('connection', 'keep-alive', 'close'),
  repeated('cookie', '=', 'a=%; __proto__=1'),
  repeated('origin', 'null', 'http://['),
  repeated('x-forwarded-for', 'unknown', '::1, ,'),
  [['authorization', 'Basic ====']],
  [['connection', 'host, constructor, __proto__']],
  [['trailer', 'x']],
  [['te', 'trailers, gzip']],
  [['upgrade', 'h2c']],
  [['expect', '100-continue']],
  [['content-encoding', 'gzip']],
  [['accept-encoding', 'identity;q=0']],
  [['range', 'bytes=-18446744073709551616']],
  [['traceparent', '00-0-0-0']],
  [['x-empty', '']],
  [['x-latin', 'ÿ\x80']],
  [['x-long', 'v'.repeat(7_000)]],
  Array.from({ length: 150 }, (_, at): Header => [`x-${at}`, '1']),
];

/**
 * Headers that contradict each other or the body about its length. A server may reject them or close the connection.
 */
export const FRAMING_HEADER_SETS: readonly (readonly Header[])[] = [
  repeated('content-length', '0', '1'),
  repeated('transfer-encoding', 'chunked', 'identity'),
  [['content-length', '-1']],
  [['content-length', '18446744073709551616']],
  [
    ['content-length', '1'],
    ['transfer-encoding', 'chunked'],
  ],
];

function repeated(name: string, ...values: readonly string[]): Header[] {
  return values.map((value) => [name, value]);
}

export class AwkwardValues {
  readonly random: SeededRandom;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
  }

  /** Returns an integer in [0, bound). */
  below(bound: number): number {
    return randomBelow(this.random, bound);
  }

  chance(probability: number): boolean {
    return this.random.next() < probability;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T;
  }

  /** Returns a string of at most `lengthMax` UTF-16 code units. About one in twenty is long. */
  string(lengthMax = 65_536): string {
    if (this.chance(0.05)) return ''.padEnd(this.length(lengthMax), this.pick(STRINGS) || 'x');
    const text = this.chance(0.75) ? this.pick(STRINGS) : this.pick(STRINGS) + this.pick(STRINGS);
    return text.slice(0, lengthMax);
  }

  /** Returns bytes that are often not valid UTF-8. */
  bytes(lengthMax = 65_536): Buffer {
    if (this.chance(0.6)) return Buffer.from(this.string(lengthMax)).subarray(0, lengthMax);
    if (this.chance(0.1)) return Buffer.alloc(this.length(lengthMax), this.pick([0x00, 0x80, 0xff]));
    const length = Math.min(1 + this.below(8), lengthMax);
    return Buffer.from(Array.from({ length }, () => this.pick([0x00, 0xff, 0xc0, this.below(256)])));
  }

  /** Returns a length that is near a common limit and at most `lengthMax`. */
  length(lengthMax: number): number {
    return this.pick([...LENGTHS.filter((length) => length < lengthMax), lengthMax]);
  }

  /**
   * Returns an integer that may exceed the 64-bit range by one. Use `BigInt.asIntN` or `BigInt.asUintN` to narrow it to
   * a type.
   */
  integer(): bigint {
    return this.pick(INTEGERS);
  }

  /** Returns a number, which may be a fraction, NaN or infinite. */
  number(): number {
    return this.chance(0.7) ? Number(this.integer()) : this.pick(FLOATS);
  }

  /** Returns a nesting depth of at most `depthMax`. */
  depth(depthMax = 100_000): number {
    return this.pick([...DEPTHS.filter((depth) => depth < depthMax), depthMax]);
  }

  /**
   * Returns a JSON value of any type. The result is text because `JSON.stringify` cannot produce deep nesting,
   * duplicate names or 64-bit integers.
   */
  json(): string {
    const text = (): string => JSON.stringify(this.string(1_025));
    return this.pick([
      text,
      () => String(this.integer()),
      () => this.pick(['null', 'true', '{}', '[]', '[null]', '-0', '0.5', '1e400']),
      () => `{${text()}:${text()},"a":1,"a":[]}`,
      () => `{"${this.pick(PROPERTY_NAMES)}":${this.pick(['null', '1', '{"length":1e9}'])}}`,
      () => nested('[', '', ']', this.depth()),
      () => nested('{"a":', '1', '}', this.depth(20_000)),
    ])();
  }

  /** Returns one to three entries of `HEADER_SETS`, and sometimes one of `names` with edge-case values. */
  headers(names: readonly string[] = []): Header[] {
    const headers = Array.from({ length: 1 + this.below(3) }, () => this.pick(HEADER_SETS)).flat();
    if (names.length === 0 || this.chance(0.5)) return headers;
    const values = Array.from({ length: 1 + this.below(2) }, () => this.headerValue());
    return [...headers, ...repeated(this.pick(names), ...values)];
  }

  /** Returns a string with only the characters that HTTP allows in a field value. Send it as Latin-1. */
  headerValue(): string {
    const text = this.chance(0.3) ? String(this.integer()) : this.string(1_025);
    return text.replaceAll(/[^\x20-\x7e\x80-\xff]/g, '?').trim();
  }
}

/** Wraps `inner` in `open` and `close`, `depth` times. */
export function nested(open: string, inner: string, close: string, depth: number): string {
  return open.repeat(depth) + inner + close.repeat(depth);
}

/**
 * Yields the seeds for a fuzzer: `fixed`, and the seed of the test run. A long run continues with consecutive seeds
 * until FUNKNODE_FUZZ_SECONDS (default 60) have passed.
 */
export function* fuzzSeeds(fixed: readonly number[]): Generator<number> {
  yield* new Set([...fixed, TEST_SEED]);
  const endsAt = performance.now() + fuzzSeconds() * 1_000;
  for (let seed = TEST_SEED + 1; performance.now() < endsAt; seed++) yield seed;
}

/** Returns the duration of a long run in seconds, for use in test timeouts. */
export function fuzzSeconds(): number {
  return budget({ full: 0, long: Number(process.env['FUNKNODE_FUZZ_SECONDS'] ?? 60) });
}
