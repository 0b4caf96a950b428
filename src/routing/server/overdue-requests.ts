/**
 * Closes the requests that a release is waiting for, before they make it miss its deadline. Only `onRelease` can wait
 * that long, because holds expire. It may do so without `whenIdle`, so a hook that is still running counts as waiting.
 */
import type { NodeHandle } from '../../api/node-handle.ts';
import { timersOf } from '../../api/timers-of.ts';
import type { ShardId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import { holdTimeMs, type Ownership } from '../../model/shards/shard-map.ts';
import { emitWarning } from '../../io/process-warning.ts';

/** Streams get this fraction of the time for a release. The rest is for `onRelease` to save the shard's state. */
const STREAM_SHARE = 0.8;
const WARN_AFTER_STOP_MS = 10_000;

export type Release = Extract<NodeEvent, { kind: 'shardsReleasing' }>;

type ReleasingNode = Pick<NodeHandle, 'now' | 'owns' | 'timers' | 'isReleaseHookRunning'>;

interface OpenRequest {
  readonly ownership: Ownership;
  readonly isStream: () => boolean;
  /** Whether `whenIdle` waits for the request. */
  readonly isCounted: boolean;
  readonly close: () => void;
}

export class OverdueRequests {
  readonly #node: ReleasingNode;
  readonly #isAwaited: (shard: ShardId) => boolean;
  readonly #open: Set<OpenRequest> = new Set();
  /** The latest release of each shard until its time is up, and the epoch that it ends. */
  readonly #releases: Map<ShardId, { readonly release: Release; readonly epoch: number }> = new Map();

  /** `isAwaited` returns whether a call to `whenIdle` is waiting for a shard. */
  constructor(node: ReleasingNode, isAwaited: (shard: ShardId) => boolean) {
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
    const after = (ms: number, act: () => void): void => timersOf(this.#node).after(ms, act).keepAlive(false);
    const isAwaited = ({ ownership }: OpenRequest): boolean => this.#isAwaited(ownership.shard);
    // A hook that is in `whenIdle` is known to be waiting only for the requests that it counts.
    after(STREAM_SHARE * leftMs, () =>
      this.#close(release, (request) => request.isStream() && (request.isCounted || !isAwaited(request))),
    );
    // Closing a request does not stop a handler that has yet to respond, so it gets as long as any other hold.
    after(holdTimeMs(leftMs), () => {
      this.#close(release, (request) => request.isStream() || isAwaited(request));
      for (const shard of shards) if (this.#releases.get(shard)?.release === release) this.#releases.delete(shard);
    });
  }

  /** Explains why the process does not exit, if streams remain. */
  onStopped(service: string): void {
    const warn = (): void => {
      if (this.#open.size === 0) return;
      emitWarning(
        `the node has stopped, but ${service} still has open responses (${this.#open.size}), which its server waits for when it closes; if they are endless, end them when ownership.signal is aborted`,
      );
    };
    if (this.#open.size > 0) timersOf(this.#node).after(WARN_AFTER_STOP_MS, warn).keepAlive(false);
  }

  #close(release: Release, isDue: (request: OpenRequest) => boolean): void {
    // Select them first, because closing one can end a call to `whenIdle`.
    const overdue = [...this.#open].filter((request) => this.#isWaiting(release, request.ownership) && isDue(request));
    for (const request of overdue) {
      const wasOpen = this.#open.delete(request);
      if (wasOpen) request.close();
    }
  }

  #isWaiting(release: Release, ownership: Ownership): boolean {
    const { shard, epoch } = ownership;
    const latest = this.#releases.get(shard);
    if (latest?.release !== release || epoch > latest.epoch) return false;
    const hasResumed = this.#node.owns(shard)?.epoch === epoch;
    return !hasResumed && this.#node.isReleaseHookRunning(shard);
  }
}
