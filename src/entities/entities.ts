/** The public interface of entities. */
import { hostOf } from '../api/node-host.ts';
import type { EntityCounts } from '../model/workloads/entity-counts.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import type { CallOptions } from './caller.ts';
import type { Entity, EntityClass, EntityRef } from './entity.ts';
import { checkSetup, type EntitiesOptions, toSettings } from './options.ts';
import { EntityRuntime } from './runtime.ts';

/** An entity as it is saved. */
export interface EntityInfo {
  readonly className: string;
  readonly key: string;
  /** The ID of the node that owns the entity's shard. */
  readonly owner: string;
  readonly stateBytes: number;
  /** When the alarm is due, if one is set. */
  readonly alarm: Date | undefined;
  /** How often that alarm has failed. */
  readonly alarmFailures: number;
  /** The reason for its last failure. */
  readonly alarmError: string | undefined;
}

export interface EntityDetails extends EntityInfo {
  readonly state: unknown;
}

export interface EntityListOptions {
  /** Lists only the keys after this one. Pass the last key of a page to get the next page. Default: none. */
  readonly after?: string;
  /** The maximum number of entities. Default: all. */
  readonly limit?: number;
}

export interface Entities extends AsyncDisposable {
  /**
   * Returns a reference to the entity with this key. It costs nothing until you call one of its methods.
   * @throws {InvalidArgumentError} if the class was not passed to `entities()`, or if the key is invalid.
   */
  get<Instance extends Entity>(Class: EntityClass<Instance>, key: string, options?: CallOptions): EntityRef<Instance>;
  /**
   * Resolves when every shard owner has the class, and the method if you name one. There is no timeout by default. With
   * `timeoutMs`, it rejects with a `FUNK_TIMED_OUT` error that names the owners that lack it.
   */
  whenAvailable<Instance extends Entity>(
    Class: EntityClass<Instance>,
    method?: keyof Instance & string,
    options?: CallOptions,
  ): Promise<void>;
  /** Lists the saved entities of a class, ordered by key. You can also pass the name of a removed class. */
  list(Class: EntityClass | string, options?: EntityListOptions): Promise<EntityInfo[]>;
  /** Reads an entity's saved state without activating it. Resolves with undefined if it has none. */
  inspect(Class: EntityClass | string, key: string): Promise<EntityDetails | undefined>;
  /** Deletes an entity's state and alarm through its owner, without activating it. Resolves with true if it existed. */
  delete(Class: EntityClass | string, key: string): Promise<boolean>;
  /** Lists the entities whose alarm has failed and is waiting for a retry, the most overdue first. */
  failingAlarms(): Promise<EntityInfo[]>;
  /** Returns this process's counters, which the node also exports as `funknode_entities_*` metrics. */
  stats(): EntityCounts;
  /** Stops hosting and calling entities. This happens automatically when the node stops. It does not move shards. */
  close(): Promise<void>;
}

/**
 * Hosts the entities whose keys belong to this node's shards, and returns the object through which you call entities
 * on any node. Call it on every node that owns shards, preferably before `node.start()`. The names in `classes` are
 * part of the stored keys. A second call with the same node and `name` returns the same object, and replaces the
 * classes that have the same names.
 * @throws {InvalidArgumentError} if an argument is invalid.
 */
export function entities(
  node: FunkNode,
  classes: Readonly<Record<string, EntityClass>>,
  options: EntitiesOptions = {},
): Entities {
  checkSetup(node, classes, options);
  const running = hostOf(node).entityServices.get(toSettings(options).name) as EntityRuntime | undefined;
  running?.update(classes, options);
  return (running ?? new EntityRuntime(node, classes, options)).app;
}
