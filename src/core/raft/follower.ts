/** The follower role, which handles appends and heartbeats from the leader (raft.md 5.2, 5.3; Raft §5.3). */
import { assert } from '../../base/assert.ts';
import type { LogIndex, MemberId, Term } from '../../model/ids.ts';
import type { LogId } from '../../model/cluster/log.ts';
import type { AppendReq } from '../../wire/raft/rpc.ts';
import type { HeardLeader, RaftMessage } from './messages.ts';
import type { RaftState } from './state.ts';

type Heartbeat = Extract<RaftMessage, { kind: 'heartbeat' }>;

/** A write that has taken this long is reported to the leader, well before the leader would step down (raft.md 4.7). */
const SLOW_WRITE_MS = 1_000;

export interface FollowerTransition {
  readonly term: Term;
  readonly leader: MemberId | undefined;
  /** The reason for stepping down, if this node was the leader. It is included in the event and reported to clients. */
  readonly reason: string;
  /** Set if a leader steps down for a reason other than a lost quorum or a newer term. */
  readonly isVoluntary?: true;
}

export function becomeFollower(state: RaftState, following: FollowerTransition): void {
  const was = state.role;
  if (following.term > state.term) state.adoptTerm(following.term, null);
  if (was.kind !== 'follower' || was.leader !== following.leader)
    state.setRole({ kind: 'follower', leader: following.leader });
  if (was.kind !== 'follower') {
    state.timer.restart(state.randomElectionTimeout());
  }
  if (was.kind === 'leader') was.onSteppedDown(following.reason, following.isVoluntary === true);
}

/**
 * Accepts `from` as the leader of the current term. Returns false if that is impossible, in which case the message must
 * be dropped.
 */
export function followLeader(state: RaftState, from: MemberId): boolean {
  const { role } = state;
  // There cannot be two leaders in one term, so ignore the claim.
  if (role.kind === 'leader') return false;
  if (role.kind !== 'follower' || role.leader === undefined) {
    state.timer.timeoutMs = state.randomElectionTimeout();
    becomeFollower(state, { term: state.term, leader: from, reason: '' });
  } else if (role.leader !== from) {
    return false;
  }
  state.timer.heardAt = state.clock.healthyMs;
  state.timer.restart();
  return true;
}

export function onAppend(state: RaftState, from: MemberId, message: AppendReq): void {
  if (!followLeader(state, from)) return state.drop();
  noteLeaderMessage(state, from, message);
  // Do not accept entries while the log is about to be replaced by a snapshot. The leader will resend them.
  if (state.install !== undefined) return state.drop();
  // Do not accept entries while the disk is full. The leader will resend them, and commits with the other voters in the
  // meantime (raft.md 11.6).
  if (state.diskSpace === 'full' && message.entries.length > 0) return state.drop();
  const ok = (match: LogIndex): void => {
    state.followed.acknowledged = { term: state.term, index: match };
    const response = {
      kind: 'appendOk',
      term: state.term,
      match,
      readSeq: message.readSeq,
    } as const;
    // No commit depends on the response to an empty append unless a message was lost, so it is not urgent.
    if (message.entries.length === 0 && state.outbox.isDurable) state.sendSoon(from, response);
    else state.sendDurably(from, response);
  };

  const end = (message.prev.index + message.entries.length) as LogIndex;
  // Committed entries are also in the leader's log, so their terms are not compared again (P-17).
  if (end <= state.commitIndex) return ok(state.commitIndex);
  const skipped = Math.max(0, state.commitIndex - message.prev.index);
  if (skipped === 0 && !state.log.has(message.prev)) return reject(state, from, message);

  for (let i = skipped; i < message.entries.length; i++) {
    const entry = message.entries[i];
    if (entry === undefined || state.log.has(entry)) continue;
    // Truncate only on a conflict. A shorter append is a delayed message, not a correction (P-7).
    if (entry.index <= state.log.lastIndex) truncateFrom(state, entry.index);
    const before = state.log.latest;
    state.append(entry);
    if (state.log.latest !== before) state.announceConfiguration();
  }
  // Commit only up to the last entry that this message has verified, because the rest of the log may come from another
  // leader (P-6).
  const commit = Math.min(message.commit, end) as LogIndex;
  if (commit <= state.commitIndex) return ok(end);
  state.commitTo(commit);
  // A commit notice is not acknowledged again. If the first acknowledgement was lost, the leader repeats the empty
  // append with each heartbeat, and a repetition does not advance the commit index.
  const { term, index } = state.followed.acknowledged;
  if (message.entries.length > 0 || term !== state.term || index !== end) ok(end);
}

export function onHeartbeat(state: RaftState, from: MemberId, message: Heartbeat): void {
  if (!followLeader(state, from)) return state.drop();
  noteLeaderMessage(state, from, message);
  if (state.install === undefined) {
    if (message.commit > state.log.lastIndex) return stopOnDataLoss(state, message.commit);
    if (message.commit > state.commitIndex) state.commitTo(message.commit);
  }
  state.send(from, {
    kind: 'heartbeatResp',
    term: state.term,
    readSeq: message.readSeq,
    durableLast: state.outbox.durableIndex,
  });
  if (isWaitingForDisk(state)) state.send(from, { kind: 'diskWait', term: state.term });
}

function isWaitingForDisk({ diskSpace, install, outbox, clock }: RaftState): boolean {
  const since = outbox.oldestPendingSince ?? clock.now;
  return diskSpace === 'full' || install !== undefined || clock.now - since >= SLOW_WRITE_MS;
}

/**
 * Returns the leader that was serving under its leader lease in `term`, if there was one. This checks the first two
 * conditions of ownership.md O-15.
 */
export function previousLeaseHolder(state: RaftState, term: Term): HeardLeader | undefined {
  const heard = state.followed.heardCommit;
  if (heard === undefined || heard.term !== term) return undefined;
  const first = state.log.firstOfTerm(term);
  return first !== undefined && heard.commit >= first ? heard.leader : undefined;
}

function noteLeaderMessage(state: RaftState, from: MemberId, message: AppendReq | Heartbeat): void {
  const { term, commit } = message;
  const heard = state.followed.heardCommit;
  if (heard === undefined || heard.term < term)
    state.followed.heardCommit = { term, leader: { member: from, ledAt: state.clock.now }, commit };
  else if (heard.commit < commit) state.followed.heardCommit = { term, leader: heard.leader, commit };
  const cancelled = state.followed.cancelledTransfer;
  const seq = message.cancelledTransfers;
  if (seq > 0 && (cancelled.term < term || cancelled.seq < seq)) state.followed.cancelledTransfer = { term, seq };
}

/**
 * Rejects an append. The hint lets the leader skip a whole term per round trip instead of one entry (raft.md 5.3,
 * P-16).
 */
function reject(state: RaftState, from: MemberId, message: AppendReq): void {
  const index = state.log.lastWithTermAtMost(message.prev.index, message.prev.term);
  const hint: LogId = { term: state.log.termAt(index) as Term, index };
  state.sendDurably(from, {
    kind: 'appendRejected',
    term: state.term,
    rejectedPrev: message.prev.index,
    hint,
    readSeq: message.readSeq,
  });
}

function truncateFrom(state: RaftState, index: LogIndex): void {
  assert(index > state.commitIndex, 'I-21: committed entries must never be truncated');
  const before = state.log.latest;
  state.outbox.markTruncated(index);
  state.log.truncateFrom(index);
  state.timing.onTruncated(index);
  state.followTiming();
  if (state.log.latest !== before) state.announceConfiguration();
}

/**
 * Stops the node because its disk has lost data. The leader caps a heartbeat's commit index at what this node has
 * acknowledged as durable, so that index can never be beyond an intact log (P-21, R-2).
 */
function stopOnDataLoss(state: RaftState, commit: LogIndex): void {
  const reason = `the leader recorded entry ${commit} as durable on this node, but the log ends at ${state.log.lastIndex}`;
  state.notify({ kind: 'dataLost', reason });
  state.isStopped = true;
  state.effects.push({ kind: 'stop', reason });
}
