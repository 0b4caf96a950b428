/**
 * Makes the definition of a service as gRPC needs it. The package `@grpc/proto-loader` would read the files of `proto/` and describe each message for
 * reflection, which held up a node for a tenth of a second.
 */
import type { MethodDefinition, ServiceDefinition } from '@grpc/grpc-js';
import protobuf from 'protobufjs/light.js';
import { DEFINITIONS } from '../../gen/definitions.ts';

/** The generated types assume them: see `scripts/generate-types.mjs`. */
const READING: protobuf.IConversionOptions = { longs: Number, enums: String, defaults: true, oneofs: true };

const root: protobuf.Root = protobuf.Root.fromJSON(DEFINITIONS as protobuf.INamespace);

/** `name`: with its package, such as `funk.v1.Node`. */
export function serviceDefinition<Definition extends ServiceDefinition>(name: string): Definition {
  const service = root.lookupService(name);
  const methods = service.methodsArray.map((method): [string, MethodDefinition<object, object>] => {
    const [asked, answered] = [codecOf(service, method.requestType), codecOf(service, method.responseType)];
    return [
      method.name,
      {
        path: `/${name}/${method.name}`,
        requestStream: method.requestStream === true,
        responseStream: method.responseStream === true,
        requestSerialize: asked.write,
        requestDeserialize: asked.read,
        responseSerialize: answered.write,
        responseDeserialize: answered.read,
      },
    ];
  });
  return Object.fromEntries(methods) as Definition;
}

function codecOf(
  service: protobuf.Service,
  typeName: string,
): { readonly write: (message: object) => Buffer; readonly read: (bytes: Buffer) => object } {
  const type = service.lookupType(typeName);
  return {
    write: (message) => type.encode(type.fromObject(message)).finish() as Buffer,
    read: (bytes) => type.toObject(type.decode(bytes), READING),
  };
}
