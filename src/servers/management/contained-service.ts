/** Confines an unexpected error in a gRPC method, or in the encoding of its response, to that call. */
import type { Server, ServiceDefinition, UntypedHandleCall, UntypedServiceImplementation } from '@grpc/grpc-js';
import { contained, type ReportFailure } from '../../model/node/contained-failures.ts';
import { INTERNAL_ERROR, statusResponse } from '../../api/management/status.ts';
import { encodeOnce } from './shared-responses.ts';
import { TooLargeError } from '../../api/kv/kv-errors.ts';

/** The part of the server interface that is used to add services. */
export type ServiceHost = Pick<Server, 'addService'>;

type Method = (
  call: { readonly request?: unknown; emit(event: 'error', status: object): boolean },
  callback?: (status: object) => void,
) => void;

/**
 * Wraps the server so that unexpected errors in its methods are reported. grpc-js would catch them too, but it neither
 * logs nor counts them, and it leaks their messages to the caller.
 */
export function containingHost(server: Server, report: ReportFailure): ServiceHost {
  return {
    addService: (service, implementation) => {
      const definitions: Record<string, ServiceDefinition[string]> = {};
      const methods: UntypedServiceImplementation = {};
      for (const [name, definition] of Object.entries(service)) {
        definitions[name] = { ...withReportedEncoding(definition, report), requestDeserialize: decoderFor(definition) };
        const method = implementation[name] as Method | undefined;
        if (method !== undefined) methods[name] = containedMethod(method, definition.path.slice(1), report);
      }
      server.addService(definitions, methods);
    },
  };
}

function containedMethod(method: Method, name: string, report: ReportFailure): UntypedHandleCall {
  const guarded: Method = (call, callback) => {
    const fail = (status: object): unknown => (callback === undefined ? call.emit('error', status) : callback(status));
    if (call.request instanceof TooLargeError) fail(statusResponse(call.request));
    else contained(report, name, method, () => fail(INTERNAL_ERROR))(call, callback);
  };
  return guarded;
}

/**
 * grpc-js reports whatever a decoder throws as INTERNAL, so a request that is too large is decoded as its error. The
 * methods that take a stream of requests must expect that too.
 */
function decoderFor({ requestDeserialize }: ServiceDefinition[string]): (bytes: Buffer) => unknown {
  return (bytes) => {
    try {
      return requestDeserialize(bytes) as unknown;
    } catch (error) {
      if (error instanceof TooLargeError) return error;
      throw error;
    }
  };
}

function withReportedEncoding(definition: ServiceDefinition[string], report: ReportFailure): ServiceDefinition[string] {
  return {
    ...definition,
    responseSerialize: (response: object) => {
      try {
        return encodeOnce(response, definition.responseSerialize);
      } catch (error) {
        report(error, `encoding the response of ${definition.path.slice(1)}`);
        throw new Error(INTERNAL_ERROR.details, { cause: error });
      }
    },
  };
}
