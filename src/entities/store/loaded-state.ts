/** Combines the initial state of an entity's class with the entity's saved state. */
import {
  type Absence,
  type FieldPath,
  fieldsOf,
  InitialFields,
  markOriginal,
  type Shape,
  shapeOf,
} from './initial-fields.ts';
import { copyState, decodeState, isRecord, splitState } from './state.ts';

export interface LoadedState {
  readonly state: unknown;
  /** The fields whose deletion must be saved. See `encodeState`. */
  readonly initialFields: InitialFields;
  /** Whether the state has fields that the saved one lacks. */
  readonly hasNewFields: boolean;
  /** The nested fields that stay missing, because the release that saved the state did not record their deletion. */
  readonly undecided: readonly FieldPath[];
}

type Fields = Record<string, unknown>;

/** Returns true for a state that has nested objects, and that a release before 0.12.0 has saved. */
export function lacksNestedDeletions(saved: string): boolean {
  const { json, absent } = splitState(saved);
  return absent === undefined && json.startsWith('{') && json.includes('{', 1);
}

/**
 * `saved` is empty for a new entity. Initial values are copied, because those that come from a constant of the module
 * would otherwise be shared by all entities in the process. See `FirstShapes` for `firstShape`.
 *
 * `createInitial` returns the initial state of another instance. A field that it lacks has a random name, as in
 * `{ [randomUUID()]: … }`, and would look new at every load.
 */
export function loadState(
  initial: unknown,
  createInitial: () => unknown,
  saved: string,
  firstShape: Shape | undefined,
): LoadedState {
  const state = saved === '' ? copyState(initial) : decodeState(saved);
  const lines = splitState(saved);
  const deleted = JSON.parse(lines.deleted ?? '[]') as string[];
  const absent = JSON.parse(lines.absent ?? '[]') as Absence[];
  const absences = new Map(
    [{ at: [], fields: deleted }, ...absent].map((one: Absence) => [JSON.stringify(one.at), one]),
  );
  const undecided: FieldPath[] = [];
  const undecidedIn = new Map<object, readonly string[]>();
  let values: Fields | undefined;
  let second: unknown;
  const hasFixedName = (path: FieldPath): boolean => {
    second ??= createInitial();
    return path.reduce(ownField, second) !== undefined;
  };

  const fill = (object: Fields, model: Fields, path: FieldPath, first: Shape | undefined): void => {
    const absence = absences.get(JSON.stringify(path));
    if (absence?.isReplacement !== true) markOriginal(object);
    else if (isOtherVariant(object, model)) return;
    const isOld = path.length > 0 && lines.absent === undefined;
    const doubts = isOld ? fieldsBeforeUpgrade(model, first) : new Set(absence?.undecided);
    const mayBeVariant = [...doubts].some((field) => !Object.hasOwn(object, field)) && isOtherVariant(object, model);
    const removed = new Set(absence?.fields).difference(doubts);
    const stillUndecided: string[] = [];
    for (const [field, value] of Object.entries(model)) {
      if (Object.hasOwn(object, field)) {
        const member = object[field];
        if (isRecord(member) && isRecord(value)) fill(member, value, [...path, field], nestedShape(first, field));
      } else if (value === undefined || removed.has(field) || !hasFixedName([...path, field])) continue;
      else if (mayBeVariant || doubts.has(field)) stillUndecided.push(field);
      else {
        values ??= copyState(initial) as Fields;
        const copy = path.reduce((parent, key) => parent[key] as Fields, values)[field];
        Object.defineProperty(object, field, { value: copy, writable: true, enumerable: true, configurable: true });
      }
    }
    if (stillUndecided.length > 0) undecidedIn.set(object, stillUndecided);
    for (const field of stillUndecided) undecided.push([...path, field]);
  };

  if (isRecord(state) && isRecord(initial)) fill(state, initial, [], firstShape);
  const initialFields = new InitialFields(shapeOf(initial), deleted, absent, undecidedIn);
  return { state, initialFields, hasNewFields: values !== undefined, undecided };
}

function ownField(value: unknown, field: string): unknown {
  return isRecord(value) && Object.hasOwn(value, field) ? value[field] : undefined;
}

/**
 * Decides about an object that has replaced the initial one, and lacks some of its fields. A program can tell variants
 * apart only by a tag or by their own fields. Without either, it is a copy from which those fields were left out.
 */
function isOtherVariant(object: Fields, model: Fields): boolean {
  return Object.entries(object).some(
    ([field, value]) =>
      !Object.hasOwn(model, field) ||
      ((typeof value === 'string' || typeof value === 'boolean') && value !== model[field]),
  );
}

/** Returns the initial fields that may have existed when a release before 0.12.0 saved the object. */
function fieldsBeforeUpgrade(model: Fields, first: Shape | undefined): ReadonlySet<string> {
  const earlier = first && fieldsOf(first);
  // If fields have disappeared as well, their names may be computed, for example from the entity's key.
  const isExtension = earlier?.every((field) => Object.hasOwn(model, field)) === true;
  return new Set(isExtension ? earlier : fieldsOf(shapeOf(model)));
}

/** An object that the first shape does not have has had no initial fields. */
function nestedShape(shape: Shape | undefined, field: string): Shape | undefined {
  const nested = shape?.find((one) => typeof one === 'object' && one[0] === field);
  return shape && (typeof nested === 'object' ? nested[1] : []);
}
