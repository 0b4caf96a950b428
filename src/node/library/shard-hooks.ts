/**
 * Converts an application's hooks into functions that take plain values, so that they can be called from another
 * thread.
 */
import { bytes as bytesArgument, checkCall, wholeNumber } from '../../base/arguments.ts';
import type { ShardId } from '../../model/ids.ts';
import { HANDED_OVER_BYTES_MAX, SHARD_STATE_BYTES_MAX, type ShardState } from '../../model/shards/shard-map.ts';
import {
  type AcquireCall,
  HandOverRefusedError,
  type HookEnd,
  HookOverError,
  type ReleaseCall,
  type ShardHooks,
  splitBySet,
} from '../../model/ports/shard-hooks.ts';
import type { Ownerships } from '../ownership/ownerships.ts';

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
      const states =
        onRelease === undefined ? [] : await ownerships.release(call, () => callReleaseHook(onRelease, call, hooks));
      const rest = await ownerships.whenFree(call, new Set(states.map(({ shard }) => shard)));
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

async function callReleaseHook(
  onRelease: NonNullable<ShardHooks['onRelease']>,
  { version, layout, shards, deadlineMs, signal }: ReleaseCall,
  hooks: ShardHooks,
): Promise<readonly ShardState[]> {
  const states = new HandOverBuffer();
  const calls = splitBySet(shards, layout, hooks).map(async (set) => {
    const numbers = set.shards.map(({ shard }) => shard);
    const released = new Set(numbers);
    const handOver = (shard: ShardId, state: Uint8Array): void => {
      checkCall({ shard: wholeNumber(), state: bytesArgument }, shard, state);
      if (!released.has(shard))
        throw new HandOverRefusedError(`shard ${shard} is not one of the shards being released`);
      states.put((set.isNext ? layout.shardCount + shard : shard) as ShardId, shard, state);
    };
    await onRelease(numbers, deadlineMs, { ...set, version, deadlineMs, signal, handOver });
  });
  // A hook that gives up because it was canceled has not failed, and the state that it has handed over is still needed.
  for (const outcome of await Promise.allSettled(calls))
    if (outcome.status === 'rejected' && !isCancellation(outcome.reason, signal)) throw outcome.reason;
  return states.states();
}

function isCancellation(error: unknown, { aborted, reason }: AbortSignal): boolean {
  return aborted && (error === reason || (error as Error | undefined)?.cause === reason);
}

/** Collects the shard states that one release hands over, and enforces their size limits. */
class HandOverBuffer {
  readonly #states: Map<ShardId, Uint8Array> = new Map();
  #size = 0;

  put(slot: ShardId, shard: ShardId, bytes: Uint8Array): void {
    if (bytes.length > SHARD_STATE_BYTES_MAX)
      throw new HandOverRefusedError(
        `the state of shard ${shard} is ${bytes.length} bytes, but the limit is ${SHARD_STATE_BYTES_MAX}`,
      );
    const size = this.#size - (this.#states.get(slot)?.length ?? 0) + bytes.length;
    if (size > HANDED_OVER_BYTES_MAX)
      throw new HandOverRefusedError(
        `the state for the released shards totals ${size} bytes, but the limit is ${HANDED_OVER_BYTES_MAX}`,
      );
    // Copy the bytes, because the application may reuse one buffer for all shards.
    this.#states.set(slot, new Uint8Array(bytes));
    this.#size = size;
  }

  states(): readonly ShardState[] {
    return [...this.#states].map(([shard, bytes]) => ({ shard, bytes }));
  }
}
