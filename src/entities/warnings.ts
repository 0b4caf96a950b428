/** Warns once about code that probably does not do what its author expects when a saved entity is loaded. */
import type { Entity } from './entity.ts';
import { classOf } from './calls/messages.ts';
import { isRecord } from './store/state.ts';
import { emitWarning } from '../io/process-warning.ts';

/** The keys that lead from an entity to a field. The first one is `state`. */
export type FieldPath = readonly string[];

/** The limit for each class and code, because an initial state can have computed keys. */
const WARNINGS_MAX = 10;

export class Warnings {
  readonly #topics: Map<string, Set<string>> = new Map();

  /** Nested fields are not filled in, because their object can be a dictionary, or one of several variants. */
  checkFields(entity: string, instance: Entity, missing: readonly FieldPath[] = []): void {
    for (const path of missing) {
      if (path.reduce<unknown>((value, key) => Reflect.get(Object(value), key), instance) !== undefined) continue;
      const field = `this.${path.join('.')}`;
      const problem = `${field} is undefined in ${entity}, because only top-level fields get their initial values`;
      this.#emit(entity, field, `${problem}; set a default in onActivate() with ${field} ??= VALUE`, {
        /** A process warning: a saved entity lacks a nested field of its initial state. Set it in `onActivate`. */
        code: 'FUNK_MISSING_STATE_FIELD',
      });
    }
  }

  onDueAlarmCanceled(entity: string): void {
    const problem = `onActivate() has canceled the due alarm of ${entity}, and it runs whenever the entity is loaded`;
    this.#emit(entity, 'alarm', `${problem}; to keep the alarm, first check that this.alarm is undefined`, {
      /** A process warning: `onActivate` has canceled an entity's alarm that was due. */
      code: 'FUNK_ALARM_REPLACED',
    });
  }

  #emit(entity: string, topic: string, message: string, { code }: { readonly code: string }): void {
    const group = `${code} ${classOf(entity)}`;
    const topics = this.#topics.get(group) ?? new Set();
    if (topics.has(topic) || topics.size >= WARNINGS_MAX) return;
    this.#topics.set(group, topics.add(topic));
    emitWarning(message, { code });
  }
}

/** Returns the nested fields that have a value in `initial`, and do not exist in `saved`. */
export function findMissingFields(initial: unknown, saved: unknown, path: FieldPath = ['state']): FieldPath[] {
  if (!isRecord(initial) || !isRecord(saved)) return [];
  return Object.keys(initial).flatMap((key) => {
    if (key in saved) return findMissingFields(initial[key], saved[key], [...path, key]);
    return path.length > 1 && initial[key] !== undefined ? [[...path, key]] : [];
  });
}
