/**
 * Watches of clients at this node's copy of the keys and values. The store gives each what it applies (`core/kv/watchers.ts`); here the outcomes of a turn
 * leave together, and watches that are behind read the history in short steps, with other work between them.
 */
import { unreachable } from '../../../base/assert.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { Revision } from '../../../model/kv.ts';
import type { WatchId } from '../../kv/messages.ts';
import type { Kv } from '../../kv/kv.ts';
import type { ClusterContext } from '../context.ts';
import type { ClusterEffect, WatchChange } from '../messages.ts';
import { NODE_REMOVED } from './pending-requests.ts';

/** Events that a step looks at: about half a millisecond. */
const STEP_EVENTS = 1_000;
/** Between two steps, so that they take no more than a part of the time. */
const REST_MS = 1;
/** Members of an older version hold the history back. */
const HISTORY_RETRY_MS = 1_000;

export class KvWatches {
  readonly #context: ClusterContext;
  #stepAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #historyAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** Somebody has opened a watch: then a node that would do without the agreed state needs it. */
  wasAsked = false;

  constructor(context: ClusterContext) {
    this.#context = context;
  }

  nextDeadline(): MonotonicMs {
    if (this.#watchers.hasOutput) return Number.NEGATIVE_INFINITY;
    return this.#watchers.isBehind ? this.#stepAt : Number.POSITIVE_INFINITY;
  }

  onChanges(changes: readonly WatchChange[], now: MonotonicMs): void {
    const watchers = this.#watchers;
    const wasBehind = watchers.isBehind;
    for (const change of changes) {
      switch (change.kind) {
        case 'open':
          this.wasAsked = true;
          watchers.eventsMax = this.#context.ownMember.kv.keysMax;
          watchers.open(change.watch, change.request);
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

  /** The end of a turn. */
  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    const watchers = this.#watchers;
    const { replica, self } = this.#context.ownMember;
    if (watchers.size > 0 && replica.state.hasRemoved(self)) watchers.end(NODE_REMOVED);
    if (watchers.isBehind && now >= this.#stepAt) {
      watchers.catchUp(STEP_EVENTS);
      this.#stepAt = now + REST_MS;
    }
    if (watchers.size > 0 && now >= this.#historyAt) this.#beginHistory(now, effects);
    this.#flush(effects);
  }

  /** The watch has all events up to this revision; undefined if there is no such watch. */
  progressOf(watch: WatchId): Revision | undefined {
    return this.#watchers.progressOf(watch);
  }

  /** This node has left the cluster. */
  end(reason: string, effects: ClusterEffect[]): void {
    this.#watchers.end(reason);
    this.#flush(effects);
  }

  /** Without it a watch that was paused or cut off could not go on. A cluster without keys stays so: it may still join another one. */
  #beginHistory(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { kv, replica } = this.#context.ownMember;
    if (replica.state.kv.keepsHistory || replica.state.kv.isUntouched) return;
    this.#historyAt = now + HISTORY_RETRY_MS;
    kv.beginHistory(now, effects);
  }

  get #watchers(): Kv['watchers'] {
    return this.#context.ownMember.replica.state.kv.watchers;
  }

  #flush(effects: ClusterEffect[]): void {
    if (this.#watchers.hasOutput) effects.push({ kind: 'kvWatched', outputs: this.#watchers.take() });
  }
}
