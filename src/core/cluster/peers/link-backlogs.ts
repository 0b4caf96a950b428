/**
 * Tracks the peer links that have a backlog. A message on such a link is slow, not lost, so timeouts for resending it
 * or giving up run from the end of the backlog. The link itself times out if it makes no progress (raft.md 12.5).
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId } from '../../../model/ids.ts';
import type { BacklogChange } from '../../../model/cluster/link-backlog.ts';

/** Beyond this number of peers, the backlogs that have ended are forgotten. */
const PEERS_MAX = 8_192;
const ONGOING: number = Number.POSITIVE_INFINITY;

export class LinkBacklogs {
  readonly #endedAt: Map<MemberId, MonotonicMs> = new Map();

  onChange(peer: MemberId, change: BacklogChange, now: MonotonicMs): void {
    if (this.#endedAt.size > PEERS_MAX)
      for (const other of this.#endedAt.keys()) if (!this.has(other)) this.#endedAt.delete(other);
    this.#endedAt.set(peer, change === 'ended' ? now : ONGOING);
  }

  has(peer: MemberId): boolean {
    return this.#endedAt.get(peer) === ONGOING;
  }

  hadAnySince(time: MonotonicMs): boolean {
    return [...this.#endedAt.values()].some((endedAt) => endedAt >= time);
  }

  /** Returns the last time at which the link to the peer had a backlog, or -Infinity if it never had one. */
  lastAt(peer: MemberId, now: MonotonicMs): MonotonicMs {
    return Math.min(now, this.#endedAt.get(peer) ?? Number.NEGATIVE_INFINITY);
  }
}
