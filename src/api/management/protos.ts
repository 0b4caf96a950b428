/** The services exposed on the management port. */
import type { ServiceDefinition } from '@grpc/grpc-js';
import { once } from '../../base/once.ts';
import type { ClusterLeaderServiceDefinition } from '../../gen/clusterpb/ClusterLeaderService.ts';
import type { KvDefinition } from '../../gen/funk/v1/Kv.ts';
import type { NodeDefinition } from '../../gen/funk/v1/Node.ts';
import type { OperationsDefinition } from '../../gen/funk/v1/Operations.ts';
import type { OwnershipDefinition } from '../../gen/funk/v1/Ownership.ts';
import type { SecurityDefinition } from '../../gen/funk/v1/Security.ts';
import type { ClusterManagementDefinition } from '../../gen/managepb/ClusterManagement.ts';
import { serviceDefinition } from './service-definition.ts';

const MANAGEMENT_SERVICE = 'managepb.ClusterManagement';
const LEADER_SERVICE = 'clusterpb.ClusterLeaderService';
export const NODE_SERVICE = 'funk.v1.Node';
export const KV_SERVICE = 'funk.v1.Kv';
export const SECURITY_SERVICE = 'funk.v1.Security';
const OPERATIONS_SERVICE = 'funk.v1.Operations';

export interface Protos {
  readonly management: ClusterManagementDefinition & ServiceDefinition;
  readonly leader: ClusterLeaderServiceDefinition & ServiceDefinition;
  readonly node: NodeDefinition & ServiceDefinition;
  readonly kv: KvDefinition & ServiceDefinition;
  readonly security: SecurityDefinition & ServiceDefinition;
  readonly operations: OperationsDefinition & ServiceDefinition;
  readonly ownership: OwnershipDefinition & ServiceDefinition;
}

/** Loads the service definitions, which are shared by the server and by all code that calls another node. */
export const loadProtos: () => Protos = once(() => ({
  management: serviceDefinition<Protos['management']>(MANAGEMENT_SERVICE),
  leader: serviceDefinition<Protos['leader']>(LEADER_SERVICE),
  node: serviceDefinition<Protos['node']>(NODE_SERVICE),
  kv: serviceDefinition<Protos['kv']>(KV_SERVICE),
  security: serviceDefinition<Protos['security']>(SECURITY_SERVICE),
  operations: serviceDefinition<Protos['operations']>(OPERATIONS_SERVICE),
  ownership: serviceDefinition<Protos['ownership']>('funk.v1.Ownership'),
}));
