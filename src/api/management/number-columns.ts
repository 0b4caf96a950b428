/**
 * Speeds up the encoding of fields that have a number for every shard. protobufjs allocates several objects for each
 * number, which for 65,535 shards stalls a node for longer than its leader lease allows.
 */
import type protobuf from 'protobufjs/light.js';
import { ByteWriter } from '../../base/bytes.ts';

const LENGTH_DELIMITED = 2;

type Columns = Readonly<Record<string, readonly number[] | undefined>>;

/** Replaces the encoding of some of a type's packed fields. Their values must be non-negative integers. */
export function encodeColumnsDirectly(type: protobuf.Type, names: readonly string[]): void {
  const { fromObject, encode } = type.setup();
  const fields = type.fieldsArray.filter(({ name }) => names.includes(name));
  const omitted = Object.fromEntries(names.map((name) => [name, undefined]));
  type.fromObject = (object: Columns) => {
    const columns = Object.fromEntries(names.map((name) => [name, object[name]]));
    return Object.assign(fromObject.call(type, { ...object, ...omitted }), columns);
  };
  type.encode = (message: object, given?: protobuf.Writer) => {
    const writer = encode.call(type, { ...message, ...omitted }, given);
    for (const { id, name } of fields) {
      const values = (message as Columns)[name] ?? [];
      if (values.length > 0) writer.uint32(id * 8 + LENGTH_DELIMITED).bytes(packNumbers(values));
    }
    return writer;
  };
}

function packNumbers(values: readonly number[]): Uint8Array {
  const out = new ByteWriter(2 * values.length);
  for (const value of values) out.varint(value);
  return out.take();
}
