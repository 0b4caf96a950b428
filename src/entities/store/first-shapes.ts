/**
 * Remembers the fields that each class's initial state had when this cluster first ran it with release 0.12.0 or later.
 * Earlier releases did not record which nested fields a method had deleted, and an entity can stay unused for years.
 * A field that the class has gained after that first run cannot have been deleted, so such an entity still gets it.
 */
import type { KvClient } from '../../api/kv/kv-client.ts';
import { withoutContext } from '../../io/no-context.ts';
import { type Shape, shapeOf } from './initial-fields.ts';

export class FirstShapes {
  readonly #kv: KvClient;
  readonly #prefix: string;
  readonly #loaded: Map<string, Shape> = new Map();
  readonly #offered: Set<string> = new Set();

  constructor(kv: KvClient, name: string) {
    this.#kv = kv;
    this.#prefix = `funknode-applications/${name}/fields/`;
  }

  async load(className: string): Promise<void> {
    if (this.#loaded.has(className)) return;
    const found = await this.#kv.get(this.#prefix + className);
    if (found !== undefined) this.#loaded.set(className, JSON.parse(found.text) as Shape);
  }

  /** Records the shape of `initial` unless the class has one. Returns the recorded shape if {@link load} has found it. */
  offer(className: string, initial: unknown): Shape | undefined {
    const shape = this.#loaded.get(className);
    if (shape !== undefined || this.#offered.has(className)) return shape;
    const key = this.#prefix + className;
    const value = JSON.stringify(shapeOf(initial));
    const isMissing = { key, target: 'createRevision', relation: 'equal', operand: 0 } as const;
    this.#offered.add(className);
    // If this fails, the next process tries again. Until then, the missing fields of old entities stay undecided.
    withoutContext(() => this.#kv.txn([isMissing], [{ kind: 'put', key, value }])).catch(() => undefined);
    return undefined;
  }
}
