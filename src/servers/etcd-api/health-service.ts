/**
 * Implements grpc.health.v1 for the client port. As in etcd, the server is SERVING whenever it accepts calls, even
 * without a leader, and individual services have no status. Callers do not need credentials.
 */
import type { GrpcCall, GrpcMethod, GrpcMethods } from '../../io/grpc/grpc-call.ts';
import { OK, STATUS } from '../../io/grpc/status.ts';
import { BESIDE_ORIGINAL_SERVICE } from '../../model/cluster/merge-status.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { STOPPED_SERVICE, stoppedTrailers } from '../../model/cluster/stopped-cluster.ts';
import { FieldReader } from '../../wire/etcd/field-reader.ts';
import { endWithError } from './etcd-error.ts';
import { etcdIdOf } from './reply-header.ts';

export const HEALTH_WATCH = '/grpc.health.v1.Health/Watch';

/** The encoded HealthCheckResponse messages. */
const SERVING: Uint8Array = Uint8Array.of(8, 1);
const SERVICE_UNKNOWN: Uint8Array = Uint8Array.of(8, 3);

export function healthMethods(
  view: () => Pick<NodeView, 'clusterId' | 'isBesideOriginal' | 'supersededBy'>,
): GrpcMethods {
  const check = (call: GrpcCall, service: string): void => {
    if (service === '' || (service === BESIDE_ORIGINAL_SERVICE && view().isBesideOriginal)) return call.reply(SERVING);
    const trailers = service === STOPPED_SERVICE ? stoppedTrailers(view(), etcdIdOf) : undefined;
    if (trailers === undefined) return call.end({ code: STATUS.notFound, message: 'unknown service' });
    call.send(SERVING);
    call.end({ ...OK, trailers });
  };
  return new Map([
    ['/grpc.health.v1.Health/Check', healthMethod(check)],
    // The status never changes, so the call stays open until the client cancels it or the server stops.
    [HEALTH_WATCH, healthMethod((call, service) => void call.send(service === '' ? SERVING : SERVICE_UNKNOWN))],
  ]);
}

function healthMethod(respond: (call: GrpcCall, service: string) => void): GrpcMethod {
  return {
    kind: 'unary',
    handle: (call, request) => {
      try {
        respond(call, readServiceName(request));
      } catch (error) {
        endWithError(call, error);
      }
    },
  };
}

function readServiceName(request: Uint8Array): string {
  let service = '';
  const reader = new FieldReader(request);
  while (reader.next()) {
    if (reader.field === 1) service = reader.text();
    else reader.skip();
  }
  return service;
}
