/** Confines an unexpected error in a gRPC method, or in the encoding of its response, to that call. */
import type { Server, ServiceDefinition, UntypedHandleCall, UntypedServiceImplementation } from '@grpc/grpc-js';
import { contained, type ReportFailure } from '../../model/node/contained-failures.ts';
import { INTERNAL_ERROR } from '../../api/management/status.ts';
import { encodeOnce } from './shared-responses.ts';

/** The part of the server interface that is used to add services. */
export type ServiceHost = Pick<Server, 'addService'>;

type Method = (call: { emit(event: 'error', status: object): boolean }, callback?: (status: object) => void) => void;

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
        definitions[name] = withReportedEncoding(definition, report);
        const method = implementation[name] as Method | undefined;
        if (method !== undefined) methods[name] = containedMethod(method, definition.path.slice(1), report);
      }
      server.addService(definitions, methods);
    },
  };
}

function containedMethod(method: Method, name: string, report: ReportFailure): UntypedHandleCall {
  const guarded: Method = (call, callback) => {
    const fail = (): unknown =>
      callback === undefined ? call.emit('error', INTERNAL_ERROR) : callback(INTERNAL_ERROR);
    contained(report, name, method, fail)(call, callback);
  };
  return guarded;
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
