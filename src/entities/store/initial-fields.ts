/**
 * Tracks the fields of a loaded entity's initial state. Each save records those that the state lacks. A later load can
 * then tell them from the fields that the class has gained since, and most saves record nothing.
 */
import { isRecord, type MissingFields } from './state.ts';

/** The keys that lead from the state to a field. */
export type FieldPath = readonly string[];

/** The fields of a plain object, each with its own fields if it is a plain object too. */
export type Shape = readonly (string | readonly [string, Shape])[];

/** The initial fields that a nested object lacks, and whether a method has put it in the place of another object. */
export type Absence = readonly [path: FieldPath, fields: readonly string[], isReplacement?: true];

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

  /** During a rolling deployment, this version must also remember the deletion of a field that only the other one has. */
  constructor(shape: Shape, deleted: readonly string[], absent: readonly Absence[]) {
    this.#shape = absent.reduce(
      (known, [path, fields]) => withFields(known, path, fields),
      withFields(shape, [], deleted),
    );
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
        const place = [...path, field];
        const missing = missingFrom(member, nested);
        if (missing.length === 0) markOriginal(member);
        else found.push(ORIGINALS.has(member) ? [place, missing] : [place, missing, true]);
        visit(member, nested, place);
      }
    };
    visit(state, this.#shape, []);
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
