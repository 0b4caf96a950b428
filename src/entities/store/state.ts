/**
 * Encodes an entity's state so that a reload restores it exactly. The text has up to four lines:
 *
 * 1. The value. An object that appears in several places is written in each of them.
 * 2. The places that share an object.
 * 3. The top-level initial fields that a method has deleted, so that a reload does not take them for fields that the
 *    class has gained since.
 * 4. The same for nested fields (initial-fields.ts). Every state that has nested objects has this line, unless a
 *    release before 0.12.0 has saved it.
 */
import { isDeepStrictEqual, types } from 'node:util';
import { EntityError } from '../errors.ts';
import { PAYLOAD_BYTES_MAX } from '../calls/messages.ts';
import { decodeValue, encodeValue } from '../values.ts';

export interface StateLines {
  readonly json: string;
  readonly shared?: string | undefined;
  readonly deleted?: string | undefined;
  readonly absent?: string | undefined;
}

/** Finds the initial fields that a state lacks. */
export interface MissingFields {
  deletedFrom(state: Record<string, unknown>): readonly string[];
  absentFrom(state: Record<string, unknown>): readonly unknown[];
}

export function encodeState(state: unknown, fields?: MissingFields): string {
  const json = encodeValue(state, 'state', PAYLOAD_BYTES_MAX);
  const hasObjects = json.includes('{', 1);
  const hasFields = fields !== undefined && isRecord(state);
  const deleted = hasFields ? fields.deletedFrom(state) : [];
  return joinState({
    json,
    shared: hasObjects || json.includes('[', 1) ? encodeSharing(state) : undefined,
    deleted: deleted.length === 0 ? undefined : JSON.stringify(deleted),
    absent: hasFields && hasObjects ? JSON.stringify(fields.absentFrom(state)) : undefined,
  });
}

function encodeSharing(state: unknown): string | undefined {
  const firstPlaces = new Map<object, number>();
  const shared: [place: number, first: number][] = [];
  let place = 0;
  walk(state, (value) => {
    const first = firstPlaces.get(value);
    if (first === undefined) firstPlaces.set(value, place++);
    else shared.push([place++, first]);
    return first === undefined;
  });
  return shared.length === 0 ? undefined : JSON.stringify(shared);
}

export function decodeState(text: string): unknown {
  const { json, shared } = splitState(text);
  const state = decodeValue(json);
  if (shared === undefined) return state;
  const firstPlaces = new Map(JSON.parse(shared) as [number, number][]);
  const places: object[] = [];
  const originals = new Map<unknown, object>();
  walk(state, (value) => {
    const original = places[firstPlaces.get(places.length) ?? -1];
    // They differ if an operator has edited the row.
    if (original !== undefined && isDeepStrictEqual(value, original)) originals.set(value, original);
    places.push(value);
    return original === undefined;
  });
  for (const value of places) replaceMembers(value, (member) => originals.get(member) ?? member);
  return state;
}

export function splitState(text: string): StateLines {
  if (!text.includes('\n')) return { json: text };
  const [json = '', shared, deleted, absent] = text.split('\n');
  return { json, shared: shared || undefined, deleted: deleted || undefined, absent };
}

export function joinState({ json, shared, deleted, absent }: StateLines): string {
  if (absent !== undefined) return `${json}\n${shared ?? ''}\n${deleted ?? ''}\n${absent}`;
  if (deleted !== undefined) return `${json}\n${shared ?? ''}\n${deleted}`;
  return shared === undefined ? json : `${json}\n${shared}`;
}

/** Returns true for an object with named fields. The tests also work for an object from another of Jest's contexts. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !(Symbol.iterator in value) && !types.isDate(value);
}

/** Throws if a changed state is too large, or has properties that its `text` has lost. */
export function checkState(state: unknown, text: string, bytesMax: number): void {
  if (Buffer.byteLength(splitState(text).json) > bytesMax)
    throw new EntityError('FUNK_TOO_LARGE', `the state is larger than stateBytesMax (${bytesMax} bytes)`);
  checkProperties(state);
}

/** Returns the error for a state that contains `NaN` or an invalid date. */
export function nanError(state: unknown): EntityError {
  const isInvalid = (value: unknown): boolean => Number.isNaN(types.isDate(value) ? value.getTime() : value);
  let key: unknown;
  walk(state, (value) => {
    if (ArrayBuffer.isView(value)) return false;
    key ??= (types.isMap(value) ? [...value] : Object.entries(value)).find(([, member]) => isInvalid(member))?.[0];
    return key === undefined;
  });
  const place = typeof key === 'string' ? `the state's property ${key}` : 'the state';
  return new EntityError(
    'FUNK_UNSUPPORTED_VALUE',
    `${place} cannot be saved: it is NaN or an invalid date, or contains one; ` +
      'check whether a calculation has used a missing argument, or a field that the saved state lacks',
  );
}

/** Returns the state as a reload would restore it. */
export function copyState(state: unknown): unknown {
  const text = encodeState(state);
  checkProperties(state);
  return decodeState(text);
}

function checkProperties(state: unknown): void {
  walk(state, (value) => {
    const lost = findLostProperty(value);
    if (lost === undefined) return true;
    const kinds = 'a getter, a symbol key, or an extra property of an array, Map, Set or Date';
    throw new EntityError(
      'FUNK_UNSUPPORTED_VALUE',
      `the state's property ${String(lost)} cannot be saved: it is ${kinds}`,
    );
  });
}

function findLostProperty(value: object): string | symbol | undefined {
  if (ArrayBuffer.isView(value)) return undefined;
  if (Array.isArray(value)) return Object.values(value).length > value.length ? Object.keys(value).at(-1) : undefined;
  if (Symbol.toStringTag in value || 'getTime' in (Object.getPrototypeOf(value) ?? {})) return Object.keys(value)[0];
  return Reflect.ownKeys(value).find((key) => {
    const { enumerable, writable } = Object.getOwnPropertyDescriptor(value, key) as PropertyDescriptor;
    return enumerable === true && (typeof key === 'symbol' || writable === undefined);
  });
}

/** Visits the objects in a value in a fixed order. It skips an object's members if `visit` returns false. */
function walk(value: unknown, visit: (value: object) => boolean): void {
  if (typeof value !== 'object' || value === null) return;
  const entersMembers = visit(value);
  if (!entersMembers || ArrayBuffer.isView(value)) return;
  if (Array.isArray(value)) for (const member of value) walk(member, visit);
  else if (!(Symbol.iterator in value)) for (const member of Object.values(value)) walk(member, visit);
  else if (types.isMap(value)) for (const entry of value) for (const member of entry) walk(member, visit);
  else if (types.isSet(value)) for (const member of value) walk(member, visit);
}

function replaceMembers(value: object, replace: (member: unknown) => unknown): void {
  if (value instanceof Map || value instanceof Set) {
    const entries = [...value.entries()];
    value.clear();
    for (const [key, member] of entries)
      if (value instanceof Map) value.set(replace(key), replace(member));
      else value.add(replace(member));
  } else if (!ArrayBuffer.isView(value))
    for (const [key, member] of Object.entries(value)) Reflect.set(value, key, replace(member));
}
