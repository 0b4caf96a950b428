/** Warns about a followed prefix that is empty only because its keys are written without the namespace. */
import type { Context } from './context.ts';
import { reading } from './store/store.ts';
import { emitWarning } from '../io/process-warning.ts';

/** Further prefixes are not checked, because an application may follow any number of empty ones. */
const PREFIXES_MAX = 16;

const CHECKED: WeakMap<Context, Set<string>> = new WeakMap();
/** A user who may not read outside the namespace is not checked again, because every refusal is audited. */
const REFUSED: WeakSet<Context> = new WeakSet();

export class KeysOutside implements Disposable {
  readonly #context: Context;
  readonly #prefix: string;
  #isOver = false;
  #unwatch: (() => void) | undefined;

  /** `prefix` is the one that the application has passed. */
  constructor(context: Context, prefix: string) {
    this.#context = context;
    this.#prefix = prefix;
  }

  /** Looks for keys outside the namespace until this is disposed. Each prefix is checked once. This never rejects. */
  async check(): Promise<void> {
    const context = this.#context;
    const prefix = this.#prefix;
    if (REFUSED.has(context)) return;
    const checked = CHECKED.get(context) ?? new Set<string>();
    CHECKED.set(context, checked);
    // Outside the namespace, a prefix of the namespace's own name would match its other keys.
    if (this.#isOver || context.key('').startsWith(prefix) || checked.has(prefix) || checked.size >= PREFIXES_MAX)
      return;
    checked.add(prefix);
    const query = reading({ prefix }, { limit: 1, keysOnly: true });
    const found = await context.store.read(query).catch(() => void REFUSED.add(context));
    if (found === undefined || this.#isOver || context.closed.aborted) return;
    if (found.kvs.length > 0) return this.#warn();
    // People often start the program first, and then add its first key.
    const request = { key: query.key, rangeEnd: query.rangeEnd, startRevision: found.revision + 1, prevKv: false };
    this.#unwatch = context.store.watch(request, (outcome) => {
      if (outcome.kind === 'events' && outcome.events.length > 0 && !this.#isOver) this.#warn();
    });
  }

  [Symbol.dispose](): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#unwatch?.();
  }

  #warn(): void {
    this[Symbol.dispose]();
    const [given, full] = [this.#prefix, this.#context.key(this.#prefix)].map((key) => `"${key}"`);
    emitWarning(
      `no key starts with ${full}, but some start with ${given}. sync() and observe() add the namespace to their ` +
        'prefix, whereas node.kv, funkctl and etcd clients need the whole key.',
    );
  }
}
