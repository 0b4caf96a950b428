/**
 * Generates requests with edge-case contents for every etcd API method from its field tables, both as protobuf and as
 * JSON.
 */
import { METHODS, type Methods } from '../../src/gen/etcd-messages.ts';
import { type Field, fieldsOf } from '../../src/wire/etcd/message-codec.ts';
import { type AwkwardValues, nested } from './awkward-values.ts';

export type Path = keyof Methods;

/**
 * A message or a field in both encodings. The fuzzer encodes them itself because the node's encoders cannot express
 * extreme values.
 */
export interface Encoded {
  readonly proto: Buffer;
  readonly json: string;
}

export interface EtcdRequest {
  readonly path: Path;
  readonly messages: readonly Encoded[];
}

const PATHS: readonly Path[] = Object.keys(METHODS) as Path[];
const FREQUENT: readonly Path[] = [
  ...(['Range', 'Range', 'Put', 'Put', 'Txn', 'Txn', 'Txn', 'DeleteRange'] as const).map(
    (name) => `/etcdserverpb.KV/${name}` as const,
  ),
  '/etcdserverpb.Watch/Watch',
  '/etcdserverpb.Lease/LeaseGrant',
];
/**
 * The set is small so that requests operate on the same keys. The `big/` and `many/` prefixes are populated in advance.
 */
const KEYS: readonly string[] = ['a', 'a/1', 'b', 'big/', 'big/1', 'many/', 'many/7', '\0'];
const RANGE_ENDS: readonly string[] = ['\0', 'b', 'big0', 'many0', ''];
/** The list omits `root`, because changing that user would lock the fuzzer out. */
const NAMES: readonly string[] = ['u', 'r', '__proto__', 'constructor'];
const LEASES: readonly bigint[] = [0n, 1n, 2n, -1n, 2n ** 63n - 1n, -(2n ** 63n)];
const REQUEST_BYTES = 1_536 * 1_024;

export function generateRequest(values: AwkwardValues): EtcdRequest {
  const path = values.pick(values.chance(0.5) ? FREQUENT : PATHS);
  const { request, streams } = METHODS[path];
  const count = streams === 'client server' ? values.pick([0, 1, 1, 3, 20]) : 1;
  const messages = Array.from({ length: count }, () => generateMessage(values, fieldsOf(request), 0));
  if (path !== '/etcdserverpb.KV/Txn' || values.chance(0.75)) return { path, messages };
  return { path, messages: messages.map((message) => nestTransaction(message, values.depth())) };
}

/** Returns a transaction that puts the given keys. */
export function putAll(keys: readonly string[], value: Buffer): EtcdRequest {
  const puts = keys.map((key) => delimited(2, delimited(2, delimited(1, Buffer.from(key)), delimited(2, value))));
  const json = keys.map((key) => ({ request_put: { key: btoa(key), value: value.toString('base64') } }));
  return {
    path: '/etcdserverpb.KV/Txn',
    messages: [{ proto: Buffer.concat(puts), json: JSON.stringify({ success: json }) }],
  };
}

function generateMessage(values: AwkwardValues, fields: readonly Field[], depth: number): Encoded {
  const group = fields.filter(({ isInGroup }) => isInGroup);
  const chosen = values.pick(group);
  const probability = (field: Field): number => {
    if (field.isInGroup) return field === chosen ? 0.99 : 0.01;
    if (['key', 'name', 'ID', 'TTL', 'role', 'user', 'perm', 'leader', 'success'].includes(field.name)) return 0.97;
    return field.name.startsWith('ignore') || field.name.endsWith('evision') ? 0.1 : 0.4;
  };
  const present = fields.filter((field) => values.chance(probability(field)));
  if (present.length > 0 && values.chance(0.03)) present.push(values.pick(present));
  const parts = present.map((field) => generateField(values, field, depth));
  if (values.chance(0.05))
    parts.push({
      proto: delimited(999, values.bytes()),
      json: `${JSON.stringify(values.string(200))}:${values.json()}`,
    });
  return { proto: Buffer.concat(parts.map(({ proto }) => proto)), json: `{${parts.map(({ json }) => json).join()}}` };
}

function generateField(values: AwkwardValues, field: Field, depth: number): Encoded {
  const name = JSON.stringify(values.chance(0.8) ? field.protoName : field.name);
  const { proto, json } = field.isList ? generateList(values, field, depth) : generateValue(values, field, depth);
  return { proto, json: `${name}:${values.chance(0.01) ? values.json() : json}` };
}

function generateList(values: AwkwardValues, field: Field, depth: number): Encoded {
  if (field.values !== undefined && values.chance(0.1)) {
    const length = values.length(REQUEST_BYTES - 100);
    return { proto: delimited(field.number, Buffer.alloc(length)), json: `[${'0,'.repeat(length)}0]` };
  }
  const length = depth > 4 ? 0 : values.below(4);
  let items = Array.from({ length }, () => generateValue(values, field, depth));
  const [first] = items;
  if (first !== undefined && first.json.length < 500 && depth < 3 && values.chance(0.1))
    items = Array.from({ length: values.pick([60, 127, 128, 129, 1_000]) }, () => first);
  return { proto: Buffer.concat(items.map(({ proto }) => proto)), json: `[${items.map(({ json }) => json).join()}]` };
}

function generateValue(values: AwkwardValues, field: Field, depth: number): Encoded {
  const { number, type } = field;
  const integer = (value: bigint, json: string): Encoded => ({
    proto: Buffer.concat([varint(number * 8), varint(value)]),
    json,
  });
  if (field.values !== undefined) {
    const value = values.chance(0.97) ? BigInt(values.below(field.values.length)) : values.integer();
    return integer(value, values.chance(0.5) ? String(value) : `"${field.values[Number(value)]}"`);
  }
  if (type === 'bool') return values.chance(0.7) ? integer(1n, 'true') : integer(0n, 'false');
  if (type === 'bytes') {
    const bytes = generateBytes(values, field.name);
    return { proto: delimited(number, bytes), json: `"${bytes.toString('base64')}"` };
  }
  if (type === 'string') {
    const text = values.chance(0.5) ? values.pick(NAMES) : values.string(values.pick([65_536, REQUEST_BYTES - 100]));
    return {
      proto: delimited(number, values.chance(0.05) ? values.bytes() : Buffer.from(text)),
      json: JSON.stringify(text),
    };
  }
  if (type.includes('.')) {
    const { proto, json } = generateMessage(values, field.fields(), depth + 1);
    return { proto: delimited(number, proto), json };
  }
  const usual = type === 'int64-text' ? values.pick(LEASES) : BigInt(values.below(values.pick([5, 500])));
  const value = values.chance(0.6) ? usual : values.integer();
  return integer(value, values.chance(0.7) ? `"${value}"` : String(value));
}

function generateBytes(values: AwkwardValues, name: string): Buffer {
  if (name === 'value') return values.bytes(values.chance(0.2) ? REQUEST_BYTES - values.below(64) : 65_536);
  return values.chance(0.7) ? Buffer.from(values.pick(name === 'rangeEnd' ? RANGE_ENDS : KEYS)) : values.bytes();
}

function nestTransaction(inner: Encoded, depth: number): Encoded {
  const heads: Buffer[] = [];
  let size = inner.proto.length;
  for (let level = 0; level < 2 * depth; level++) {
    // Alternate between RequestOp.request_txn and TxnRequest.success.
    const head = Buffer.concat([varint((level % 2 === 0 ? 4 : 2) * 8 + 2), varint(size)]);
    heads.push(head);
    size += head.length;
  }
  return {
    proto: Buffer.concat([...heads.reverse(), inner.proto]),
    json: nested('{"success":[{"request_txn":', inner.json, '}]}', depth),
  };
}

function delimited(field: number, ...pieces: readonly Buffer[]): Buffer {
  const bytes = Buffer.concat(pieces);
  return Buffer.concat([varint(field * 8 + 2), varint(bytes.length), bytes]);
}

export function varint(value: number | bigint): Buffer {
  const bytes: number[] = [];
  let rest = BigInt.asUintN(64, BigInt(value));
  for (; rest >= 0x80n; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  return Buffer.from([...bytes, Number(rest)]);
}
