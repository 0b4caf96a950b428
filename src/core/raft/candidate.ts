/**
 * Runs elections. A node first holds a pre-vote to check whether it could win, and only then starts a campaign (raft.md
 * 4.4; dissertation 9.6).
 */
import { randomBetween } from '../../base/random.ts';
import type { MemberId, Term } from '../../model/ids.ts';
import { electionRetryMs, electionSpreadMs } from '../../model/cluster/timing.ts';
import { becomeFollower } from './follower.ts';
import { becomeLeader, type Leadership } from './leader.ts';
import type { RaftMessage } from './messages.ts';
import { voteOutcome, votersOf } from './quorum.ts';
import type { Ballot, RaftState } from './state.ts';

/**
 * After a split vote, the retry timeout is shorter than a follower's election timeout, so that the election still
 * completes before the shard leases expire. This does not affect the voters' leader stickiness (raft.md 4.1).
 */
const RETRY_FROM = 0.4;

/** A voter may have to finish another sync before it syncs its vote. */
const VOTE_SYNCS = 2;
/** Limits the extra wait for votes, because one long stall of this node's disk says little about the others. */
const VOTE_WAIT_MS_MAX = 5_000;

/**
 * Starts a pre-vote when the election timer fires. The term is not incremented until a quorum has granted the pre-vote.
 */
export function startPreVote(state: RaftState<Leadership>): void {
  randomizeRetryTimeout(state);
  state.counters.electionsStarted += 1;
  // A pre-candidate must forget its leader, or pre-vote and leader stickiness could deadlock (P-12).
  const votes = new Map<MemberId, boolean>([[state.self, true]]);
  const nextTerm = (state.term + 1) as Term;
  const request = { kind: 'preVoteReq', term: state.term, nextTerm, lastLog: state.log.lastLog } as const;
  const voters = otherVoters(state);
  state.setRole({ kind: 'preCandidate', request, votes, mayResend: new Set(voters), campaign: openCampaign(state) });
  for (const voter of voters) state.send(voter, request);
  tallyVotes(state);
}

/** Starts a campaign. `transferSeq` is 0 except during a leadership transfer, which skips the pre-vote. */
export function startCampaign(state: RaftState<Leadership>, transferSeq: number): void {
  randomizeRetryTimeout(state);
  if (transferSeq > 0) state.counters.electionsStarted += 1;
  state.adoptTerm((state.term + 1) as Term, state.self);
  const request = { kind: 'voteReq', term: state.term, lastLog: state.log.lastLog, transferSeq } as const;
  const voters = otherVoters(state);
  state.setRole({ kind: 'candidate', request, votes: new Map(), mayResend: new Set(voters) });
  // Hold the requests until the term and the log are durable. Otherwise, the node could win votes based on entries that
  // would be lost in a crash (P-4).
  for (const voter of voters) state.sendDurably(voter, request);
  state.outbox.hold({ kind: 'selfVote', term: state.term });
}

/**
 * Restarts the election timer after the term or the vote has taken `syncMs` to become durable. A candidate also waits
 * for the voters' disks. Otherwise, two candidates would keep granting each other pre-votes for the next term while the
 * deciding vote is being synced (raft.md 4.8).
 */
export function onSlowVoteDurable(state: RaftState, syncMs: number): void {
  state.timer.restart();
  if (state.role.kind === 'candidate') state.role.diskWaitMs = Math.min(VOTE_SYNCS * syncMs, VOTE_WAIT_MS_MAX);
}

/**
 * Repeats the request once if the connection to a voter broke before it responded. Followers rarely talk to each other,
 * so the request may have been the first message on a connection to a process that has since been replaced.
 */
export function onVoterUnreachable(state: RaftState, ballot: Ballot, voter: MemberId): void {
  const isFirstFailure = ballot.mayResend.delete(voter);
  if (isFirstFailure && !ballot.votes.has(voter)) state.sendDurably(voter, ballot.request);
}

export function onPreVoteResp(
  state: RaftState<Leadership>,
  from: MemberId,
  message: Extract<RaftMessage, { kind: 'preVoteResp' }>,
): void {
  if (state.role.kind !== 'preCandidate' || message.nextTerm !== state.term + 1) return state.drop();
  state.role.votes.set(from, message.granted);
  tallyVotes(state);
}

/**
 * Counts a vote. The caller has checked that the terms match, so a response to an earlier campaign is never counted
 * (P-5). A pre-vote does not change the term, so votes still count after the candidate has timed out (raft.md 4.8).
 */
export function onVote(state: RaftState<Leadership>, from: MemberId, granted: boolean): void {
  const campaign = openCampaign(state);
  if (campaign === undefined) return state.drop();
  campaign.votes.set(from, granted);
  if (state.role.kind === 'candidate') return tallyVotes(state);
  if (voteOutcome(state.configuration, campaign.votes) !== 'won') return;
  state.setRole({ ...campaign, kind: 'candidate' });
  // The voters may take as long to respond to the first heartbeat, which is no reason to step down.
  becomeLeader(state, state.config.electionMs);
}

function openCampaign({ role }: RaftState): Ballot | undefined {
  return role.kind === 'candidate' ? role : role.kind === 'preCandidate' ? role.campaign : undefined;
}

function tallyVotes(state: RaftState<Leadership>): void {
  const { role } = state;
  if (role.kind !== 'preCandidate' && role.kind !== 'candidate') return;
  switch (voteOutcome(state.configuration, role.votes)) {
    case 'won':
      if (role.kind === 'preCandidate') startCampaign(state, 0);
      // Votes may also be late if a slow disk has extended the timeout.
      else becomeLeader(state, role.diskWaitMs === undefined ? 0 : state.config.electionMs);
      return;
    case 'lost': {
      becomeFollower(state, { term: state.term, leader: undefined, reason: 'lost the election' });
      // The others may have refused only because they had just started, so a whole timeout would be wasted.
      const { electionMs } = state.config;
      // After a transfer, this node is still bound to its leader, and must not campaign early.
      if (!state.isBoundToLeader) state.timer.timeoutMs -= electionMs - electionSpreadMs(electionMs);
      return;
    }
    case 'pending':
  }
}

function randomizeRetryTimeout(state: RaftState): void {
  const retryMs = electionRetryMs(state.config.electionMs);
  state.timer.restart(randomBetween(state.random, RETRY_FROM * retryMs, retryMs));
}

function otherVoters(state: RaftState): MemberId[] {
  return votersOf(state.configuration).filter((voter) => voter !== state.self);
}
