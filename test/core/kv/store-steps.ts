/** Generates seeded random etcd requests on a few keys, to compare the store with its model and with a real etcd. */
import { compareBytes, EMPTY_BYTES } from '../../../src/base/bytes.ts';
import { type Random, randomBelow } from '../../../src/base/random.ts';
import type { WatchRequest } from '../../../src/model/kv/store-request.ts';
import {
  type LeaseId,
  NO_LEASE,
  type StoreCompare,
  type StoreOperation,
  type StoreQuery,
} from '../../../src/model/kv/kv.ts';
import type { KvItem } from '../../../src/wire/kv/batch.ts';

export type StoreStep =
  | Extract<KvItem, { kind: 'store' | 'compact' | 'grantLease' | 'revokeLease' }>
  | { readonly kind: 'read'; readonly query: StoreQuery }
  | { readonly kind: 'watch'; readonly request: WatchRequest };

const KEYS: readonly string[] = ['a', 'a\0', 'ab', 'b', 'b/1', 'b/2', 'c', '\xfe', '\xff', '\xff\xff'];
const WITHOUT_END: Uint8Array = Uint8Array.of(0);
const LEASES: readonly LeaseId[] = ['1', '2', '3', '7587862094564562945', '-5'];
const DEPTH_MAX = 2;

export class StoreSteps {
  readonly #random: Random;
  #revision = 1;
  #compacted = 1;
  #count = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** `revision` and `compacted` describe the store's current state, so that most steps request revisions that exist. */
  next(revision: number, compacted: number): StoreStep {
    this.#revision = revision;
    this.#compacted = compacted;
    this.#count += 1;
    const kind = randomBelow(this.#random, 100);
    if (kind < 32) return { kind: 'store', operation: this.#put() };
    if (kind < 42) return { kind: 'store', operation: this.#delete() };
    if (kind < 64) return { kind: 'read', query: this.#query() };
    if (kind < 86) return { kind: 'store', operation: this.#transaction(0) };
    if (kind < 90)
      return { kind: 'grantLease', id: this.#pick(LEASES), ttlSeconds: this.#pick([3_600, 9_000_000_001]) };
    if (kind < 92) return { kind: 'revokeLease', id: this.#pick(LEASES), term: undefined };
    if (kind < 97) return { kind: 'watch', request: this.#watch() };
    return { kind: 'compact', revision: this.#between(this.#compacted - 1, this.#revision + 2) };
  }

  #put(): Extract<StoreOperation, { kind: 'put' }> {
    return {
      kind: 'put',
      key: this.#key(),
      value: this.#odds(0.9) ? this.#value() : EMPTY_BYTES,
      prevKv: this.#odds(0.4),
      lease: this.#lease(),
      ignoreValue: this.#odds(0.05),
      ignoreLease: this.#odds(0.05),
    };
  }

  #delete(): Extract<StoreOperation, { kind: 'delete' }> {
    return { kind: 'delete', ...this.#range(), prevKv: this.#odds(0.5) };
  }

  #query(): StoreQuery {
    const filter = this.#pick(['minModRevision', 'maxModRevision', 'minCreateRevision', 'maxCreateRevision'] as const);
    return {
      ...this.#range(),
      limit: this.#pick([0, 0, 1, 2, 5]),
      keysOnly: this.#odds(0.15),
      countOnly: this.#odds(0.1),
      revision: this.#pick([0, 0, 0, this.#between(this.#compacted - 1, this.#revision + 1)]),
      order: this.#pick([undefined, undefined, 'ascend', 'descend']),
      target: this.#pick(['key', 'key', 'version', 'createRevision', 'modRevision', 'value']),
      ...(this.#odds(0.2) && { [filter]: this.#between(0, this.#revision) }),
    };
  }

  #transaction(depth: number): StoreOperation {
    const operation = (): StoreOperation => this.#operation(depth + 1);
    return {
      kind: 'txn',
      compares: this.#some(2, () => this.#compare()),
      success: this.#some(3, operation),
      failure: this.#some(3, operation),
    };
  }

  #operation(depth: number): StoreOperation {
    const kind = randomBelow(this.#random, depth > DEPTH_MAX ? 4 : 5);
    if (kind < 2) return this.#put();
    if (kind === 2) return this.#delete();
    return kind === 3 ? { kind: 'range', ...this.#query() } : this.#transaction(depth);
  }

  #compare(): StoreCompare {
    const relation = this.#pick(['equal', 'notEqual', 'less', 'greater'] as const);
    const range = this.#odds(0.8) ? { key: this.#key(), rangeEnd: EMPTY_BYTES } : this.#range();
    const target = this.#pick(['version', 'createRevision', 'modRevision', 'value', 'lease'] as const);
    if (target === 'value') return { ...range, relation, target, operand: this.#value() };
    if (target === 'lease') return { ...range, relation, target, operand: this.#lease() };
    return {
      ...range,
      relation,
      target,
      operand: target === 'version' ? this.#between(0, 3) : this.#between(0, this.#revision),
    };
  }

  #watch(): WatchRequest {
    const { key, rangeEnd } = this.#range();
    return {
      key: key.length === 0 ? WITHOUT_END : key,
      // The etcd server rejects a watch on an empty range.
      rangeEnd: rangeEnd === WITHOUT_END || compareBytes(key, rangeEnd) < 0 ? rangeEnd : EMPTY_BYTES,
      startRevision: this.#pick([
        0,
        0,
        this.#between(this.#compacted, this.#revision + 3),
        this.#between(1, this.#compacted),
      ]),
      prevKv: this.#odds(0.5),
      without: this.#pick([[], [], ['put'], ['delete']]),
    };
  }

  #range(): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
    const ends = [EMPTY_BYTES, EMPTY_BYTES, WITHOUT_END, this.#key(), this.#key()];
    return { key: this.#key(), rangeEnd: this.#pick(ends) };
  }

  #key(): Uint8Array {
    return this.#odds(0.01) ? EMPTY_BYTES : bytesOf(this.#pick(KEYS));
  }

  #value(): Uint8Array {
    return bytesOf(this.#pick(['', 'x', 'yy', `v${this.#count}`, '\0\xff']));
  }

  #lease(): LeaseId {
    return this.#odds(0.7) ? NO_LEASE : this.#pick(LEASES);
  }

  /** Both bounds are inclusive. */
  #between(low: number, high: number): number {
    return Math.max(0, low + randomBelow(this.#random, Math.max(1, high - low + 1)));
  }

  #some<T>(countMax: number, make: () => T): T[] {
    return Array.from({ length: randomBelow(this.#random, countMax + 1) }, make);
  }

  #odds(chance: number): boolean {
    return this.#random.next() < chance;
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[randomBelow(this.#random, choices.length)] as T;
  }
}

/** Encodes each character as one byte. */
function bytesOf(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0));
}
