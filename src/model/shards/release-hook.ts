/** Lets a router find out from an ownership whether the application is still releasing its shard. */
import type { Ownership } from './shard-map.ts';

/** The key of a hidden method of ownerships. It is registered, because each entry point may have its own copy. */
export const IS_HOOK_RUNNING: unique symbol = Symbol.for('funknode.isReleaseHookRunning');

/** Returns whether `onRelease` is running for the shard, even if this ownership of it has ended earlier. */
export function isReleaseHookRunning(ownership: Ownership & { readonly [IS_HOOK_RUNNING]?: () => boolean }): boolean {
  return ownership[IS_HOOK_RUNNING]?.() === true;
}
