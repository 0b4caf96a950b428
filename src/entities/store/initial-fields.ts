/**
 * Tracks the fields of a loaded entity's initial state. Each save records those that the state lacks. A later load can
 * then tell them from the fields that the class has gained since, and most saves record nothing.
 */
import { isRecord, type MissingFields } from './state.ts';

/** The keys that lead from the state to a field. */
export type FieldPath = readonly string[];

/** The fields of a plain object, each with its own fields if it is a plain object too. */
export type Shape = readonly (string | readonly [string, Shape])[];

/** What a nested object lacks. This is stored as JSON. */
export interface Absence {
  readonly at: FieldPath;
  /** The initial fields that it lacks. */
  readonly fields: readonly string[];
  /** Those of them that it has lacked since a release before 0.12.0, which did not record whether they were deleted. */
  readonly undecided?: readonly string[] | undefined;
  /** Whether a method has put the object in the place of another one. */
  readonly isReplacement?: true | undefined;
}

/** The objects that have had all initial fields of their place, so that whatever they lack was deleted from them. */
const ORIGINALS: WeakSet<object> = new WeakSet();

export function shapeOf(value: unknown): Shape {
  if (!isRecord(value)) return [];
  return Object.entries(value)
    .filter(([, member]) => member !== undefined)
    .map(([field, member]) => (isRecord(member) ? [field, shapeOf(member)] : field));
}

export function fieldsOf(shape: Shape): string[] {
  return shape.map((one) => (typeof one === 'string' ? one : one[0]));
}

export function markOriginal(object: object): void {
  ORIGINALS.add(object);
}

export class InitialFields implements MissingFields {
  readonly #shape: Shape;
  /** The undecided fields of the loaded objects. A field is decided once a method has set it, or replaced its object. */
  readonly #undecided: Map<object, readonly string[]> | undefined;
  /** The fields that were deleted from the latest object at each path. A copy that lacks no others is no replacement. */
  #deletions: ReadonlyMap<string, readonly string[]> | undefined;

  /** During a rolling deployment, this version must also remember the deletion of a field that only the other one has. */
  constructor(
    shape: Shape,
    deleted: readonly string[],
    absent: readonly Absence[],
    undecided: Map<object, readonly string[]>,
  ) {
    this.#shape = absent.reduce(
      (known, { at, fields }) => withFields(known, at, fields),
      withFields(shape, [], deleted),
    );
    this.#undecided = undecided.size > 0 ? undecided : undefined;
  }

  deletedFrom(state: Record<string, unknown>): string[] {
    return missingFrom(state, this.#shape);
  }

  absentFrom(state: Record<string, unknown>): Absence[] {
    const found: Absence[] = [];
    const visit = (object: Record<string, unknown>, shape: Shape, path: FieldPath): void => {
      for (const one of shape) {
        if (typeof one === 'string') continue;
        const [field, nested] = one;
        const member = Object.hasOwn(object, field) ? object[field] : undefined;
        if (!isRecord(member)) continue;
        const at = [...path, field];
        const fields = missingFrom(member, nested);
        const undecided = this.#undecided?.get(member)?.filter((name) => fields.includes(name)) ?? [];
        if (this.#undecided?.has(member) === true) this.#undecided.set(member, undecided);
        if (fields.every((name) => this.#deletions?.get(JSON.stringify(at))?.includes(name))) markOriginal(member);
        const isReplacement = ORIGINALS.has(member) ? undefined : true;
        if (fields.length > 0)
          found.push({ at, fields, undecided: undecided.length > 0 ? undecided : undefined, isReplacement });
        visit(member, nested, at);
      }
    };
    visit(state, this.#shape, []);
    const deletions = found.filter((one) => one.isReplacement === undefined && one.undecided === undefined);
    this.#deletions =
      deletions.length > 0 ? new Map(deletions.map(({ at, fields }) => [JSON.stringify(at), fields])) : undefined;
    return found;
  }
}

function missingFrom(object: Record<string, unknown>, shape: Shape): string[] {
  return fieldsOf(shape).filter((field) => !Object.hasOwn(object, field));
}

function withFields(shape: Shape, [first, ...rest]: FieldPath, fields: readonly string[]): Shape {
  if (fields.length === 0) return shape;
  const known = fieldsOf(shape);
  if (first === undefined) return [...shape, ...new Set(fields).difference(new Set(known))];
  const at = known.indexOf(first);
  const nested = shape[at];
  const extended = [first, withFields(typeof nested === 'object' ? nested[1] : [], rest, fields)] as const;
  return at === -1 ? [...shape, extended] : shape.with(at, extended);
}
