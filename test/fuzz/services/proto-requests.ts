/** Generates requests for every method on the management port from the protobuf definitions. */
import protobuf from 'protobufjs/light.js';
import { DEFINITIONS } from '../../../src/gen/definitions.ts';
import { loadProtos } from '../../../src/api/management/protos.ts';
import type { AwkwardValues } from '../awkward-values.ts';

export interface ProtoMethod {
  /** The full name, in the form `package.Service/Method`. */
  readonly name: string;
  readonly request: protobuf.Type;
}

const root: protobuf.Root = protobuf.Root.fromJSON(DEFINITIONS as protobuf.INamespace);
const SERVED: readonly string[] = Object.values(loadProtos()).flatMap((service: object) =>
  Object.values(service).map(({ path }: { path: string }) => path.slice(1)),
);

export const PROTO_METHODS: readonly ProtoMethod[] = [
  ...SERVED,
  'grpc.health.v1.Health/Check',
  'grpc.health.v1.Health/Watch',
].map((name) => {
  const [serviceName = '', methodName = ''] = name.split('/');
  const service = root.lookupService(serviceName);
  return { name, request: service.lookupType(service.methods[methodName]?.requestType ?? '') };
});

/**
 * Values that pass a field's validation, so that the fuzzer reaches the code behind it. Other fields get only edge-case
 * values.
 */
const MEANINGFUL: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries({
    'nodeId without joined exclude include nodes name from to holder': 'n1 n2 n3 __proto__ constructor zone=a',
    change: 'add add delete grant revoke password',
    operation: 'list install use remove',
    resize: 'begin done abort',
    target: 'value version createRevision modRevision',
    relation: 'equal notEqual less greater',
    allows: 'read write readwrite',
    nodeRole: 'voter non-voter non-member',
    'user role roles': 'ann ops __proto__ constructor',
    addresses: '127.0.0.1:1 127.0.0.2:7946 127.0.0.1:7950 127.0.0.1:7948 [::1]:1',
    kinds: 'member command warning',
    'key rangeEnd': 'a b big/ big0 \0 HvY8ubRZMgafUOWvrOadwOckVa1wN3QWAo46FVKbVN8=',
  }).flatMap(([fields, words]) => fields.split(' ').map((field) => [field, words.split(' ')] as const)),
);

/**
 * Generates a request as a plain object. About a third of the requests have many edge-case fields. The others have few,
 * and therefore reach deeper code.
 */
export function generateRequest(values: AwkwardValues, type: protobuf.Type): Record<string, unknown> {
  return generateMessage(values, type, values.pick([0.05, 0.2, 0.7]));
}

function generateMessage(values: AwkwardValues, type: protobuf.Type, rate: number): Record<string, unknown> {
  const presence = type.fieldsArray.length > 7 ? 0.2 : 0.8;
  const fields = type.fieldsArray.filter(() => values.chance(presence));
  return Object.fromEntries(
    fields.map((field) => {
      const one = (): unknown => generateValue(values, field.resolve() as protobuf.Field, rate);
      if (field instanceof protobuf.MapField) {
        const key = (): unknown => generateValue(values, new protobuf.Field('key', 1, field.keyType), rate);
        return [field.name, Object.fromEntries(Array.from({ length: values.below(4) }, () => [key(), one()]))];
      }
      if (!field.repeated) return [field.name, one()];
      const items = Array.from({ length: 1 + values.below(3) }, one);
      // A long list repeats a few items, which must be small.
      const isLong = values.chance(rate / 2) && JSON.stringify(items).length < 500;
      const length = isLong ? values.length(4_096) : items.length;
      return [field.name, Array.from({ length }, (_, at) => items[at % items.length])];
    }),
  );
}

function generateValue(values: AwkwardValues, { name, type, resolvedType }: protobuf.Field, rate: number): unknown {
  if (resolvedType instanceof protobuf.Type) return generateMessage(values, resolvedType, rate);
  const isAwkward = values.chance(rate);
  if (type === 'bool') return values.chance(0.5);
  if (type === 'string' || type === 'bytes') {
    const words = isAwkward ? undefined : MEANINGFUL.get(name);
    const lengthMax = isAwkward ? 1_048_577 : 40;
    if (type === 'string') return words === undefined ? values.string(lengthMax) : values.pick(words);
    return (words === undefined ? values.bytes(lengthMax) : Buffer.from(values.pick(words))).toString('base64');
  }
  if (!isAwkward) return name.endsWith('Ms') ? values.pick([0, 1_000, 60_000]) : values.below(64);
  if (type === 'double' || type === 'float') return values.number();
  const narrow = type.startsWith('u') ? BigInt.asUintN : BigInt.asIntN;
  return type.endsWith('64') ? String(narrow(64, values.integer())) : Number(narrow(32, values.integer()));
}
