/** Compaction, and snapshots received from the leader. Their bytes are handled by storage and `cluster/`. raft.md section 10. */
import { assert } from '../../base/assert.ts';
import type { LogIndex, MemberId, Term } from '../../model/ids.ts';
import type { SnapshotMeta } from '../../model/log.ts';
import { becomeFollower, followLeader } from './follower.ts';
import type { RaftState } from './state.ts';

export interface ReceivedSnapshot {
  readonly from: MemberId;
  readonly term: Term;
  readonly meta: SnapshotMeta;
}

/** A snapshot of applied state is durable here: entries before `firstIndex` may go. */
export function onCompacted(state: RaftState, meta: SnapshotMeta, firstIndex: LogIndex): void {
  assert(meta.lastLog.index <= state.emittedIndex, 'a snapshot must contain only committed and applied entries');
  // Meanwhile a newer snapshot has replaced the log.
  if (meta.lastLog.index < state.log.snapshotIndex) return;
  state.log.compact(meta, firstIndex);
}

/** A complete and verified snapshot of the leader of `term`. Its metadata never sets our term (P-18). */
export function onSnapshotReceived(state: RaftState, received: ReceivedSnapshot): void {
  const { from, term, meta } = received;
  if (term < state.term) return state.drop();
  if (term > state.term) becomeFollower(state, { term, leader: undefined, reason: 'a newer term' });
  // During an install a second snapshot is dropped, and streamed again later. It replaces one whose install has not begun.
  if (!followLeader(state, from) || state.install?.hasBegun === true) return state.drop();
  if (meta.lastLog.index <= state.commitIndex) return acknowledge(state, from, state.commitIndex);
  if (state.log.has(meta.lastLog)) {
    // Our log holds all of it and perhaps more: only the commit index moves (raft.md 10.4 step 2).
    state.commitTo(meta.lastLog.index);
    return acknowledge(state, from, meta.lastLog.index);
  }
  state.install = { meta, hasBegun: false };
}

/** Begins the install once all earlier writes were passed to storage. */
export function beginInstall(state: RaftState): void {
  const { install } = state;
  if (install === undefined || install.hasBegun || state.outbox.hasUnwritten) return;
  install.hasBegun = true;
  state.effects.push({ kind: 'installSnapshot', meta: install.meta });
}

/** The snapshot has replaced the log, durably; term and vote are unchanged. */
export function onSnapshotInstalled(state: RaftState, meta: SnapshotMeta): void {
  const { index } = meta.lastLog;
  assert(
    state.install?.meta.lastLog.index === index,
    'only the requested snapshot install may be reported as complete',
  );
  assert(index >= state.commitIndex, 'I-21: installing a snapshot must not lower the commit index');
  state.install = undefined;
  state.log.resetTo(meta);
  state.outbox.resetTo(index);
  state.commitIndex = index;
  state.emittedIndex = index;
  state.appliedIndex = index;
  state.announceConfiguration();
  if (state.leader !== undefined) acknowledge(state, state.leader, index);
}

/** An ordinary acknowledgement, which ends the state `snapshot` of this peer at the leader (E-27). */
function acknowledge(state: RaftState, leader: MemberId, match: LogIndex): void {
  // It echoes no round: a snapshot does not prove when the leader sent it.
  state.sendDurably(leader, { kind: 'appendOk', term: state.term, match, readSeq: 0 });
}
