/** Retries and removes a queue's dead letters by their IDs, for `funkctl queues` and the console's page. */
import { EMPTY_BYTES, utf8 } from '../base/bytes.ts';
import type { KeyValue, StoreQuery } from '../model/kv/kv.ts';
import { keyAfter, prefixRange } from '../model/kv/prefix-range.ts';
import {
  type DeadLetterLocation,
  type DeadLetterWrite,
  locateDeadLetter,
  removingDeadLetter,
  retryingDeadLetter,
} from '../model/workloads/dead-letter-writes.ts';
import { ASIDE_MARK, asideName } from '../model/workloads/recipe-keys.ts';

const PAGE_KEYS = 1_000;
/** The number of concurrent requests. Each may carry a value of over 1 MB. */
const REQUESTS_MAX = 8;

type Stored = Pick<KeyValue, 'key' | 'value' | 'modRevision'>;

export interface DeadLetterStore {
  range(
    query: Pick<StoreQuery, 'key' | 'rangeEnd' | 'limit' | 'keysOnly'>,
  ): Promise<{ readonly kvs: readonly Stored[]; readonly more: boolean }>;
  /** Resolves with false if a comparison has failed. */
  write(write: DeadLetterWrite): Promise<boolean>;
}

export type DeadLetterChange = 'retry' | 'remove';

export class DeadLetters {
  /** The IDs by outcome. They remain valid if a change rejects. */
  readonly changed: string[] = [];
  readonly missing: string[] = [];
  /** The IDs that were not retried, because an unfinished item has them. */
  readonly inUse: string[] = [];
  readonly #store: DeadLetterStore;
  readonly #prefix: string;
  readonly #failed: string;

  /** `prefix` is the queue's. */
  constructor(store: DeadLetterStore, prefix: string) {
    this.#store = store;
    this.#prefix = prefix;
    this.#failed = `${prefix}failed/`;
  }

  /** Without `ids`, it changes all dead letters. */
  async change(change: DeadLetterChange, ids?: readonly string[]): Promise<void> {
    await mapLimited([...new Set(ids ?? (await this.#listIds()))], async (id) => {
      const letters = (await this.listAround(id)).filter((letter) => letter.id === id);
      let isMissing = ids !== undefined;
      for (const letter of letters.sort((a, b) => a.failedAt - b.failedAt)) {
        const outcome = await this.#changeOne(letter, change);
        if (outcome === 'missing') continue;
        isMissing = false;
        this[outcome].push(id);
        if (outcome === 'inUse') return;
      }
      if (isMissing) this.missing.push(id);
    });
  }

  /** Lists the range of keys that contains all dead letters with the ID. */
  async listAround(id: string): Promise<DeadLetterLocation[]> {
    const { rangeEnd } = prefixRange(utf8(this.#failed + id + ASIDE_MARK));
    const { kvs } = await this.#store.range({ key: utf8(this.#failed + id), rangeEnd, limit: 0, keysOnly: true });
    return kvs.map((kv) => this.locate(kv));
  }

  locate({ key, modRevision }: Stored): DeadLetterLocation {
    const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(key);
    return locateDeadLetter(text.slice(this.#failed.length), modRevision);
  }

  /** All IDs are listed before any item is retried, because it may fail again at once. */
  async #listIds(): Promise<string[]> {
    const ids: string[] = [];
    for (let range = prefixRange(utf8(this.#failed)); ;) {
      const { kvs, more } = await this.#store.range({ ...range, limit: PAGE_KEYS, keysOnly: true });
      ids.push(...kvs.map((kv) => this.locate(kv).id));
      const last = kvs.at(-1);
      if (!more || last === undefined) return ids;
      range = { ...range, key: keyAfter(last.key) };
    }
  }

  async #changeOne(letter: DeadLetterLocation, change: DeadLetterChange): Promise<'changed' | 'missing' | 'inUse'> {
    const isRetry = change === 'retry';
    const item = await this.#read(letter, !isRetry);
    if (item === undefined) return 'missing';
    const write = isRetry ? retryingDeadLetter(this.#prefix, item, item.value) : removingDeadLetter(this.#prefix, item);
    if (await this.#store.write(write)) return 'changed';
    return isRetry && (await this.#read(letter, true)) !== undefined ? 'inUse' : 'missing';
  }

  /** Returns undefined if another client has retried or removed the dead letter. It may also have set it aside. */
  async #read(
    letter: DeadLetterLocation,
    keysOnly: boolean,
  ): Promise<(DeadLetterLocation & { readonly value: Uint8Array }) | undefined> {
    for (const name of new Set([letter.name, asideName(letter)])) {
      const query = { key: utf8(this.#failed + name), rangeEnd: EMPTY_BYTES, limit: 0, keysOnly };
      const [item] = (await this.#store.range(query)).kvs;
      const found = item && { ...this.locate(item), value: item.value };
      if (found?.failedAt === letter.failedAt) return found;
    }
    return undefined;
  }
}

/** Maps the inputs with a limited number of concurrent requests to the store. */
export async function mapLimited<T, Result>(
  inputs: readonly T[],
  work: (input: T) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let from = 0; from < inputs.length; from += REQUESTS_MAX) {
    const started = inputs.slice(from, from + REQUESTS_MAX).map(work);
    // All requests end before an error is reported, so that the report includes their changes.
    await Promise.allSettled(started);
    results.push(...(await Promise.all(started)));
  }
  return results;
}
