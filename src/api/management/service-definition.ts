/**
 * Builds the service definitions that gRPC needs. `@grpc/proto-loader` is not used, because it would read the files in
 * `proto/` and describe every message for reflection, which stalls a node for a tenth of a second.
 */
import type { MethodDefinition, ServiceDefinition } from '@grpc/grpc-js';
import protobuf from 'protobufjs/light.js';
import { DEFINITIONS } from '../../gen/definitions.ts';
import { checkItemCount } from './item-count.ts';

/** The generated types assume these options. See `scripts/generate-types.mjs`. */
const CONVERSION_OPTIONS: protobuf.IConversionOptions = { longs: Number, enums: String, defaults: true, oneofs: true };

const root: protobuf.Root = protobuf.Root.fromJSON(DEFINITIONS as protobuf.INamespace);

/** Returns the definition of a service. `name` includes the package, as in `funk.v1.Node`. */
export function serviceDefinition<Definition extends ServiceDefinition>(name: string): Definition {
  const service = root.lookupService(name);
  const methods = service.methodsArray.map((method): [string, MethodDefinition<object, object>] => {
    const requestType = service.lookupType(method.requestType);
    const requestCodec = codecOf(requestType);
    const responseCodec = codecOf(service.lookupType(method.responseType));
    return [
      method.name,
      {
        path: `/${name}/${method.name}`,
        requestStream: method.requestStream === true,
        responseStream: method.responseStream === true,
        requestSerialize: requestCodec.write,
        requestDeserialize: (bytes) => {
          checkItemCount(requestType, bytes);
          return requestCodec.read(bytes);
        },
        responseSerialize: responseCodec.write,
        responseDeserialize: responseCodec.read,
      },
    ];
  });
  return Object.fromEntries(methods) as Definition;
}

function codecOf(type: protobuf.Type): {
  readonly write: (message: object) => Buffer;
  readonly read: (bytes: Buffer) => object;
} {
  return {
    // A buffer is a message that is already encoded.
    write: (message) =>
      Buffer.isBuffer(message) ? message : (type.encode(type.fromObject(message)).finish() as Buffer),
    read: (bytes) => type.toObject(type.decode(lenientReader(bytes)), CONVERSION_OPTIONS),
  };
}

/**
 * Returns a reader that replaces invalid UTF-8. protobufjs encodes a lone surrogate as invalid UTF-8, and by default
 * refuses a message that contains it, so one bad name could make a list unreadable.
 */
function lenientReader(bytes: Uint8Array): protobuf.Reader {
  const reader = protobuf.Reader.create(bytes);
  reader.stringVerify = reader.string;
  return reader;
}
