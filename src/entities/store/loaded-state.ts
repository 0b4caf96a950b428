/** Combines the initial state of an entity's class with the entity's saved state. */
import { copyState, decodeState, isRecord, splitState } from './state.ts';

export interface LoadedState {
  readonly state: unknown;
  /** The fields whose deletion must be saved. See `encodeState`. */
  readonly initialFields: readonly string[];
  /** Whether the state has fields that the saved one lacks. */
  readonly hasNewFields: boolean;
}

/**
 * `saved` is empty for a new entity. Initial values are copied, because those that come from a constant of the module
 * would otherwise be shared by all entities in the process.
 */
export function loadState(initial: unknown, saved: string): LoadedState {
  // Every loaded entity keeps this list, and the result of `filter` has spare capacity.
  const fields = isRecord(initial) ? [...Object.keys(initial).filter((field) => initial[field] !== undefined)] : [];
  if (saved === '') return { state: copyState(initial), initialFields: fields, hasNewFields: false };
  const state = decodeState(saved);
  const deleted = new Set(JSON.parse(splitState(saved).deleted ?? '[]') as string[]);
  // During a rolling deployment, this version must also remember the deletion of a field that only the other one has.
  const initialFields = deleted.size === 0 ? fields : [...new Set([...fields, ...deleted])];
  const added = isRecord(state) ? fields.filter((field) => !Object.hasOwn(state, field) && !deleted.has(field)) : [];
  if (added.length > 0) {
    const values = copyState(initial) as Record<string, unknown>;
    for (const field of added) Reflect.set(state as object, field, values[field]);
  }
  return { state, initialFields, hasNewFields: added.length > 0 };
}
