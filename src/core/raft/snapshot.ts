/**
 * Handles log compaction and the snapshots received from the leader (raft.md section 10). The contents of snapshots are
 * handled by the storage layer and `cluster/`.
 */
import { assert } from '../../base/assert.ts';
import type { LogIndex, MemberId, Term } from '../../model/ids.ts';
import type { SnapshotMeta } from '../../model/cluster/log.ts';
import { becomeFollower, followLeader } from './follower.ts';
import type { RaftState } from './state.ts';

export interface ReceivedSnapshot {
  readonly from: MemberId;
  readonly term: Term;
  readonly meta: SnapshotMeta;
}

/**
 * Called when a snapshot of the applied state is durable on this node, so that the entries before `firstIndex` can be
 * dropped.
 */
export function onCompacted(state: RaftState, meta: SnapshotMeta, firstIndex: LogIndex): void {
  assert(meta.lastLog.index <= state.emittedIndex, 'a snapshot must contain only committed and applied entries');
  // A newer snapshot has replaced the log in the meantime.
  if (meta.lastLog.index < state.log.snapshotIndex) return;
  state.log.compact(meta, firstIndex);
}

/**
 * Handles a complete and verified snapshot from the leader of `term`. The snapshot's metadata never sets this node's
 * term (P-18).
 */
export function onSnapshotReceived(state: RaftState, received: ReceivedSnapshot): void {
  const { from, term, meta } = received;
  if (term < state.term) return state.drop();
  if (term > state.term) becomeFollower(state, { term, leader: undefined, reason: 'a newer term' });
  // A snapshot that arrives during an installation is dropped, and is sent again later. If the pending installation has
  // not started yet, the new snapshot replaces it.
  if (!followLeader(state, from) || state.install?.hasStarted === true) return state.drop();
  if (meta.lastLog.index <= state.commitIndex) return acknowledge(state, from, state.commitIndex);
  if (state.log.has(meta.lastLog)) {
    // The log already contains everything in the snapshot and possibly more, so only the commit index advances (raft.md
    // 10.4 step 2).
    state.commitTo(meta.lastLog.index);
    return acknowledge(state, from, meta.lastLog.index);
  }
  state.install = { meta, hasStarted: false };
}

/** Starts the installation once all earlier writes have been passed to storage. */
export function beginInstall(state: RaftState): void {
  const { install } = state;
  if (install === undefined || install.hasStarted || state.outbox.hasUnwritten) return;
  install.hasStarted = true;
  state.effects.push({ kind: 'installSnapshot', meta: install.meta });
}

/** Called when the snapshot has durably replaced the log. The term and the vote are unchanged. */
export function onSnapshotInstalled(state: RaftState, meta: SnapshotMeta): void {
  const { index } = meta.lastLog;
  assert(
    state.install?.meta.lastLog.index === index,
    'only the requested snapshot install may be reported as complete',
  );
  assert(index >= state.commitIndex, 'I-21: installing a snapshot must not lower the commit index');
  state.install = undefined;
  state.log.resetTo(meta);
  state.timing.onTruncated(0);
  state.followTiming();
  state.outbox.resetTo(index);
  state.commitIndex = index;
  state.emittedIndex = index;
  state.appliedIndex = index;
  state.announceConfiguration();
  if (state.leader !== undefined) acknowledge(state, state.leader, index);
}

/** Sends a normal acknowledgement, which makes the leader move this peer out of the `snapshot` state (E-27). */
function acknowledge(state: RaftState, leader: MemberId, match: LogIndex): void {
  // Do not echo a round number, because a snapshot does not indicate when the leader sent it.
  state.sendDurably(leader, { kind: 'appendOk', term: state.term, match, readSeq: 0 });
}
