/**
 * What an HTTP/2 endpoint may expect from its peer, according to RFC 9113 and RFC 7541. It shares no code or constants
 * with the implementation that it checks.
 */
import assert from 'node:assert/strict';
import { type Random, randomBelow } from '../../../src/base/random.ts';
import { type Frame, frame, numbers } from './frame-client.ts';

export const WINDOW_MAX: number = 2 ** 31 - 1;
const TYPES = 'data headers priority rstStream settings pushPromise ping goaway windowUpdate continuation'.split(' ');
const HEADER_TABLE_SIZE = 1;
const INITIAL_WINDOW_SIZE = 4;
const MAX_FRAME_SIZE = 5;
const WINDOWS = [0, 1, 100, 16_384, 65_535, 65_536, 300_000, 4 * 2 ** 20, WINDOW_MAX];
/** Valid values for each setting, apart from the initial window size. The last identifier is not assigned. */
const SETTING_VALUES: readonly (readonly [number, readonly number[]])[] = [
  [HEADER_TABLE_SIZE, [0, 50, 103, 104, 1_000, 4_096, 65_536]],
  [2, [0]],
  [3, [1, 100]],
  [MAX_FRAME_SIZE, [16_384, 16_385, 2 ** 24 - 1]],
  [6, [8_192, 2 ** 32 - 1]],
  [0xf00d, [0, 2 ** 32 - 1]],
];

type Setting = readonly [id: number, value: number];
type Field = readonly [name: string, value: string];

export function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[randomBelow(random, choices.length)] as T;
}

export class PeerModel {
  /** The space in the connection's window. */
  window = 65_535;
  /** For each stream that is not closed, the increments that were sent minus the data that was received. */
  readonly credits: Map<number, number> = new Map();
  readonly #random: Random;
  readonly #acknowledged: Map<number, number> = new Map([
    [HEADER_TABLE_SIZE, 4_096],
    [INITIAL_WINDOW_SIZE, 65_535],
    [MAX_FRAME_SIZE, 16_384],
  ]);
  readonly #unacknowledged: (readonly Setting[])[] = [];
  #received: Buffer = Buffer.alloc(0);
  /** The dynamic table, newest entry first. */
  readonly #table: Field[] = [];
  #tableSize = 4_096;
  /** The smallest table size that was acknowledged since the last field block. */
  #tableLimit = 4_096;

  constructor(random: Random) {
    this.#random = random;
  }

  get isSynchronized(): boolean {
    return this.#unacknowledged.length === 0;
  }

  /** Returns a valid SETTINGS frame with several values, among which the same setting can occur more than once. */
  randomSettings(): Buffer {
    const random = this.#random;
    const windowMax = WINDOW_MAX - Math.max(0, ...this.credits.values());
    const settings = Array.from({ length: randomBelow(random, 5) }, (): Setting => {
      if (random.next() < 0.6) return [INITIAL_WINDOW_SIZE, Math.min(pick(random, WINDOWS), windowMax)];
      const [id, values] = pick(random, SETTING_VALUES);
      return [id, pick(random, values)];
    });
    this.#unacknowledged.push(settings);
    const encoded = settings.map(([id, value]) => Buffer.concat([numbers(id).subarray(2), numbers(value)]));
    return frame('settings', 0, 0, Buffer.concat(encoded));
  }

  /** Returns a WINDOW_UPDATE frame for up to `wanted` bytes, or nothing if the window is already at its maximum. */
  windowUpdate(id: number, wanted: number): Buffer {
    const pending = this.#unacknowledged.flat().filter(([name]) => name === INITIAL_WINDOW_SIZE);
    const initial = Math.max(this.#setting(INITIAL_WINDOW_SIZE), ...pending.map(([, value]) => value));
    const credit = this.credits.get(id);
    const increment = Math.min(wanted, WINDOW_MAX - (id === 0 ? this.window : initial + (credit ?? 0)));
    if (increment <= 0) return Buffer.alloc(0);
    if (id === 0) this.window += increment;
    else if (credit !== undefined) this.credits.set(id, credit + increment);
    return frame('windowUpdate', 0, id, numbers(increment));
  }

  /** Checks the sizes, windows and acknowledgements of the frames that these bytes complete, and yields each frame. */
  *receive(bytes: Uint8Array): Generator<Frame> {
    this.#received = Buffer.concat([this.#received, bytes]);
    while (this.#received.length >= 9) {
      const head = this.#received;
      const length = head.readUIntBE(0, 3);
      assert.ok(length <= this.#setting(MAX_FRAME_SIZE), `a frame of ${length} bytes exceeds MAX_FRAME_SIZE`);
      if (head.length < 9 + length) return;
      this.#received = head.subarray(9 + length);
      const type = TYPES[head.readUInt8(3)] ?? assert.fail('a frame has an unknown type');
      const next = { type, flags: head.readUInt8(4), id: head.readUInt32BE(5), payload: head.subarray(9, 9 + length) };
      if (type === 'data') this.#onData(next);
      if (type === 'settings' && next.flags === 1) this.#onAcknowledgement(next);
      yield next;
    }
  }

  /** Decodes a field block. The only static entry and string encoding that it knows are the ones that funknode uses. */
  decodeFields(block: Buffer): Map<string, string> {
    let at = 0;
    const integer = (prefixBits: number): number => {
      let value = block.readUInt8(at++) % 2 ** prefixBits;
      for (let more = value === 2 ** prefixBits - 1, shift = 0; more; shift += 7) {
        more = block.readUInt8(at) >= 128;
        value += (block.readUInt8(at++) % 128) * 2 ** shift;
      }
      return value;
    };
    const text = (): string => {
      const length = integer(7);
      at += length;
      return block.toString('latin1', at - length, at);
    };
    if (block.readUInt8(0) >> 5 === 1) this.#tableSize = integer(5);
    assert.ok(this.#tableSize <= this.#tableLimit, 'a field block does not confirm the smaller header table');
    this.#tableLimit = this.#setting(HEADER_TABLE_SIZE);
    const fields = new Map<string, string>();
    for (this.#evict(); at < block.length; this.#evict()) {
      const first = block.readUInt8(at);
      const index = integer(first >= 128 ? 7 : first >= 64 ? 6 : 4);
      const known: Field | undefined = index === 8 ? [':status', '200'] : this.#table[index - 62];
      const field: Field = index === 0 ? [text(), text()] : (known ?? assert.fail(`there is no entry ${index}`));
      if (first >> 6 === 1) this.#table.unshift(field);
      fields.set(...field);
    }
    return fields;
  }

  #evict(): void {
    while (this.#table.reduce((sum, [name, value]) => sum + name.length + value.length + 32, 0) > this.#tableSize)
      this.#table.pop();
  }

  #setting(id: number): number {
    return this.#acknowledged.get(id) ?? assert.fail();
  }

  /** New settings apply from their acknowledgement, as they do for nghttp2. */
  #onAcknowledgement({ id, payload }: Frame): void {
    assert.deepEqual([id, payload.length], [0, 0]);
    for (const [name, value] of this.#unacknowledged.shift() ?? assert.fail('an acknowledgement without settings')) {
      this.#acknowledged.set(name, value);
      if (name === HEADER_TABLE_SIZE) this.#tableLimit = Math.min(this.#tableLimit, value);
    }
  }

  #onData({ id, flags, payload: { length } }: Frame): void {
    assert.ok(length > 0 || flags === 1, `stream ${id} has an empty DATA frame`);
    this.window -= length;
    assert.ok(this.window >= 0, `stream ${id} exceeds the connection's window`);
    const credit = this.credits.get(id);
    if (credit === undefined) return;
    this.credits.set(id, credit - length);
    const window = this.#setting(INITIAL_WINDOW_SIZE) + credit;
    assert.ok(length <= window, `stream ${id} has ${length} bytes of data, but a window of ${window}`);
  }
}
