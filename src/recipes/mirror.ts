/** A local copy of a set of keys, which is kept in sync with the store. */
import { text } from '../base/arguments.ts';
import { checkArguments } from '../api/checked-methods.ts';
import { binaryText, utf8 } from '../base/bytes.ts';
import { Listeners } from '../base/listeners.ts';
import { abortable } from '../api/abortable.ts';
import { pullValues } from '../api/watch-iterator.ts';
import type { Context } from './context.ts';
import { type Area, type KeyEntry, follow, FOLLOW_OPTIONS, type FollowOptions, nameOf } from './follow.ts';

export class Mirror implements Disposable {
  static {
    checkArguments(Mirror, { rejecting: {}, throwing: { get: { key: text }, changes: { options: FOLLOW_OPTIONS } } });
  }

  readonly #ended: AbortController = new AbortController();
  readonly #changed: Listeners = new Listeners();
  #entries: Map<string, KeyEntry> | undefined;
  #version = 0;
  #failure: unknown;
  #hasEnded = false;

  /** Resolves when the mirror has loaded the current state. */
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
    void this.#follow(context, area);
  }

  /**
   * Returns a key's entry from the local copy, which may lag slightly behind the store. During an outage, it reflects
   * the state when the outage began. Throws if the store has rejected the request for further changes.
   */
  get(key: string): KeyEntry | undefined {
    this.#check();
    return this.#entries?.get(binaryText(utf8(key)));
  }

  /** Returns all entries, with the oldest key first. */
  entries(): KeyEntry[] {
    this.#check();
    return [...(this.#entries?.values() ?? [])].sort((a, b) => a.createRevision - b.createRevision);
  }

  /**
   * Yields all entries, and yields them again after each change. A slow consumer skips to the latest state. The
   * iteration ends when the mirror is closed.
   */
  async *changes({ signal }: FollowOptions = {}): AsyncGenerator<readonly KeyEntry[], void, undefined> {
    let yieldedVersion = -1;
    const take = (): readonly KeyEntry[] | undefined => {
      if (yieldedVersion === this.#version) return undefined;
      yieldedVersion = this.#version;
      return this.entries();
    };
    const subscribe = (onChange: () => void): (() => void) => this.#changed.add(onChange);
    yield* pullValues({ take, hasEnded: () => this.#hasEnded, subscribe }, signal);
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
      for await (const change of follow(context, area, { signal: this.#ended.signal })) {
        if (change.kind === 'compacted') continue;
        if (change.kind === 'list') this.#entries = new Map(change.entries.map((entry) => [nameOf(entry), entry]));
        else if (change.kind === 'put') this.#entries?.set(nameOf(change.entry), change.entry);
        else this.#entries?.delete(binaryText(utf8(change.keyText)));
        this.#version += 1;
        this.#changed.call();
      }
    } catch (error) {
      if (!this.#ended.signal.aborted) this.#failure = error;
    }
    this.#hasEnded = true;
    this.#changed.call();
  }

  #check(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }
}
