/** Majorities, of one set of voters or of both halves of a joint configuration. Pure. raft.md 6.1; dissertation 4.3. */
import { assert } from '../../base/assert.ts';
import type { MemberId } from '../../model/ids.ts';
import type { Configuration } from '../../model/log.ts';

export type VoteOutcome = 'won' | 'lost' | 'pending';

/** How many of `count` voters are a majority. */
export function majorityOf(count: number): number {
  return Math.floor(count / 2) + 1;
}

/** The largest value that a majority of each half has reached. Decides the commit index, and the newest round that a quorum has echoed. */
export function quorumValue(configuration: Configuration, reached: (member: MemberId) => number): number {
  assert(configuration.voters.length > 0, 'a configuration must have at least one voter');
  const incoming = majorityValue(configuration.voters, reached);
  if (!isJoint(configuration)) return incoming;
  return Math.min(incoming, majorityValue(configuration.votersOutgoing, reached));
}

/** Whether a majority of each half satisfies `has`. */
export function hasQuorum(configuration: Configuration, has: (member: MemberId) => boolean): boolean {
  return quorumValue(configuration, (member) => (has(member) ? 1 : 0)) === 1;
}

/** `pending` as long as missing answers can change the result. */
export function voteOutcome(configuration: Configuration, votes: ReadonlyMap<MemberId, boolean>): VoteOutcome {
  if (hasQuorum(configuration, (member) => votes.get(member) === true)) return 'won';
  return hasQuorum(configuration, (member) => votes.get(member) !== false) ? 'pending' : 'lost';
}

/** On the way from one set of voters to another, both count. */
export function isJoint(configuration: Configuration): boolean {
  return configuration.votersOutgoing.length > 0;
}

export function isVoter(configuration: Configuration, member: MemberId): boolean {
  return configuration.voters.includes(member) || configuration.votersOutgoing.includes(member);
}

/** Whether it is a voter of either half or a learner. */
export function isMember(configuration: Configuration, member: MemberId): boolean {
  return isVoter(configuration, member) || configuration.learners.includes(member);
}

/** All voters and learners, sorted. */
export function membersOf(configuration: Configuration): MemberId[] {
  return [...new Set([...configuration.voters, ...configuration.votersOutgoing, ...configuration.learners])].sort();
}

/** Voters of both halves, sorted. */
export function votersOf(configuration: Configuration): MemberId[] {
  return [...new Set([...configuration.voters, ...configuration.votersOutgoing])].sort();
}

/** The value that as many voters have reached as are a majority. Counted, not sorted: there are a handful of voters, and this runs for every answer of theirs. */
function majorityValue(voters: readonly MemberId[], reached: (member: MemberId) => number): number {
  const majority = majorityOf(voters.length);
  let best = Number.NEGATIVE_INFINITY;
  for (const voter of voters) {
    const value = reached(voter);
    if (value > best && countFrom(voters, reached, value) >= majority) best = value;
  }
  return best;
}

/** How many voters have reached at least `value`. */
function countFrom(voters: readonly MemberId[], reached: (member: MemberId) => number, value: number): number {
  let count = 0;
  for (const voter of voters) if (reached(voter) >= value) count += 1;
  return count;
}
