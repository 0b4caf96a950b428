/**
 * Defines the key-value arguments that applications pass, which accept strings or bytes and have optional fields. It
 * also validates them and converts them to their normalized form.
 */
import {
  anything,
  type ArgumentChecks,
  bytes,
  type Check,
  either,
  fields,
  InvalidArgumentError,
  isObject,
  isText,
  kinds,
  listOf,
  milliseconds,
  oneOf,
  optional,
  signal,
  textOrBytes,
  booleanValue,
} from '../../base/arguments.ts';
import { optionFields } from '../../io/option-fields.ts';
import { count } from '../shared-checks.ts';
import { EMPTY_BYTES, toOwnBytes } from '../../base/bytes.ts';
import {
  type KeyRange,
  KV_REQUEST_BYTES_MAX,
  KV_TXN_PARTS_MAX,
  type KvCompare,
  type KvMutation,
  type KvOperation,
  type KvRelation,
  type Revision,
} from '../../model/kv/kv.ts';
import { prefixRange } from '../../model/kv/prefix-range.ts';
import { InvalidKvRequestError, TooLargeError } from './kv-errors.ts';

/** A key or a value. Strings are encoded as UTF-8. */
export type KvBytes = string | Uint8Array;

/** Selects a single key, all keys that start with `prefix`, or all keys from `key` (inclusive) to `end` (exclusive). */
export type KvKeyRange =
  { readonly key: KvBytes } | { readonly prefix: KvBytes } | { readonly key: KvBytes; readonly end: KvBytes };

/** A single key, or a range of keys. */
export type KvKeys = KvBytes | KvKeyRange;

/** An operation in a transaction. Set `prevKv` to also return the previous value. */
export type KvOperationInput =
  | { readonly kind: 'put'; readonly key: KvBytes; readonly value: KvBytes; readonly prevKv?: boolean }
  | ({ readonly kind: 'delete'; readonly prevKv?: boolean } & KvKeyRange)
  | ({
      readonly kind: 'range';
      readonly limit?: number;
      readonly keysOnly?: boolean;
      readonly countOnly?: boolean;
    } & KvKeyRange);

/**
 * A condition in a transaction. For a key that does not exist, the revisions and the version are 0, and every
 * comparison of its value fails.
 */
export type KvCompareInput = { readonly key: KvBytes; readonly relation: KvRelation } & (
  | { readonly target: 'version' | 'createRevision' | 'modRevision'; readonly operand: Revision }
  | { readonly target: 'value'; readonly operand: KvBytes }
);

/** A put, a delete or a transaction. */
export type KvMutationInput =
  | Exclude<KvOperationInput, { kind: 'range' }>
  | {
      readonly kind: 'txn';
      readonly compares: readonly KvCompareInput[];
      readonly success: readonly KvOperationInput[];
      readonly failure?: readonly KvOperationInput[];
    };

// Validation

const isBytes = (value: unknown): boolean => value instanceof Uint8Array;

interface KvChecks {
  readonly compares: Check;
  readonly operations: Check;
  readonly mutation: Check;
  readonly query: Check;
}

/**
 * Creates the checks. `part` validates keys and values, `rest` wraps the check for each field that has a default, and
 * `object` checks the fields of an operation or a comparison, and `parts` a list of them. `withRange` checks an object
 * that has a range of keys besides the given fields.
 */
function createKvChecks(
  part: Check,
  rest: (check: Check) => Check,
  object: typeof fields,
  parts: typeof listOf,
  withRange: (checks: ArgumentChecks) => Check,
): KvChecks {
  const operation = (checks: ArgumentChecks): Check => object({ kind: anything, ...checks });
  const flag = rest(booleanValue);
  const query = { limit: rest(count), keysOnly: flag, countOnly: flag };
  const put = operation({ key: part, value: part, prevKv: flag });
  const remove = withRange({ kind: anything, prevKv: flag });
  const comparison = object({
    key: part,
    relation: oneOf('equal', 'notEqual', 'less', 'greater'),
    target: oneOf('version', 'createRevision', 'modRevision', 'value'),
    operand: anything,
  });
  const compares = parts((value, name) => {
    comparison(value, name);
    const { target, operand } = value as KvCompareInput;
    (target === 'value' ? part : count)(operand, `${name}.operand`);
  });
  const operations = parts(kinds({ put, delete: remove, range: withRange({ kind: anything, ...query }) }));
  const txn = operation({ compares, success: operations, failure: rest(operations) });
  return { compares, operations, mutation: kinds({ put, delete: remove, txn }), query: withRange(query) };
}

/** Checks the length first, because every part of a transaction can have a large value. */
function limitedListOf(check: Check): Check {
  const list = listOf(check);
  return (value, name) => {
    if (Array.isArray(value)) checkPartCount(value.length);
    list(value, name);
  };
}

/** A `prefix` or an `end` that is present must have a value, because omitting it would select other keys. */
function withGivenRange(checks: ArgumentChecks): Check {
  const prefixed = optionFields({ ...checks, prefix: textOrBytes });
  const bounded = optionFields({ ...checks, key: textOrBytes, end: textOrBytes });
  const single = optionFields({ ...checks, key: textOrBytes }, ['prefix', 'end']);
  return (value, name) => {
    const range = value as Readonly<Record<string, unknown>>;
    if (!('prefix' in range)) return ('end' in range ? bounded : single)(range, name);
    if (range['key'] !== undefined || range['end'] !== undefined)
      throw new InvalidArgumentError(`${name} has a prefix, so it cannot also have a key or an end`);
    prefixed(range, name);
  };
}

function withCompleteRange(checks: ArgumentChecks): Check {
  return fields({ ...checks, key: bytes, rangeEnd: bytes });
}

const given: KvChecks = createKvChecks(textOrBytes, optional, optionFields, limitedListOf, withGivenRange);
const complete: KvChecks = createKvChecks(bytes, (check) => check, fields, listOf, withCompleteRange);

const writeId: Check = fields({ session: count, seq: count });

/** Checks a request in its normalized form. */
export const kvRequest: Check = kinds({
  mutate: fields({
    mutation: complete.mutation,
    session: optional(fields({ session: count, seq: count, ackedBelow: count, after: optional(listOf(writeId)) })),
  }),
  read: fields({ query: complete.query, consistency: oneOf('linearizable', 'stale') }),
  openSession: fields({}),
  closeSession: fields({ session: count }),
});

const callOptions: ArgumentChecks = { timeoutMs: optional(milliseconds), signal: optional(signal) };
const readOptions: ArgumentChecks = { ...callOptions, consistency: optional(oneOf('linearizable', 'stale')) };
const options: Check = optional(optionFields(callOptions));
const keys: Check = either(
  'text, bytes, { prefix } or { key, end }',
  [isText, textOrBytes],
  [isBytes, textOrBytes],
  [isObject, withGivenRange({})],
);
const expected: Check = either(
  'text, bytes, { modRevision } or undefined',
  [(value) => value === undefined, anything],
  [isText, textOrBytes],
  [isBytes, textOrBytes],
  [isObject, fields({ modRevision: count })],
);

/** The argument checks for each method of `KvClient`. */
export const KV_ARGUMENTS: Readonly<
  Record<'put' | 'get' | 'range' | 'delete' | 'compareAndSet' | 'txn' | 'mutate', ArgumentChecks>
> = {
  put: { key: textOrBytes, value: textOrBytes, options },
  get: { key: textOrBytes, options: optional(optionFields(readOptions)) },
  range: {
    keys,
    options: optional(optionFields({ ...readOptions, limit: optional(count), keysOnly: optional(booleanValue) })),
  },
  delete: { keys, options },
  compareAndSet: { key: textOrBytes, expected, value: textOrBytes, options },
  txn: { compares: given.compares, success: given.operations, failure: optional(given.operations), options },
  mutate: { mutation: given.mutation, options },
};

// Normalization

/** Returns a copy of the bytes, because a request may be sent or retried long after the original call. */
export function toKvBytes(part: KvBytes): Uint8Array {
  return toOwnBytes(part);
}

/** Throws a `TooLargeError` if a bound is longer than a request may be by default. */
export function toKeyRange(wanted: KvKeys): KeyRange {
  const range = typeof wanted === 'string' || wanted instanceof Uint8Array ? { key: wanted } : wanted;
  for (const bound of boundsOf(range)) checkSize(sizeOf(bound));
  if ('prefix' in range) return prefixRange(toKvBytes(range.prefix));
  const [, end = EMPTY_BYTES] = boundsOf(range);
  return { key: toKvBytes(range.key), rangeEnd: toKvBytes(end) };
}

function boundsOf(range: KvKeyRange): readonly KvBytes[] {
  if ('prefix' in range) return [range.prefix];
  return 'end' in range ? [range.key, range.end] : [range.key];
}

/** Applies the store's limits first, so that a request that is far beyond them is neither copied nor sent. */
export function toKvMutation(mutation: KvMutationInput): KvMutation {
  checkSize(measure(mutation));
  if (mutation.kind !== 'txn') return toKvOperation(mutation) as KvMutation;
  const { compares, success, failure = [] } = mutation;
  return {
    kind: 'txn',
    compares: compares.map(toKvCompare),
    success: success.map(toKvOperation),
    failure: failure.map(toKvOperation),
  };
}

function measure(part: KvMutationInput | KvOperationInput | KvCompareInput): number {
  if (!('kind' in part)) return sizeOf(part.key) + (part.target === 'value' ? sizeOf(part.operand) : 0);
  if (part.kind === 'put') return sizeOf(part.key) + sizeOf(part.value);
  if (part.kind !== 'txn') return boundsOf(part).reduce((sum, bound) => sum + sizeOf(bound), 0);
  let size = 0;
  for (const list of [part.compares, part.success, part.failure ?? []]) {
    checkPartCount(list.length);
    for (const one of list) size += measure(one);
  }
  return size;
}

function checkPartCount(length: number): void {
  if (length > KV_TXN_PARTS_MAX)
    throw new InvalidKvRequestError(
      `too many comparisons or operations in a transaction: ${length}, but the limit is ${KV_TXN_PARTS_MAX}`,
    );
}

function sizeOf(part: KvBytes): number {
  return typeof part === 'string' ? Buffer.byteLength(part) : part.length;
}

function checkSize(size: number): void {
  if (size > KV_REQUEST_BYTES_MAX) throw new TooLargeError(`a request must not exceed ${KV_REQUEST_BYTES_MAX} bytes`);
}

function toKvOperation(operation: KvOperationInput): KvOperation {
  if (operation.kind === 'put') {
    const { key, value, prevKv = false } = operation;
    return { kind: 'put', key: toKvBytes(key), value: toKvBytes(value), prevKv };
  }
  const { key, rangeEnd } = toKeyRange(operation);
  if (operation.kind === 'delete') return { kind: 'delete', key, rangeEnd, prevKv: operation.prevKv ?? false };
  const { limit = 0, keysOnly = false, countOnly = false } = operation;
  return { kind: 'range', key, rangeEnd, limit, keysOnly, countOnly };
}

function toKvCompare(compare: KvCompareInput): KvCompare {
  const { relation, target } = compare;
  const key = toKvBytes(compare.key);
  if (target === 'value') return { key, relation, target, operand: toKvBytes(compare.operand) };
  return { key, relation, target, operand: compare.operand };
}
