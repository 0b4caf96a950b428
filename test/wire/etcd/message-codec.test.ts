/** Tests that every message in `proto/etcd` is encoded and decoded in the same way as by the protobuf library. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { loadSync } from '@grpc/proto-loader';
import * as fc from 'fast-check';
import { DecodeError } from '../../../src/base/errors.ts';
import { FIELDS } from '../../../src/gen/etcd-messages.ts';
import {
  decodeMessage,
  defaultOf,
  encodeMessage,
  type Field,
  fieldsOf,
  type MessageName,
} from '../../../src/wire/etcd/message-codec.ts';
import { ROOT } from '../../tools/source-tree.ts';

const FOLDER: string = join(ROOT, 'proto');
const NAMES = Object.keys(FIELDS) as MessageName[];

interface Codec {
  serialize(message: object): Buffer;
  deserialize(bytes: Buffer): object;
}

const library = loadSync(
  readdirSync(join(FOLDER, 'etcd')).map((file) => `etcd/${file}`),
  { includeDirs: [FOLDER], longs: String, enums: String, defaults: true, arrays: true },
) as unknown as Readonly<Record<string, Codec>>;

function arbitraryValue(field: Field, depth: number): fc.Arbitrary<unknown> {
  if (field.values !== undefined) return fc.constantFrom(...field.values);
  switch (field.type) {
    case 'bytes':
      return fc.uint8Array({ maxLength: 200 }).map((bytes) => new Uint8Array(bytes));
    case 'string':
      return fc.string({ unit: 'grapheme', maxLength: 20 });
    case 'bool':
      return fc.boolean();
    case 'uint32':
      return fc.nat(0xffff_ffff);
    case 'uint64':
      return fc.maxSafeNat();
    case 'int64':
      return fc.oneof(fc.maxSafeInteger(), fc.integer({ min: -300, max: 300 }));
    case 'int64-text':
      return fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }).map(String);
    case 'uint64-text':
      return fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }).map(String);
    default:
      return arbitraryMessage(field.type as MessageName, depth + 1);
  }
}

/** Generates arbitrary messages in which at most one field of a oneof group is set. */
function arbitraryMessage(name: MessageName, depth = 0): fc.Arbitrary<Record<string, unknown>> {
  const fields = fieldsOf(name);
  const group = fields.filter((field) => field.isInGroup);
  return fc.nat(group.length).chain((chosen) =>
    fc.record(
      Object.fromEntries(
        fields.map((field) => {
          const isAbsent = (field.isInGroup && field !== group[chosen]) || (depth > 3 && field.type.includes('.'));
          if (isAbsent) return [field.name, fc.constant(defaultOf(field))];
          const value = arbitraryValue(field, depth);
          return [field.name, field.isList ? fc.array(value, { maxLength: 2 }) : value];
        }),
      ),
      { noNullPrototype: true },
    ),
  );
}

/**
 * Normalizes a value for comparison with the library, which uses strings for 64-bit numbers, Buffers for bytes, and
 * null for a missing message.
 */
function normalize(value: unknown): unknown {
  return JSON.parse(
    JSON.stringify(value, (_, held: unknown) => {
      if (held instanceof Uint8Array) return Buffer.from(held).toString('hex');
      if (typeof held === 'object' && held !== null && 'type' in held && held.type === 'Buffer')
        return Buffer.from((held as unknown as { data: number[] }).data).toString('hex');
      if (typeof held === 'number') return String(held);
      return held === null ? undefined : held;
    }),
  );
}

test('encoding and decoding match the protobuf library', async () => {
  for (const name of NAMES) {
    const codec = library[name] as Codec;
    await fc.assert(
      fc.property(arbitraryMessage(name), (message) => {
        const bytes = encodeMessage(name, message);
        assert.deepEqual(normalize(codec.deserialize(Buffer.from(bytes))), normalize(message), name);
        assert.deepEqual(decodeMessage(name, codec.serialize(message)), message, name);
      }),
      { numRuns: 3, seed: 7 },
    );
  }
});

test('malformed messages are rejected, and unknown fields are skipped', () => {
  const put = encodeMessage('etcdserverpb.PutRequest', { key: Uint8Array.of(1), lease: '-5' });
  for (const bytes of [
    put.subarray(0, 2),
    Uint8Array.of(8, 1),
    Uint8Array.of(0, 1),
    Uint8Array.of(0x0b),
    Buffer.alloc(30, 255),
  ])
    assert.throws(() => decodeMessage('etcdserverpb.PutRequest', bytes), DecodeError);
  const further = Buffer.concat([
    put,
    Uint8Array.of(0xf8, 7, 1),
    Uint8Array.of(0xfa, 7, 1, 1),
    Uint8Array.of(0xfd, 7, 0, 0, 0, 0),
  ]);
  assert.deepEqual(decodeMessage('etcdserverpb.PutRequest', further), decodeMessage('etcdserverpb.PutRequest', put));
});
