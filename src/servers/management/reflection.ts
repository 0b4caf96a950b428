/**
 * Implements gRPC server reflection, v1 and v1alpha. The descriptors are built on the first call, because building them
 * takes longer than the rest of the server's startup and most servers never need them.
 */
import { type ServerDuplexStream, type ServiceDefinition, status } from '@grpc/grpc-js';
import { fromJSON, type PackageDefinition } from '@grpc/proto-loader';
import { ReflectionService } from '@grpc/reflection';
import { assert } from '../../base/assert.ts';
import { inOwnTurn } from '../../io/own-turn.ts';
import type { ServiceHost } from './contained-service.ts';
import { INTERNAL_ERROR } from '../../api/management/status.ts';
import { contained, type ReportFailure } from '../../model/node/contained-failures.ts';

/** The two versions have the same messages, so one implementation serves both. */
interface Reflection {
  readonly method: ServiceDefinition[string];
  readonly respond: (request: unknown) => unknown;
}

/**
 * The private part of `ReflectionService` that we use. Its public `addToServer` method reads files from disk, which are
 * not available in a bundled application.
 */
interface ReflectionInternals {
  readonly v1: { handleServerReflectionRequest(request: unknown): unknown };
}

const METHOD = 'ServerReflectionInfo';
const SERVICES = ['grpc.reflection.v1.ServerReflection', 'grpc.reflection.v1alpha.ServerReflection'] as const;

/** Adds both versions to the server. */
export function addReflection(server: ServiceHost, report: ReportFailure): void {
  let loading: Promise<Reflection> | undefined;
  for (const name of SERVICES) {
    server.addService(bytesService(`/${name}/${METHOD}`), {
      [METHOD]: (call: ServerDuplexStream<Buffer, Buffer>): void => {
        loading ??= loadReflection();
        loading
          .then((reflection) => reply(call, reflection, report))
          .catch((error: unknown) => {
            report(error, METHOD);
            call.emit('error', INTERNAL_ERROR);
          });
      },
    });
  }
}

/**
 * Defines the service in terms of raw bytes, so that it can be registered before the message definitions are loaded.
 */
function bytesService(path: string): ServiceDefinition {
  const same = (bytes: Buffer): Buffer => bytes;
  return {
    [METHOD]: {
      path,
      requestStream: true,
      responseStream: true,
      requestSerialize: same,
      requestDeserialize: same,
      responseSerialize: same,
      responseDeserialize: same,
    },
  };
}

async function loadReflection(): Promise<Reflection> {
  const { FILE_DESCRIPTORS, REFLECTION_DEFINITIONS } = await import('../../gen/reflection-definitions.ts');
  const fileDescriptorProtos = FILE_DESCRIPTORS.map((text) => Buffer.from(text, 'base64'));
  const described = { files: { fileDescriptorProtos } } as unknown as PackageDefinition;
  const { v1 } = await inOwnTurn(() => new ReflectionService(described) as unknown as ReflectionInternals);
  const options = { longs: String, enums: String, defaults: true, oneofs: true };
  const loaded = await inOwnTurn(() => fromJSON(REFLECTION_DEFINITIONS, options));
  const method = (loaded[SERVICES[0]] as ServiceDefinition)[METHOD];
  assert(method !== undefined, `the service must have the method ${METHOD}`);
  return { method, respond: (request) => v1.handleServerReflectionRequest(request) };
}

function reply(call: ServerDuplexStream<Buffer, Buffer>, { method, respond }: Reflection, report: ReportFailure): void {
  const onData = (bytes: Buffer): void => {
    let request: unknown;
    try {
      request = method.requestDeserialize(bytes);
    } catch (error) {
      // Use the same error message as grpc-js does for a malformed request.
      call.emit('error', { code: status.INTERNAL, details: `Error deserializing request: ${String(error)}` });
      return;
    }
    // A small request can produce a large response, so pause reading requests until the client has consumed the
    // responses.
    if (!call.write(method.responseSerialize(respond(request)))) call.pause();
  };
  const fail = (): unknown => call.emit('error', INTERNAL_ERROR);
  call.on('drain', () => call.resume());
  call.on('end', () => call.end());
  call.on('data', contained(report, METHOD, onData, fail));
}
