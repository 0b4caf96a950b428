/** The list of all etcd services. Each one is implemented in its own file. */
import { authService } from './auth-service.ts';
import { clusterService } from './cluster-service.ts';
import { electionService } from './election-service.ts';
import { kvService } from './kv-service.ts';
import { leaseService } from './lease-service.ts';
import { lockService } from './lock-service.ts';
import { maintenanceService } from './maintenance-service.ts';
import type { CreateService } from './service.ts';
import { watchService } from './watch-service.ts';

export const SERVICES: readonly CreateService[] = [
  kvService,
  watchService,
  leaseService,
  clusterService,
  maintenanceService,
  authService,
  lockService,
  electionService,
];
