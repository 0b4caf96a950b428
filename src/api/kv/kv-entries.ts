/**
 * The key-value entries that applications receive. They are copies of the store's bytes, and can also be read as text.
 */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { assert } from '../../base/assert.ts';
import { copyBytes } from '../../base/bytes.ts';
import { pairsOf } from '../../model/kv/item-list.ts';
import type { KeyValue, KvResult } from '../../model/kv/kv.ts';

/** The limits for a batch of entries, which takes a few milliseconds to create. */
const BATCH_ENTRIES = 2_048;
const BATCH_BYTES: number = 4 * 1024 * 1024;

/** Invalid UTF-8 becomes U+FFFD. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Accessors that decode the bytes of a {@link KeyValue} as text. */
export interface KvText {
  /** `value`, decoded as UTF-8. */
  readonly text: string;
  /** `key`, decoded as UTF-8. */
  readonly keyText: string;
}

/** The result of one operation in a transaction. */
export type KvOperationResult =
  | { readonly kind: 'put'; readonly prev: (KeyValue & KvText) | undefined }
  | { readonly kind: 'delete'; readonly deleted: number; readonly prevs: readonly (KeyValue & KvText)[] }
  /** `count` is the total number of keys in the range, regardless of the limit. */
  | {
      readonly kind: 'range';
      readonly kvs: readonly (KeyValue & KvText)[];
      readonly more: boolean;
      readonly count: number;
    };

/** An object spread, or `Object.defineProperties`, would make this several times slower. */
export function toKvEntry(kv: KeyValue): KeyValue & KvText {
  const { createRevision, modRevision, version, lease } = kv;
  const entry: { -readonly [Field in keyof KeyValue]: KeyValue[Field] } = {
    key: copyBytes(kv.key),
    value: copyBytes(kv.value),
    createRevision,
    modRevision,
    version,
  };
  if (lease !== undefined) entry.lease = lease;
  Object.defineProperty(entry, 'text', TEXTS.text);
  return Object.defineProperty(entry, 'keyText', TEXTS.keyText) as KeyValue & KvText;
}

/** Converts the pairs of a range, and lets the event loop run between batches. */
export async function toKvEntries(result: KvResult): Promise<(KeyValue & KvText)[]> {
  const pairs = pairsOf(result, undefined);
  const entries: (KeyValue & KvText)[] = [];
  while (entries.length < pairs.length) {
    if (entries.length > 0) await nextIteration();
    for (const kv of pairs.read(entries.length, BATCH_ENTRIES, BATCH_BYTES)) entries.push(toKvEntry(kv));
  }
  return entries;
}

/** These are getters, so that the text is decoded on demand and is not enumerated, compared or printed. */
const TEXTS: Readonly<Record<keyof KvText, PropertyDescriptor>> = {
  text: {
    get(this: KeyValue): string {
      return decoder.decode(this.value);
    },
  },
  keyText: {
    get(this: KeyValue): string {
      return decoder.decode(this.key);
    },
  },
};

export function toOperationResult(result: KvResult): KvOperationResult {
  switch (result.kind) {
    case 'put':
      return { ...result, prev: result.prev && toKvEntry(result.prev) };
    case 'delete':
      return { ...result, prevs: result.prevs.map(toKvEntry) };
    default:
      assert(result.kind === 'range', 'a transaction must contain only puts, deletes and ranges');
      return { ...result, kvs: result.kvs.map(toKvEntry) };
  }
}
