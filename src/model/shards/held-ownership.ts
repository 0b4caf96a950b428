/**
 * Lets entities serve a shard that the application holds during its release. The holder, such as a routed request, may
 * be waiting for an entity, and the entity would otherwise wait for the shard to move.
 */
import type { ShardId } from '../ids.ts';
import type { Ownership } from './shard-map.ts';

/** The keys of hidden members of nodes and ownerships. They are registered, because each entry point may have a copy. */
const HELD_SHARDS: unique symbol = Symbol.for('funknode.heldShards');
export const HOLD_FOR_ENTITY: unique symbol = Symbol.for('funknode.holdForEntity');
export const HOLD_FOR_TASK: unique symbol = Symbol.for('funknode.holdForTask');

/** A hold that has delayed a release for this long, or for half of `releaseTimeout`, causes a warning. */
export const SLOW_HOLD_MS = 5_000;

interface HeldShards {
  findHeld(shard: ShardId): Ownership | undefined;
  isReleaseHeld(): boolean;
}

export function provideHeldOwnerships(node: object, held: () => HeldShards | undefined): void {
  Object.defineProperty(node, HELD_SHARDS, { get: held });
}

/** Returns whether the application holds a shard that is being released. */
export function isReleaseHeld(node: object): boolean {
  return (node as { readonly [HELD_SHARDS]?: HeldShards })[HELD_SHARDS]?.isReleaseHeld() === true;
}

/**
 * Returns a shard's ownership if its release is waiting for the application's holds, on this or another shard, and has
 * time left for another entity call.
 */
export function heldOwnership(node: object, shard: ShardId): Ownership | undefined {
  return (node as { readonly [HELD_SHARDS]?: HeldShards })[HELD_SHARDS]?.findHeld(shard);
}

/** Works like `hold`, but `heldOwnership` ignores it. Otherwise, a steady flow of calls would prolong the release. */
export function holdForEntity(ownership: Ownership & { readonly [HOLD_FOR_ENTITY]?: () => () => void }): () => void {
  return ownership[HOLD_FOR_ENTITY]?.() ?? ownership.hold();
}

/** Works like `hold`, but causes no warning if it delays a release, because a task set names its slow tasks itself. */
export function holdForTask(ownership: Ownership & { readonly [HOLD_FOR_TASK]?: () => () => void }): () => void {
  return ownership[HOLD_FOR_TASK]?.() ?? ownership.hold();
}
