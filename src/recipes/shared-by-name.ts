/** Holds the objects that the concurrent calls of one `Coordination` share, for as long as they are in use. */
import type { Context } from './context.ts';

export class SharedByName<T> {
  readonly #all: WeakMap<Context, Map<string, T>> = new WeakMap();
  readonly #create: (context: Context, name: string, onUnused: () => void) => T;

  constructor(create: (context: Context, name: string, onUnused: () => void) => T) {
    this.#create = create;
  }

  /** Returns the object only if it is in use. */
  find(context: Context, name: string): T | undefined {
    return this.#all.get(context)?.get(name);
  }

  get(context: Context, name: string): T {
    const byName = this.#all.get(context) ?? new Map<string, T>();
    const known = byName.get(name);
    if (known !== undefined) return known;
    const created = this.#create(context, name, () => byName.delete(name));
    this.#all.set(context, byName.set(name, created));
    return created;
  }
}
