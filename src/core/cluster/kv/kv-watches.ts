/**
 * Manages client watches on this node's copy of the store. The store passes each applied change to the watches
 * (`core/kv/watchers.ts`). This class emits each turn's output as one batch, and lets lagging watches catch up from the
 * history in short steps that are interleaved with other work.
 */
import { unreachable } from '../../../base/assert.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { ClusterId, MemberId } from '../../../model/ids.ts';
import type { Revision } from '../../../model/kv/kv.ts';
import { stoppedReason } from '../../../model/cluster/stopped-cluster.ts';
import type { Kv } from '../../kv/kv.ts';
import type { WatchId } from '../../kv/messages.ts';
import type { ClusterEffect, WatchChange } from '../messages.ts';
import type { Replica } from '../replica/replica.ts';
import type { KvService } from './kv-service.ts';
import { NODE_REMOVED } from './pending-requests.ts';

/** The number of events processed in one step. A step takes about half a millisecond. */
const STEP_EVENTS = 1_000;
/** The pause between steps, which limits the CPU time that catching up can use. */
const STEP_INTERVAL_MS = 1;
/**
 * The interval between attempts to turn on history retention, which can be blocked by members that run an older
 * version.
 */
const HISTORY_RETRY_MS = 1_000;

export interface KvWatchesContext {
  readonly ownMember: {
    readonly kv: Pick<KvService, 'beginHistory' | 'keysMax' | 'reportWaiting'>;
    readonly replica: Pick<Replica, 'state'>;
    readonly self: MemberId;
    readonly supersededBy: ClusterId | undefined;
  };
}

export class KvWatches {
  readonly #context: KvWatchesContext;
  #stepAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #historyAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /**
   * Whether a watch has ever been opened. If so, even a node that would otherwise not need the replicated state must
   * follow it.
   */
  hasOpenedWatch = false;

  constructor(context: KvWatchesContext) {
    this.#context = context;
  }

  nextDeadline(): MonotonicMs {
    if (this.#watchers().hasOutput) return Number.NEGATIVE_INFINITY;
    return this.#watchers().isBehind ? this.#stepAt : Number.POSITIVE_INFINITY;
  }

  onChanges(changes: readonly WatchChange[], now: MonotonicMs, effects: ClusterEffect[]): void {
    const watchers = this.#watchers();
    const wasBehind = watchers.isBehind;
    for (const change of changes) {
      switch (change.kind) {
        case 'open':
          this.hasOpenedWatch = true;
          watchers.eventsMax = this.#context.ownMember.kv.keysMax;
          watchers.open(change.watch, change.request);
          this.#context.ownMember.kv.reportWaiting(now, effects);
          break;
        case 'pause':
          watchers.pause(change.watch);
          break;
        case 'resume':
          watchers.resume(change.watch);
          break;
        case 'close':
          watchers.close(change.watch);
          break;
        default:
          unreachable(change);
      }
    }
    if (!wasBehind) this.#stepAt = now;
  }

  /** Called at the end of a turn. */
  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    const watchers = this.#watchers();
    const { replica, self, supersededBy } = this.#context.ownMember;
    if (watchers.size > 0 && supersededBy !== undefined) watchers.end(stoppedReason(supersededBy));
    if (watchers.size > 0 && replica.state.hasRemoved(self)) watchers.end(NODE_REMOVED);
    if (watchers.isBehind && now >= this.#stepAt) {
      watchers.catchUp(STEP_EVENTS);
      this.#stepAt = now + STEP_INTERVAL_MS;
    }
    if (watchers.size > 0 && now >= this.#historyAt) this.#beginHistory(now, effects);
    // A watch that has just had an event is likely to get more.
    if (watchers.hasOutput) this.#context.ownMember.kv.reportWaiting(now, effects);
    this.flush(effects);
  }

  /** Returns the revision up to which the watch has received all events, or undefined if the watch does not exist. */
  progressOf(watch: WatchId): Revision | undefined {
    return this.#watchers().progressOf(watch);
  }

  /** Ends all watches when this node leaves the cluster. */
  end(reason: string, effects: ClusterEffect[]): void {
    this.#watchers().end(reason);
    this.flush(effects);
  }

  /**
   * Turns on history retention, which a paused or disconnected watch needs in order to resume. A cluster that has no
   * keys is left unchanged, so that it can still be merged into another cluster.
   */
  #beginHistory(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { kv, replica } = this.#context.ownMember;
    if (replica.state.kv.keepsHistory || replica.state.isStoreUnused) return;
    this.#historyAt = now + HISTORY_RETRY_MS;
    kv.beginHistory(now, effects);
  }

  #watchers(): Kv['watchers'] {
    return this.#context.ownMember.replica.state.kv.watchers;
  }

  flush(effects: ClusterEffect[]): void {
    if (this.#watchers().hasOutput) effects.push({ kind: 'kvWatched', outputs: this.#watchers().take() });
  }
}
