/** Warns once about code that probably does not do what its author expects when a saved entity is loaded. */
import type { Entity } from './entity.ts';
import { classOf } from './calls/messages.ts';
import type { FieldPath } from './store/initial-fields.ts';
import { emitWarning } from '../io/process-warning.ts';

/** The limit for each class and code, because an initial state can have computed keys. */
const WARNINGS_MAX = 10;

export class Warnings {
  readonly #topics: Map<string, Set<string>> = new Map();

  /** See `LoadedState.undecided`. */
  checkFields(entity: string, instance: Entity, undecided: readonly FieldPath[] = []): void {
    for (const keys of undecided) {
      const path = ['state', ...keys];
      if (path.reduce<unknown>((value, key) => Reflect.get(Object(value), key), instance) !== undefined) continue;
      const field = `this.${path.join('.')}`;
      const problem = `${field} is undefined in ${entity}, which was saved by a release that did not record deletions`;
      this.#emit(entity, field, `${problem}; if no method has deleted it, write ${field} ??= VALUE in onActivate()`, {
        /**
         * A process warning: an entity that was saved before 0.12.0 lacks a nested field of its initial state. Unless a
         * method has deleted the field, set it in `onActivate`.
         */
        code: 'FUNK_MISSING_STATE_FIELD',
      });
    }
  }

  #emit(entity: string, topic: string, message: string, { code }: { readonly code: string }): void {
    const group = `${code} ${classOf(entity)}`;
    const topics = this.#topics.get(group) ?? new Set();
    if (topics.has(topic) || topics.size >= WARNINGS_MAX) return;
    this.#topics.set(group, topics.add(topic));
    emitWarning(message, { code });
  }
}
