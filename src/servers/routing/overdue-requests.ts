/** Closes the requests that a release is waiting for, before they make it miss its deadline. */
import type { NodeHandle } from '../../api/node-handle.ts';
import { timersOf } from '../../api/timers-of.ts';
import type { ShardId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node-event.ts';
import { OwnershipEndedError } from '../../model/ports/shard-hooks.ts';
import { holdTimeMs, type Ownership } from '../../model/shard-map.ts';

/** Streams get this fraction of the time for a release. The rest is for `onRelease` to save the shard's state. */
const STREAM_SHARE = 0.8;

export type Release = Extract<NodeEvent, { kind: 'shardsReleasing' }>;

interface OpenRequest {
  readonly ownership: Ownership;
  readonly isStream: () => boolean;
  /** Returns whether a call to `whenIdle` is waiting for the request. */
  readonly isAwaited: () => boolean;
  readonly close: () => void;
}

interface WatchedRequest extends OpenRequest {
  hasSeenRelease: boolean;
  /** Whether it has outlived an earlier release, so that its ownership says nothing about the current one. */
  isLeftOver: boolean;
}

/**
 * What a release can no longer wait for. Each stage includes the earlier ones.
 *
 * - `streams`: the streams that `whenIdle` is waiting for.
 * - `handlers`: all requests that `whenIdle` is waiting for. Closing a request does not stop a handler that has yet to
 *   respond, so it gets as long as any other hold.
 * - `hook`: all requests, if the shard has still not been released. The holds have expired by then, so `onRelease` is
 *   about to cost the node its lease, and it may be waiting for the requests without `whenIdle`.
 */
type Overdue = 'nothing' | 'streams' | 'handlers' | 'hook';

interface ShardRelease {
  readonly release: Release;
  /** The epoch that the release ends. */
  readonly epoch: number;
  overdue: Overdue;
}

export class OverdueRequests {
  readonly #node: Pick<NodeHandle, 'now' | 'owns' | 'timers'>;
  readonly #open: Set<WatchedRequest> = new Set();
  /** The latest release of each shard, until its time is up. */
  readonly #releases: Map<ShardId, ShardRelease> = new Map();

  constructor(node: Pick<NodeHandle, 'now' | 'owns' | 'timers'>) {
    this.#node = node;
  }

  /** Registers a request, and returns a function to call when it is done. */
  watch({ ownership, isStream, isAwaited, close }: OpenRequest): () => void {
    const request = { ownership, isStream, isAwaited, close, hasSeenRelease: false, isLeftOver: false };
    this.#open.add(request);
    return () => void this.#open.delete(request);
  }

  onReleasing(release: Release): void {
    const { shards, epochs, deadline } = release;
    for (const [i, shard] of shards.entries())
      this.#releases.set(shard, { release, epoch: epochs[i] as number, overdue: 'nothing' });
    for (const request of this.#open) {
      if (this.#releases.get(request.ownership.shard)?.release !== release) continue;
      request.isLeftOver = request.hasSeenRelease && isReleased(request.ownership);
      request.hasSeenRelease = true;
    }
    const leftMs = Math.max(0, deadline - this.#node.now());
    const after = (ms: number, act: () => void): void => timersOf(this.#node).after(ms, act).keepAlive(false);
    after(STREAM_SHARE * leftMs, () => this.#advance(release, 'streams'));
    after(holdTimeMs(leftMs), () => this.#advance(release, 'handlers'));
    after((holdTimeMs(leftMs) + leftMs) / 2, () => {
      this.#advance(release, 'hook');
      for (const shard of shards) if (this.#releases.get(shard)?.release === release) this.#releases.delete(shard);
    });
  }

  /** Called when `whenIdle` starts to wait, which a hook may do after the streams have used up their time. */
  onAwaited(shards: readonly ShardId[]): void {
    const isLate = shards.some((shard) => (this.#releases.get(shard)?.overdue ?? 'nothing') !== 'nothing');
    // The hook may belong to a new release, whose event has yet to reach the router.
    if (isLate) queueMicrotask(() => this.#closeOverdue());
  }

  #advance(release: Release, overdue: Overdue): void {
    for (const shard of release.shards) {
      const latest = this.#releases.get(shard);
      if (latest?.release === release) latest.overdue = overdue;
    }
    this.#closeOverdue();
  }

  #closeOverdue(): void {
    for (const request of this.#open) {
      if (!this.#isOverdue(request)) continue;
      this.#open.delete(request);
      request.close();
    }
  }

  #isOverdue({ ownership, isStream, isAwaited, isLeftOver }: WatchedRequest): boolean {
    const { shard, epoch } = ownership;
    const latest = this.#releases.get(shard);
    if (latest === undefined || latest.overdue === 'nothing' || epoch > latest.epoch) return false;
    const hasResumed = this.#node.owns(shard)?.epoch === epoch;
    // A call to `whenIdle` can outlive the release, for example if the hook has raced it against a timeout.
    const hasFinished = !isLeftOver && isReleased(ownership);
    if (hasResumed || hasFinished) return false;
    if (isAwaited()) return isStream() || latest.overdue !== 'streams';
    return latest.overdue === 'hook' && !ownership.signal.aborted;
  }
}

function isReleased({ signal }: Ownership): boolean {
  return signal.reason instanceof OwnershipEndedError && signal.reason.reason === 'released';
}
