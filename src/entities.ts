/**
 * Entities are objects that live in one process of the cluster and survive its failure. To use them, write `import {
 * Entity, entities } from 'funknode/entities'`.
 */
export { InvalidArgumentError } from './base/arguments.ts';
export { FunkError } from './base/errors.ts';
export type { CallOptions } from './entities/caller.ts';
export {
  type Entities,
  type EntityDetails,
  type EntityInfo,
  type EntityListOptions,
  entities,
} from './entities/entities.ts';
export { Entity, type EntityClass, type EntityRef, type WaitForOptions } from './entities/entity.ts';
export { EntityError, type EntityErrorCode } from './entities/errors.ts';
export type { EntitiesOptions } from './entities/options.ts';
export type { PostgresPool } from './entities/store/postgres-queries.ts';
export type { EntityCounts } from './model/workloads/entity-counts.ts';
