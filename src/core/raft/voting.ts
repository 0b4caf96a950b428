/**
 * Responds to pre-vote and vote requests. See raft.md 4.4; Raft §5.2, §5.4.1; dissertation 4.2.3 (disruptive servers),
 * 9.6 (pre-vote).
 */
import type { MemberId, Term } from '../../model/ids.ts';
import type { LogId } from '../../model/cluster/log.ts';
import type { RaftMessage } from './messages.ts';
import { isMember } from './quorum.ts';
import type { RaftState } from './state.ts';

type PreVoteReq = Extract<RaftMessage, { kind: 'preVoteReq' }>;
type VoteReq = Extract<RaftMessage, { kind: 'voteReq' }>;

/** The number of election timeouts for which voting is restricted after a torn write (raft.md 11.4). */
const TORN_WRITE_TIMEOUTS = 6;

/**
 * A temporary restriction after a torn write, which may have removed acknowledged entries from the log. While it
 * applies, this node votes only for candidates whose logs extend at least to `claimed`.
 */
export interface TornWriteGuard {
  readonly claimed: LogId;
  readonly untilHealthyMs: number;
}

export function createTornWriteGuard(tornTail: LogId | undefined, electionMs: number): TornWriteGuard | undefined {
  return tornTail === undefined ? undefined : { claimed: tornTail, untilHealthyMs: TORN_WRITE_TIMEOUTS * electionMs };
}

/** Responds to a pre-vote request, which never changes this node's state. */
export function onPreVoteReq(
  state: RaftState,
  from: MemberId,
  message: PreVoteReq,
  tornWriteGuard: TornWriteGuard | undefined,
): void {
  const refusal =
    message.nextTerm <= state.term
      ? 'the term is not newer'
      : (logRefusal(state, message.lastLog, tornWriteGuard) ?? stickinessRefusal(state) ?? delayRefusal(state));
  state.sendDurably(from, {
    kind: 'preVoteResp',
    // A granted pre-vote carries the term of the upcoming election. Otherwise, a candidate with a higher term than this
    // node's would treat it as stale.
    term: refusal === undefined ? message.nextTerm : state.term,
    nextTerm: message.nextTerm,
    granted: refusal === undefined,
    reason: refusal ?? '',
  });
}

/**
 * Returns true if a vote request's term may be adopted. Leader stickiness forbids this, unless the leader has started a
 * transfer.
 */
export function mayAdoptVoteTerm(state: RaftState, message: VoteReq): boolean {
  return !state.isBoundToLeader || isLiveTransfer(state, message);
}

/** The caller has applied the term rules, so `message.term` is the current term or an older one. */
export function onVoteReq(
  state: RaftState,
  from: MemberId,
  message: VoteReq,
  tornWriteGuard: TornWriteGuard | undefined,
): void {
  const refusal = voteRefusal(state, from, message, tornWriteGuard);
  if (refusal === undefined) {
    state.adoptTerm(message.term, from);
    state.timer.restart(state.randomElectionTimeout());
  }
  state.sendDurably(from, {
    kind: 'voteResp',
    term: state.term,
    granted: refusal === undefined,
    reason: refusal ?? '',
  });
}

function voteRefusal(
  state: RaftState,
  from: MemberId,
  message: VoteReq,
  tornWriteGuard: TornWriteGuard | undefined,
): string | undefined {
  if (message.term < state.term) return 'the term is stale';
  if (state.vote !== null && state.vote !== from) return 'already voted in this term';
  if (state.leader !== undefined) return 'this term already has a leader';
  // Check this even if the terms are equal, because a delayed rejection may have raised this node's term while the
  // leader's lease was still valid (P-74).
  if (!isLiveTransfer(state, message) && state.isBoundToLeader) return 'recently heard from a leader';
  return logRefusal(state, message.lastLog, tornWriteGuard);
}

function stickinessRefusal(state: RaftState): string | undefined {
  return state.isBoundToLeader ? 'recently heard from a leader' : undefined;
}

function delayRefusal(state: RaftState): string | undefined {
  return state.timer.isVoteDelayed ? 'an election is waiting for this disk' : undefined;
}

function logRefusal(state: RaftState, lastLog: LogId, tornWriteGuard: TornWriteGuard | undefined): string | undefined {
  if (isRemoved(state)) return 'the voter was removed';
  if (!state.log.isMatchedBy(lastLog)) return "the candidate's log is behind";
  if (tornWriteGuard === undefined || state.clock.healthyMs >= tornWriteGuard.untilHealthyMs) return undefined;
  const { claimed } = tornWriteGuard;
  const reaches = lastLog.term > claimed.term || (lastLog.term === claimed.term && lastLog.index >= claimed.index);
  return reaches ? undefined : "the candidate's log may lack entries that this voter lost in a torn write";
}

/**
 * A node votes even if it is not a voter in its latest configuration, because it may have been promoted without knowing
 * it (P-44). It stops voting only when a committed configuration excludes it and no later one includes it again
 * (raft.md 9.2 rule 8).
 */
function isRemoved(state: RaftState): boolean {
  const committed = state.settledConfiguration;
  if (committed.index === 0) return false;
  return !isMember(committed.configuration, state.self) && !isMember(state.configuration, state.self);
}

/**
 * Returns true if the vote request belongs to a transfer that has not been canceled. Transfers are numbered within
 * their leader's term, which is the term before the candidate's.
 */
function isLiveTransfer(state: RaftState, message: VoteReq): boolean {
  if (message.transferSeq === 0 || state.isFreshlyStarted) return false;
  return isUncancelled(state, { term: (message.term - 1) as Term, seq: message.transferSeq });
}

/**
 * Returns true unless the transfer is known to have been canceled. Both the voters and the target ignore a canceled
 * transfer (P-73, P-75).
 */
export function isUncancelled(state: RaftState, transfer: { readonly term: Term; readonly seq: number }): boolean {
  const { cancelledTransfer } = state.followed;
  return cancelledTransfer.term !== transfer.term || transfer.seq > cancelledTransfer.seq;
}
