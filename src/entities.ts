/**
 * Entities are objects that live in one process of the cluster and survive its failure. To use them, write `import {
 * Entity, entities } from 'funknode/entities'`.
 */
export { InvalidArgumentError } from './base/arguments.ts';
export { FunkError } from './base/errors.ts';
export { entities } from './entities/entities.ts';
export { type Entities, Entity, type EntityClass, type EntityRef, type WaitForOptions } from './entities/entity.ts';
export { EntityError, type EntityErrorCode } from './entities/errors.ts';
export type { EntitiesOptions } from './entities/options.ts';
export type { CallOptions, EntityDetails, EntityInfo, EntityListOptions } from './entities/public-types.ts';
export type { PostgresPool } from './entities/store/postgres-queries.ts';
export type { EntityCounts } from './model/workloads/entity-counts.ts';
