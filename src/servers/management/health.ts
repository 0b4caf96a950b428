/** Implements grpc.health.v1. The server and its services are SERVING while the node is Operational. */
import { Metadata, type sendUnaryData, type ServerUnaryCall, type ServerWritableStream, status } from '@grpc/grpc-js';
import { SystemClock } from '../../io/system-clock.ts';
import { BESIDE_ORIGINAL_SERVICE } from '../../model/cluster/merge-status.ts';
import type { NodeState } from '../../model/node/node-state.ts';
import { presentedClusterId, STOPPED_SERVICE, stoppedTrailers } from '../../model/cluster/stopped-cluster.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { CLUSTER_ID_KEY, CREATED_KEY, HAS_LEADER_KEY, NOW_KEY, TERM_KEY } from '../../api/management/grpc-options.ts';
import { serviceDefinition } from '../../api/management/service-definition.ts';
import type { StreamRegistry } from './stream-registry.ts';
import type { ServiceHost } from './contained-service.ts';
import { boundedDetails } from '../../api/management/status.ts';

const HEALTH_SERVICE = 'grpc.health.v1.Health';
/** The service name that stands for the whole server. */
const WHOLE_SERVER = '';

interface HealthRequest {
  readonly service: string;
}
type Status = 'SERVING' | 'NOT_SERVING' | 'SERVICE_UNKNOWN';
interface HealthResponse {
  readonly status: Status;
}
type Watch = ServerWritableStream<HealthRequest, HealthResponse>;

/** Adds the health service. Returns a function that notifies its watchers that the server is stopping. */
export function addHealth(options: {
  readonly server: ServiceHost;
  readonly handle: NodeHandle;
  readonly services: readonly string[];
  readonly streams: StreamRegistry;
}): () => void {
  const { server, handle, streams } = options;
  const names: ReadonlySet<string> = new Set([WHOLE_SERVER, ...options.services]);
  const watches: Map<Watch, Status> = new Map();
  let state = handle.view().state;
  const statusOf = (service: string): Status => (names.has(service) ? toServingStatus(state) : 'SERVICE_UNKNOWN');
  const notify = (watch: Watch): void => {
    const now = statusOf(watch.request.service);
    if (watches.get(watch) === now) return;
    watches.set(watch, now);
    watch.write({ status: now });
  };
  const enter = (next: NodeState): void => {
    state = next;
    for (const watch of watches.keys()) notify(watch);
  };
  server.addService(serviceDefinition(HEALTH_SERVICE), {
    Check: (call: ServerUnaryCall<HealthRequest, HealthResponse>, callback: sendUnaryData<HealthResponse>): void => {
      const { service } = call.request;
      if (call.metadata.get(CLUSTER_ID_KEY).length > 0) call.sendMetadata(identityHeaders(handle));
      const stopped = service === STOPPED_SERVICE ? stoppedTrailers(handle.view()) : undefined;
      if (names.has(service)) callback(null, { status: statusOf(service) });
      else if (stopped !== undefined) callback(null, { status: 'SERVING' }, toMetadata(stopped));
      else if (service === BESIDE_ORIGINAL_SERVICE && handle.view().isBesideOriginal)
        callback(null, { status: 'SERVING' });
      else
        callback({ code: status.NOT_FOUND, details: boundedDetails(`Health status unknown for service ${service}`) });
    },
    List: (_call: ServerUnaryCall<object, object>, callback: sendUnaryData<object>): void => {
      callback(null, { statuses: Object.fromEntries([...names].map((name) => [name, { status: statusOf(name) }])) });
    },
    Watch: (call: Watch): void => {
      const leave = streams.enter({ end: () => call.end() });
      if (leave === undefined) {
        call.emit('error', { code: status.RESOURCE_EXHAUSTED, details: 'too many open streams' });
        return;
      }
      call.on('cancelled', () => {
        leave();
        watches.delete(call);
      });
      notify(call);
    },
  });
  const unsubscribe = handle.subscribe((event) => {
    if (event.kind === 'stateChanged') enter(event.to);
  });
  return () => {
    unsubscribe();
    enter('Stopping');
  };
}

function toServingStatus(state: NodeState): 'SERVING' | 'NOT_SERVING' {
  return state === 'Operational' ? 'SERVING' : 'NOT_SERVING';
}

function toMetadata(fields: Readonly<Record<string, string>>): Metadata {
  const metadata = new Metadata();
  for (const [key, value] of Object.entries(fields)) metadata.set(key, value);
  return metadata;
}

function identityHeaders(handle: NodeHandle): Metadata {
  const view = handle.view();
  const { clusterCreatedMs = 0, leader, term } = view;
  const clusterId = presentedClusterId(view);
  const headers = new Metadata();
  if (clusterId !== undefined) headers.set(CLUSTER_ID_KEY, clusterId);
  headers.set(HAS_LEADER_KEY, String(leader !== undefined));
  headers.set(CREATED_KEY, String(clusterCreatedMs));
  headers.set(NOW_KEY, String(new SystemClock().wall()));
  headers.set(TERM_KEY, String(term));
  return headers;
}
