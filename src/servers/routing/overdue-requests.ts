/** Closes requests that outlast the release of their shard, so that they cannot make the release miss its deadline. */
import type { NodeHandle } from '../../api/node-handle.ts';
import { RouteError } from '../../api/routing/route-error.ts';
import { timersOf } from '../../api/timers-of.ts';
import type { ShardId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node-event.ts';
import { holdTimeMs, type Ownership } from '../../model/shard-map.ts';

/** Streams get this fraction of the time for a release. The rest is for `onRelease` to save the shard's state. */
const STREAM_SHARE = 0.8;

export type Release = Extract<NodeEvent, { kind: 'shardsReleasing' }>;

interface OpenRequest {
  readonly ownership: Ownership;
  readonly isStream: () => boolean;
  readonly close: () => void;
}

export function overdueError(): RouteError {
  return new RouteError('broken', 'the request outlasted the release of its shard; a new one will reach the new owner');
}

export class OverdueRequests {
  readonly #node: Pick<NodeHandle, 'now' | 'owns' | 'timers'>;
  readonly #isAwaited: (shard: ShardId) => boolean;
  readonly #open: Set<OpenRequest> = new Set();
  /** The latest release of each shard until its time is up, and the epoch that it ends. */
  readonly #releases: Map<ShardId, { readonly release: Release; readonly epoch: number }> = new Map();

  /** `isAwaited` returns whether a call to `whenIdle` is waiting for a shard. */
  constructor(node: Pick<NodeHandle, 'now' | 'owns' | 'timers'>, isAwaited: (shard: ShardId) => boolean) {
    this.#node = node;
    this.#isAwaited = isAwaited;
  }

  /** Registers a request, and returns a function to call when it is done. */
  watch(request: OpenRequest): () => void {
    this.#open.add(request);
    return () => void this.#open.delete(request);
  }

  onReleasing(release: Release): void {
    const { shards, epochs, deadline } = release;
    for (const [i, shard] of shards.entries()) this.#releases.set(shard, { release, epoch: epochs[i] as number });
    const leftMs = Math.max(0, deadline - this.#node.now());
    // The timers outlive a node that stops, because its streams must still be closed.
    const after = (ms: number, act: () => void): void => timersOf(this.#node).after(ms, act).keepAlive(false);
    after(STREAM_SHARE * leftMs, () => this.#close(release, () => false));
    // Closing a request does not stop a handler that has yet to respond, so it gets as long as any other hold.
    after(holdTimeMs(leftMs), () => {
      this.#close(release, this.#isAwaited);
      for (const shard of shards) if (this.#releases.get(shard)?.release === release) this.#releases.delete(shard);
    });
  }

  #close(release: Release, includesHandlers: (shard: ShardId) => boolean): void {
    for (const request of this.#open) {
      const { shard, epoch } = request.ownership;
      const latest = this.#releases.get(shard);
      if (latest?.release !== release || epoch > latest.epoch) continue;
      const hasResumed = this.#node.owns(shard)?.epoch === epoch;
      if (hasResumed || !(request.isStream() || includesHandlers(shard))) continue;
      this.#open.delete(request);
      request.close();
    }
  }
}
