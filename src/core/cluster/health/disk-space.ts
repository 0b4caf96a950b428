/**
 * Tracks the free space on the node's disk. A voter whose disk is nearly full remains a voter and announces the
 * condition in a tag. It transfers leadership (`leader-health.ts`), has the lowest priority in elections, and stops
 * accepting entries once the disk is full. See raft.md 11.6 and R-7.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { DiskSpace } from '../../../model/cluster/disk-space.ts';
import { TAG_STORAGE } from '../../../model/gossip/tags.ts';
import { notify } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Gossip } from '../peers/gossip.ts';
import type { Replica } from '../replica/replica.ts';

interface DiskSpaceContext {
  readonly gossip: Pick<Gossip, 'changeTags'>;
  readonly ownMember: {
    readonly replica: Pick<Replica, 'raft' | 'setDiskSpace' | 'snapshots'>;
  };
}

export class DiskSpaceWatch {
  readonly #context: DiskSpaceContext;
  /** The state that the disk last reported. */
  state: DiskSpace = 'enough';
  #published: DiskSpace = 'enough';

  constructor(context: DiskSpaceContext) {
    this.#context = context;
  }

  /**
   * Handles a disk space report. If the same state is reported again while space is low, there is enough space to retry
   * a snapshot that could not be written.
   */
  onReport(state: DiskSpace, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica } = this.#context.ownMember;
    const isRepeated = state === this.state && state !== 'enough';
    if (isRepeated && replica.raft !== undefined) replica.snapshots.takeUrgently(now, effects);
    this.state = state;
  }

  /** Called after every input once the node has started. */
  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#context.ownMember.replica.setDiskSpace(this.state, now, effects);
    if (this.state === this.#published) return;
    this.#published = this.state;
    const value = this.state === 'enough' ? undefined : this.state;
    this.#context.gossip.changeTags(new Map([[TAG_STORAGE, value]]), now, effects);
    notify({ kind: 'storageRoomChanged', room: this.state }, effects);
  }
}
