/** The list of all etcd services. Each one is implemented in its own file. */
import type { GrpcMethods } from '../../io/grpc/grpc-call.ts';
import { authService } from './auth-service.ts';
import { clusterService } from './cluster-service.ts';
import { electionService } from './election-service.ts';
import { kvService } from './kv-service.ts';
import { leaseService } from './lease-service.ts';
import { lockService } from './lock-service.ts';
import { maintenanceService } from './maintenance-service.ts';
import type { Service, ServiceContext } from './service.ts';
import { watchService } from './watch-service.ts';

const SERVICES: readonly ((context: ServiceContext) => Service)[] = [
  kvService,
  watchService,
  leaseService,
  clusterService,
  maintenanceService,
  authService,
  lockService,
  electionService,
];

export function methodsOf(context: ServiceContext): GrpcMethods {
  return new Map(SERVICES.flatMap((service) => Object.entries(service(context))));
}
