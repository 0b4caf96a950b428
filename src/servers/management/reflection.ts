/**
 * Implements gRPC server reflection from the generated descriptors. Versions v1 and v1alpha have the same messages,
 * which are defined in `grpc/reflection/v1/reflection.proto` of https://github.com/grpc/grpc-proto.
 */
import { type ServerDuplexStream, status } from '@grpc/grpc-js';
import protobuf from 'protobufjs/light.js';
import { INTERNAL_ERROR } from '../../api/management/status.ts';
import { once } from '../../base/once.ts';
import { REFLECTED_FILES, type ReflectedFile } from '../../gen/reflection-definitions.ts';
import { contained, type ReportFailure } from '../../model/node/contained-failures.ts';
import type { ServiceHost } from './contained-service.ts';

const METHOD = 'ServerReflectionInfo';
const SERVICES = ['grpc.reflection.v1.ServerReflection', 'grpc.reflection.v1alpha.ServerReflection'] as const;

/** The field numbers of `ServerReflectionRequest`. All but `host` belong to one `oneof`. */
const REQUEST = { host: 1, file: 3, symbol: 4, extension: 5, extensionNumbers: 6, services: 7 } as const;
/** The field numbers of `ServerReflectionResponse`. */
const RESPONSE = { host: 1, request: 2, files: 4, services: 6, error: 7 } as const;
const LENGTH_DELIMITED = 2;

interface ReflectionRequest {
  readonly bytes: Buffer;
  readonly host: string;
  /** The number of the field that is set in the `oneof`, or 0. */
  readonly kind: number;
  readonly name: string;
}

const filesBySymbol: () => ReadonlyMap<string, ReflectedFile> = once(
  () =>
    new Map(
      REFLECTED_FILES.flatMap((file) => file.symbols.split(' ').map((name) => [`${file.package}.${name}`, file])),
    ),
);

/** Adds both versions to the server. */
export function addReflection(server: ServiceHost, report: ReportFailure): void {
  const same = (bytes: Buffer): Buffer => bytes;
  for (const name of SERVICES) {
    const definition = {
      path: `/${name}/${METHOD}`,
      requestStream: true,
      responseStream: true,
      requestSerialize: same,
      requestDeserialize: decodeRequest,
      responseSerialize: same,
      responseDeserialize: same,
    };
    const handler = (call: ServerDuplexStream<ReflectionRequest, Uint8Array>): void => serve(call, report);
    server.addService({ [METHOD]: definition }, { [METHOD]: handler });
  }
}

function serve(call: ServerDuplexStream<ReflectionRequest, Uint8Array>, report: ReportFailure): void {
  const onData = (request: ReflectionRequest): void => {
    // A small request can produce a large response, so pause reading requests until the client has consumed the
    // responses.
    if (!call.write(encodeResponse(request))) call.pause();
  };
  const fail = (): unknown => call.emit('error', INTERNAL_ERROR);
  call.on('drain', () => call.resume());
  call.on('end', () => call.end());
  call.on('data', contained(report, METHOD, onData, fail));
}

/** Throws if the message is malformed, which grpc-js reports to the caller. */
function decodeRequest(bytes: Buffer): ReflectionRequest {
  const request = { bytes, host: '', kind: 0, name: '' };
  const reader = protobuf.Reader.create(bytes);
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    const field = tag >>> 3;
    const isDelimited = (tag & 7) === LENGTH_DELIMITED;
    if (isDelimited && field === REQUEST.host) request.host = reader.string();
    else if (isDelimited && field >= REQUEST.file && field <= REQUEST.services) {
      request.kind = field;
      request.name = reader.string();
    } else reader.skipType(tag & 7, 0, field);
  }
  return request;
}

function encodeResponse({ bytes, host, kind, name }: ReflectionRequest): Uint8Array {
  const out = protobuf.Writer.create();
  const field = (number: number): protobuf.Writer => out.uint32((number << 3) | LENGTH_DELIMITED);
  const writeError = (code: status, message: string): void => {
    field(RESPONSE.error).fork();
    out.uint32(1 << 3).int32(code);
    field(2).string(message).ldelim();
  };
  const writeFile = (file: ReflectedFile | undefined, what: string): void => {
    if (file === undefined) return writeError(status.NOT_FOUND, `${what} not found: ${name}`);
    field(RESPONSE.files).fork();
    field(1).bytes(Buffer.from(file.descriptor, 'base64')).ldelim();
  };
  field(RESPONSE.host).string(host);
  field(RESPONSE.request).bytes(bytes);
  switch (kind) {
    case REQUEST.file:
      writeFile(
        REFLECTED_FILES.find((file) => file.name === name),
        'File',
      );
      break;
    case REQUEST.symbol:
      writeFile(filesBySymbol().get(name), 'Symbol');
      break;
    case REQUEST.extension:
    case REQUEST.extensionNumbers:
      writeError(status.NOT_FOUND, 'No message has extensions');
      break;
    case REQUEST.services:
      field(RESPONSE.services).fork();
      for (const service of REFLECTED_FILES.flatMap(({ services }) => services)) {
        field(1).fork();
        field(1).string(service).ldelim();
      }
      out.ldelim();
      break;
    default:
      writeError(status.UNIMPLEMENTED, 'The request is empty, or of an unknown kind');
  }
  return out.finish();
}
