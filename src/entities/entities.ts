/** The function that starts entities on a node. */
import { hostOf } from '../api/node-host.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import type { Entities, EntityClass } from './entity.ts';
import { checkSetup, type EntitiesOptions, toSettings } from './options.ts';
import { EntityRuntime } from './runtime.ts';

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
