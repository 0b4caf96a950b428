/**
 * Lets entities serve a shard that the application holds during its release. The holder, such as a routed request, may
 * be waiting for an entity, and the entity would otherwise wait for the shard to move.
 */
import type { ShardId } from './ids.ts';
import type { Ownership } from './shard-map.ts';

/** The keys of hidden methods of nodes and ownerships. They are registered, because each entry point may have a copy. */
const FIND_HELD: unique symbol = Symbol.for('funknode.findHeldOwnership');
export const HOLD_FOR_ENTITY: unique symbol = Symbol.for('funknode.holdForEntity');

type FindHeld = (shard: ShardId) => Ownership | undefined;

export function provideHeldOwnerships(node: object, find: FindHeld): void {
  Object.defineProperty(node, FIND_HELD, { value: find });
}

/**
 * Returns a shard's ownership if its release is waiting for the application's holds, on this or another shard, and has
 * time left for another entity call.
 */
export function heldOwnership(node: object, shard: ShardId): Ownership | undefined {
  return (node as { readonly [FIND_HELD]?: FindHeld })[FIND_HELD]?.(shard);
}

/** Works like `hold`, but `heldOwnership` ignores it. Otherwise, a steady flow of calls would prolong the release. */
export function holdForEntity(ownership: Ownership & { readonly [HOLD_FOR_ENTITY]?: () => () => void }): () => void {
  return ownership[HOLD_FOR_ENTITY]?.() ?? ownership.hold();
}
