/**
 * Converts an application's hooks into functions that take plain values, so that they can be called from another
 * thread.
 */
import type { ShardState } from '../../model/shards/shard-map.ts';
import {
  type AcquireCall,
  type HookEnd,
  HookOverError,
  type ReleaseCall,
  type ShardHooks,
  splitBySet,
} from '../../model/ports/shard-hooks.ts';
import type { Ownerships } from '../ownership/ownerships.ts';
import { ReleaseHookCalls } from '../ownership/release-hook-calls.ts';

/** Returns the reason why a call's signal was aborted. */
export function hookEndOf(signal: AbortSignal): HookEnd {
  return signal.reason instanceof HookOverError ? signal.reason.reason : 'stopped';
}

/** Returns the functions that a `NodeRunner` calls. */
export function hookCalls(
  hooks: ShardHooks,
  ownerships: Ownerships,
): {
  readonly onRelease: (call: ReleaseCall) => Promise<readonly ShardState[]>;
  readonly isReleaseHookImplicit: boolean;
  readonly onAcquire?: (call: AcquireCall) => Promise<void>;
  readonly servesBeforeAcquired?: boolean;
} {
  const { onRelease, onAcquire, servesBeforeAcquired } = hooks;
  return {
    isReleaseHookImplicit: onRelease === undefined,
    onRelease: async (call: ReleaseCall) => {
      const hook = onRelease && new ReleaseHookCalls(call, { ...hooks, onRelease }, ownerships);
      if (hook !== undefined) await ownerships.release(call, () => hook.start());
      const rest = await ownerships.whenFree(call, hook);
      const states = (await hook?.states()) ?? [];
      // If the release was canceled, the shards have resumed or another release covers them.
      if (!call.signal.aborted || hookEndOf(call.signal) === 'lost') ownerships.onReleased(rest);
      return states;
    },
    ...(onAcquire !== undefined && {
      onAcquire: async (call: AcquireCall) => {
        const { epoch, isResumed, shards, layout } = call;
        const [set] = splitBySet(shards, layout, hooks);
        if (set) await ownerships.acquire(call, (signal) => onAcquire({ ...set, epoch, isResumed, signal }));
      },
    }),
    ...(servesBeforeAcquired !== undefined && { servesBeforeAcquired }),
  };
}
