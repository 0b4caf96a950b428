/** A local copy of a set of keys, which is kept in sync with the store. */
import { text } from '../base/arguments.ts';
import { checkArguments } from '../api/checked-methods.ts';
import { binaryText, compareBytes, utf8 } from '../base/bytes.ts';
import { Listeners } from '../base/listeners.ts';
import { abortable } from '../api/abortable.ts';
import { toKvEntry } from '../api/kv/kv-entries.ts';
import { pullValues } from '../api/watch-iterator.ts';
import type { KvEvent } from '../model/kv/kv.ts';
import type { Context } from './context.ts';
import { type Area, type KeyEntry, followBatches, FOLLOW_OPTIONS, type FollowOptions, nameOf } from './follow.ts';
import { type GeneratorStream, generatorStream } from '../api/stream.ts';

/** The result of `sync`: a local copy of the keys with a prefix, which follows the store. */
export class Mirror implements Disposable {
  static {
    checkArguments(Mirror, { rejecting: {}, throwing: { get: { key: text }, changes: { options: FOLLOW_OPTIONS } } });
  }

  readonly #ended: AbortController = new AbortController();
  readonly #changed: Listeners = new Listeners();
  /** The entries are kept in the order of {@link entries}, so that no change has to sort all of them. */
  readonly #entries: Map<string, KeyEntry> = new Map();
  readonly #context: Context;
  #version = 0;
  #failure: unknown;
  #hasEnded = false;

  /**
   * Resolves when the mirror has loaded the current state.
   * @internal
   */
  static async open(context: Context, area: Area, { signal }: FollowOptions = {}): Promise<Mirror> {
    const mirror = new Mirror(context, area);
    const ready = abortable<void>(signal, (resolve) => {
      const unsubscribe = mirror.#changed.add(() => {
        unsubscribe();
        resolve();
      });
      return unsubscribe;
    });
    try {
      await ready;
      mirror.#check();
      context.closed.throwIfAborted();
      return mirror;
    } catch (error) {
      mirror.close();
      throw error;
    }
  }

  private constructor(context: Context, area: Area) {
    this.#context = context;
    void this.#follow(context, area);
  }

  /**
   * Returns a key's entry from the local copy, which may lag slightly behind the store. During an outage, it reflects
   * the state when the outage began. Throws if the store has rejected the request for further changes.
   */
  get(key: string): KeyEntry | undefined {
    this.#check();
    return this.#entries.get(binaryText(utf8(key)));
  }

  /** Returns all entries, with the oldest key first. Keys that were created together are sorted by key. */
  entries(): KeyEntry[] {
    this.#check();
    return [...this.#entries.values()];
  }

  /**
   * Yields all entries, and yields them again after each change. A transaction is one change. A slow consumer skips to
   * the latest state. The iteration ends when the mirror is closed.
   */
  changes(options?: FollowOptions): GeneratorStream<readonly KeyEntry[]> {
    return generatorStream((given) => this.#changes(given), options);
  }

  async *#changes({ signal }: FollowOptions): AsyncGenerator<readonly KeyEntry[], void, undefined> {
    let yieldedVersion = -1;
    const take = (): readonly KeyEntry[] | undefined => {
      if (yieldedVersion === this.#version) return undefined;
      yieldedVersion = this.#version;
      return this.entries();
    };
    const subscribe = (onChange: () => void): (() => void) => this.#changed.add(onChange);
    yield* pullValues({ take, hasEnded: () => this.#hasEnded, subscribe }, signal);
    await this.#context.paceAfterStop();
    this.#check();
  }

  /** Stops updating the mirror, which keeps its last state. */
  close(): void {
    this.#ended.abort();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async #follow(context: Context, area: Area): Promise<void> {
    try {
      for await (const batch of followBatches(context, area, { signal: this.#ended.signal })) {
        if (batch.kind === 'compacted') continue;
        if (batch.kind === 'events') this.#apply(batch.events);
        else {
          this.#entries.clear();
          this.#append(batch.entries.map((entry) => [nameOf(entry), entry]));
        }
        this.#version += 1;
        this.#changed.call();
      }
    } catch (error) {
      if (!this.#ended.signal.aborted) this.#failure = error;
    }
    this.#hasEnded = true;
    this.#changed.call();
  }

  #apply(events: readonly KvEvent[]): void {
    const created = new Map<string, KeyEntry>();
    for (const { kind, kv } of events) {
      const name = nameOf(kv);
      const entries = this.#entries.has(name) ? this.#entries : created;
      if (kind === 'put') entries.set(name, toKvEntry(kv));
      else entries.delete(name);
    }
    this.#append([...created]);
  }

  #append(created: [string, KeyEntry][]): void {
    created.sort(([, a], [, b]) => a.createRevision - b.createRevision || compareBytes(a.key, b.key));
    for (const [name, entry] of created) this.#entries.set(name, entry);
  }

  #check(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }
}
