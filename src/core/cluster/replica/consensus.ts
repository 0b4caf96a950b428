/** The interface between a replica and its consensus backend, which is either the Raft core or a standalone etcd. */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId } from '../../../model/ids.ts';
import type { RaftStats } from '../../../model/node/node-stats.ts';
import type { EtcdLogEffect } from '../../etcd-backend/messages.ts';
import type { RaftEffect, RaftInput, RaftStatusView } from '../../raft/messages.ts';

export type ConsensusEffect = RaftEffect | EtcdLogEffect;

export interface Consensus extends RaftStatusView {
  readonly isConfigurationDurable: boolean;
  readonly unsyncedSince: MonotonicMs | undefined;
  /** The durations of the log's recent syncs. Backends without a local log omit them. */
  readonly latestSyncMs?: number;
  readonly sustainedSyncMs?: number;
  readonly compactFloor: number;
  readonly stats: RaftStats;
  /**
   * Returns true if this node is the leader and the member is responding to it. Backends without voters omit this
   * method.
   */
  hears?(member: MemberId): boolean;
  /** Returns true if this node is the leader and may promote the learner now. */
  isCaughtUp?(learner: MemberId): boolean;
  /** Returns true if this node is the leader and the member's disk keeps it from storing committed entries. */
  isStalled?(member: MemberId): boolean;
  step(input: RaftInput, now: MonotonicMs, effects: ConsensusEffect[]): void;
  tick(now: MonotonicMs, effects: ConsensusEffect[]): void;
  nextDeadline(): MonotonicMs;
  check(): void;
}
