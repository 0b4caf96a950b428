/**
 * Calls `onRelease` for one release, and collects the state that it hands over. A shard that a hold or a routed request
 * still uses gets its call afterward. Otherwise, the hook would hand over and discard a cache that this work then
 * changes, and the next owner would continue from the older state. If the work takes too long for that, the next owner
 * gets no state, and loads the shard as after a crash.
 */
import { bytes as bytesArgument, checkCall, wholeNumber } from '../../base/arguments.ts';
import type { ShardId } from '../../model/ids.ts';
import { HandOverRefusedError, type ReleaseCall, type ShardHooks, splitBySet } from '../../model/ports/shard-hooks.ts';
import { HANDED_OVER_BYTES_MAX, SHARD_STATE_BYTES_MAX, type ShardState } from '../../model/shards/shard-map.ts';
import type { HookProgress, Ownerships } from './ownerships.ts';

type Hooks = ShardHooks & { readonly onRelease: NonNullable<ShardHooks['onRelease']> };
type Slots = ReleaseCall['shards'];

const OUTDATED =
  'the state of a shard was not passed to its next owner, because a hold or a routed request finished after handOver() ' +
  'and may have changed it: in onRelease, wait for such work, as with router.whenIdle(), before you call handOver()';

export class ReleaseHookCalls implements HookProgress {
  isRunning = false;
  ended: Promise<void> = Promise.resolve();
  readonly #call: ReleaseCall;
  readonly #hooks: Hooks;
  readonly #ownerships: Ownerships;
  readonly #states: HandOverBuffer = new HandOverBuffer();
  /** The shards that were in use at the start, until their call has resolved. */
  readonly #deferred: Set<ShardId> = new Set();
  /** The shards that were still in use when their state was handed over, each with a test for finished work. */
  readonly #early: Map<ShardId, () => boolean> = new Map();
  readonly #errors: unknown[] = [];

  constructor(call: ReleaseCall, hooks: Hooks, ownerships: Ownerships) {
    this.#call = call;
    this.#hooks = hooks;
    this.#ownerships = ownerships;
  }

  /** Resolves when the call for the shards that are not in use has resolved. */
  async start(): Promise<void> {
    const { used = [], unused = [] } = Object.groupBy(this.#call.shards, (slot) =>
      this.#ownerships.isInUse(slot) ? 'used' : 'unused',
    );
    if (used.length > 0) this.ended = this.#callWhenUnused(used);
    if (await this.#callHook(unused)) return;
    // The release must not end before its last call, or `onAcquire` could overlap that call.
    await this.ended;
    throw this.#errors[0];
  }

  needs(slot: ShardId): boolean {
    return this.#deferred.has(slot) || this.#states.has(slot);
  }

  /** Resolves with the state to hand over when all calls have resolved. */
  async states(): Promise<readonly ShardState[]> {
    await this.ended;
    if (this.#errors.length > 0) throw this.#errors[0];
    // Work that is still running at the end of a release is aborted, but work that has finished may have been acknowledged.
    const { aborted } = this.#call.signal;
    const outdated = new Set(
      [...this.#early].flatMap(([slot, hasFinished]) => (aborted || hasFinished() ? [slot] : [])),
    );
    if (outdated.size > 0) this.#ownerships.warn(OUTDATED);
    return this.#states.states().filter(({ shard }) => !outdated.has(shard));
  }

  async #callWhenUnused(used: Slots): Promise<void> {
    this.isRunning = true;
    for (const { shard } of used) this.#deferred.add(shard);
    const calls: Promise<boolean>[] = [];
    for await (const slots of this.#ownerships.whenUnused(this.#call, used)) calls.push(this.#callHook(slots));
    await Promise.all(calls);
    this.isRunning = false;
  }

  /** Resolves with false if the hook has failed. */
  async #callHook(slots: Slots): Promise<boolean> {
    const { version, layout, deadlineMs, signal } = this.#call;
    const used = new Map(slots.flatMap((slot) => (this.#deferred.has(slot.shard) ? [[slot.shard, slot]] : [])));
    const errors = this.#errors.length;
    await this.#ownerships.runHook(slots, async () => {
      const calls = splitBySet(slots, layout, this.#hooks).map(async (set) => {
        const numbers = set.shards.map(({ shard }) => shard);
        const released = new Set(numbers);
        const handOver = (shard: ShardId, state: Uint8Array): void => {
          checkCall({ shard: wholeNumber(), state: bytesArgument }, shard, state);
          if (!released.has(shard))
            throw new HandOverRefusedError(`shard ${shard} is not one of the shards being released`);
          const slot = (set.isNext ? layout.shardCount + shard : shard) as ShardId;
          this.#states.put(slot, shard, state);
          const owned = used.get(slot);
          if (owned !== undefined && this.#ownerships.isInUse(owned))
            this.#early.set(slot, this.#ownerships.watchUse(owned));
          else this.#early.delete(slot);
        };
        await this.#hooks.onRelease(numbers, deadlineMs, { ...set, version, deadlineMs, signal, handOver });
      });
      // A hook that gives up because it was canceled has not failed, and the state that it has handed over is still needed.
      for (const outcome of await Promise.allSettled(calls))
        if (outcome.status === 'rejected' && !isCancellation(outcome.reason, signal)) this.#errors.push(outcome.reason);
    });
    if (this.#errors.length > errors) return false;
    for (const { shard } of slots) this.#deferred.delete(shard);
    return true;
  }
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

  has(slot: ShardId): boolean {
    return this.#states.has(slot);
  }

  states(): readonly ShardState[] {
    return [...this.#states].map(([shard, bytes]) => ({ shard, bytes }));
  }
}
