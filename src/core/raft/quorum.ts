/**
 * Pure functions that compute majorities, either for a single set of voters or for both halves of a joint configuration
 * (raft.md 6.1; dissertation 4.3).
 */
import { assert } from '../../base/assert.ts';
import type { MemberId } from '../../model/ids.ts';
import type { Configuration } from '../../model/cluster/log.ts';

export type VoteOutcome = 'won' | 'lost' | 'pending';

/** Returns the size of a majority of `count` voters. */
export function majorityOf(count: number): number {
  return Math.floor(count / 2) + 1;
}

/**
 * Returns the highest value that a majority of each half has reached. This determines both the commit index and the
 * latest round that a quorum has acknowledged.
 */
export function quorumValue(configuration: Configuration, reached: (member: MemberId) => number): number {
  assert(configuration.voters.length > 0, 'a configuration must have at least one voter');
  const incoming = majorityValue(configuration.voters, reached);
  if (!isJoint(configuration)) return incoming;
  return Math.min(incoming, majorityValue(configuration.votersOutgoing, reached));
}

/** Returns true if a majority of each half satisfies `has`. */
export function hasQuorum(configuration: Configuration, has: (member: MemberId) => boolean): boolean {
  return quorumValue(configuration, (member) => (has(member) ? 1 : 0)) === 1;
}

/** Returns the outcome of an election, which is `pending` as long as the missing votes could change it. */
export function voteOutcome(configuration: Configuration, votes: ReadonlyMap<MemberId, boolean>): VoteOutcome {
  if (hasQuorum(configuration, (member) => votes.get(member) === true)) return 'won';
  return hasQuorum(configuration, (member) => votes.get(member) !== false) ? 'pending' : 'lost';
}

/** Returns true during a transition between two sets of voters, when decisions require a majority of both. */
export function isJoint(configuration: Configuration): boolean {
  return configuration.votersOutgoing.length > 0;
}

export function isVoter(configuration: Configuration, member: MemberId): boolean {
  return configuration.voters.includes(member) || configuration.votersOutgoing.includes(member);
}

/** Returns true if the member is a learner, or a voter in either half. */
export function isMember(configuration: Configuration, member: MemberId): boolean {
  return isVoter(configuration, member) || configuration.learners.includes(member);
}

/** Returns all voters and learners, sorted. */
export function membersOf(configuration: Configuration): MemberId[] {
  return [...new Set([...configuration.voters, ...configuration.votersOutgoing, ...configuration.learners])].sort();
}

/** Returns the voters of both halves, sorted. */
export function votersOf(configuration: Configuration): MemberId[] {
  return [...new Set([...configuration.voters, ...configuration.votersOutgoing])].sort();
}

/**
 * Returns the highest value that a majority of the voters has reached. It counts instead of sorting, because there are
 * only a few voters and it is called for every response.
 */
function majorityValue(voters: readonly MemberId[], reached: (member: MemberId) => number): number {
  const majority = majorityOf(voters.length);
  let best = Number.NEGATIVE_INFINITY;
  for (const voter of voters) {
    const value = reached(voter);
    if (value > best && countAtLeast(voters, reached, value) >= majority) best = value;
  }
  return best;
}

/** Returns the number of voters that have reached at least `value`. */
function countAtLeast(voters: readonly MemberId[], reached: (member: MemberId) => number, value: number): number {
  let count = 0;
  for (const voter of voters) if (reached(voter) >= value) count += 1;
  return count;
}
